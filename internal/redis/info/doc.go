// Package info reports on a server and its clients. It provides the counters, INFO, ROLE and
// SLOWLOG, and formats the output of CLIENT LIST and MONITOR.
package info

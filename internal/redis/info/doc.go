// Package info is what a server tells of itself and of its clients: counters, INFO, ROLE, SLOWLOG, and the lines of CLIENT LIST and MONITOR.
package info

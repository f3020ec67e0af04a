// Package faultproxy is a TCP proxy that injects network faults: latency, throttling, bit flips,
// stalls in one or both directions, resets and refused connections. A test puts a proxy between
// each pair of nodes and changes its rules at run time.
package faultproxy

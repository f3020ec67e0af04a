// Package clocks provides the time sources that guarantees depend on: a lease clock that cannot be
// set, a guard that detects process pauses, and a monitor of the wall clock skew between nodes.
package clocks

// Package clocks provides the time sources that guarantees depend on: a lease clock that cannot be
// set, a guard that detects process pauses, and the time of day on which the nodes agree.
package clocks

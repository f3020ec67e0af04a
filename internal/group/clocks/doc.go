// Package clocks tells time where a promise hangs on it: a clock for leases that nobody sets, a guard that notices when the process stood still, and what the wall
// clocks of the other nodes say.
package clocks

// Package conversion brings existing data into the form of the current state version.
//
// The active converts with ordinary log records of bounded size, one at a time. Each record also
// stores how far the conversion has come, so the next active continues after a crash or failover.
// Clients can read and write all keys meanwhile.
package conversion

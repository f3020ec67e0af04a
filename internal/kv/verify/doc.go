// Package verify checks a state for damage that its checksums cannot show: rows that are malformed
// or contradict each other. It also checks the parts of Pebble's files that no read would touch.
//
// The row checkers take all rows once, in key order, and use little memory. They decode the formats
// on their own, so that a check shares no code with the writer that it checks.
package verify

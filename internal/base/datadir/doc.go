// Package datadir defines the layout of a node's data directory, records which node owns it, and
// locks it so that only one process uses it.
//
// [Entries] is the only list of what the directory contains. Restores, purges, replctl verify and
// the manual are derived from it, and a test damages each entry and compares a start with it. A new
// small file uses package envelope.
package datadir

// Package drill promotes a fork of a standby in a sandbox, and measures how long that takes and what would be missing:
//
//	checkpoint of the state ──links──> DATA/drill/groups/GROUP/state     tables are hard links and never written; everything else is copied
//	log behind it ──────────copied──> DATA/drill/groups/GROUP/wal
//	                                  a node of its own on that: cluster "drill-…", no peers, no listener but one unix socket for the probe, its own epoch file and token
//
// The fork's epochs mean nothing to anybody else: no node of another cluster name is talked to (R11), and nothing of the fork can be reached from outside. The live state is read and linked, never
// opened. What a crash leaves is removed at the next start, before anything is opened, and before the next drill.
package drill

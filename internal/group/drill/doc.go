// Package drill runs failover drills. A drill promotes a copy (fork) of a standby in a sandbox, and
// measures the recovery time and the data that would be lost.
//
//	state checkpoint ──linked──> DATA/drill/groups/GROUP/state
//	log after it     ──copied──> DATA/drill/groups/GROUP/wal
//
// Tables are hard links and are never written; all other files are copied. A separate node runs on
// these files, with the cluster name "drill-…", its own epoch file and token, no peers, and no
// listener except a Unix socket for the probe.
//
// The fork's epochs cannot affect other nodes: nodes with different cluster names do not
// communicate (R11), and the fork is unreachable from outside. The live state is read and linked
// but never opened. Files left by a crash are removed at the next start, before anything is opened,
// and before the next drill.
package drill

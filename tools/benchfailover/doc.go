// Command benchfailover measures the write downtime when the active fails, and compares it with
// Redis Sentinel and etcd on the same machine.
//
// It starts three nodes as real processes. When run as root, it gives each a network namespace,
// using ip from iproute2. 16 writers in this process write continuously, one write at a time, and
// each write must reach one standby before it is acknowledged (sync 1, WAIT 1, or a majority). Each
// round injects one failure and measures the longest gap between two acknowledged writes:
//
//	kill9       SIGKILL of the active
//	host        all packets to and from the active are dropped; no connection is reset
//	pause       SIGSTOP of the active
//	switchover  planned switchover under load
//
// Each writer uses the local socket of one node; repld forwards such writes to the active. A writer
// tries the next node after 100 ms without a reply, or after 1 s with repld, which reports the
// outcome of a write itself. After each round, the latest acknowledged writes are read back from
// the new active. A key that is missing or has an older value counts as lost. The failed node then
// returns and catches up before the next round.
//
// A full run takes a long time, but can be split. Select a subset with -systems and -modes, save
// its results with -out, and combine the files with -merge:
//
//	benchfailover -systems data -modes kill9 -out kill9.json
//	benchfailover -systems data -modes host -out host.json
//	benchfailover -merge kill9.json host.json
package main

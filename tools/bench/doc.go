// Command bench compares repld with other systems in one run on one disk. It has five subcommands:
// throughput, which is the default, failover, fleet, backup and recovery. docs/performance.md has
// the main results, and RESULTS.md the others.
//
// Where a benchmark stands for a user's cluster, it runs three data nodes. -pair selects two data
// nodes and a witness instead, with sync.policy shrink. bench failover measures both.
//
// # Throughput
//
// bench measures durable SET and GET at several client counts, pipeline depths and value sizes.
// `make bench` runs it in sections.
//
// The other systems are redis-server (alone, and with one replica and WAIT 1), etcd (three
// members), PostgreSQL (one synchronous standby) and Kvrocks. Systems that are not installed are
// skipped and reported.
//
// Each round starts every system afresh, one after another, and the medians over all rounds are
// compared. On a shared machine, only ratios between adjacent runs are meaningful. All files are
// kept in one directory, which is removed at the end. bench signals only its own child processes.
//
//	bench                   durable SET and GET, systems side by side
//	bench -parts            log append, replay and log bytes per record
//	bench -catchup          catch-up of a standby and network bytes per record
//	bench -seeding          initialization of a standby from a snapshot
//	bench -rate 5000,20000  open loop: fixed arrival rate, latency from the scheduled time
//	bench -overload         twice the capacity: memory, latency, errors, recovery, data loss
//	bench -sweep clients    scaling with clients, value, keys or standbys
//	bench -jobs 5000        job queues: jobs per second from enqueue to completion
//	bench -verify           effect of a consistency check on clients
//	bench -large compare    more data than the cache holds, compared with Kvrocks
//	bench -large sustained  writes to such data with their compactions, at full speed and paced
//	bench -large load       load rate of three data nodes as the data grows
//	bench -large operate    rates, failover, restart, seeding, backup and verify with large data
//	bench -aging all        queues, sessions and a cache for 20 minutes, and trims of 1 M elements
//	bench -commands .       processor time of the commands of every family
//	bench -queues           processor time of a job, session or lock, with its deferred work
//	bench -go-client        processor time of package client, compared with go-redis
//	bench -waits            waits of GET and SET beside another client's large command
//	bench -agents 500       processor time of a command through an agent, and of idle agents
//	bench -slow-disk 1ms    cold reads on a model of a cloud disk, compared with Kvrocks
//	bench -cloud 1.5ms      latency of pooled and shared connections to a pair on such a disk
//	bench -serial 2         processor time of the serial stages, by the number of event loops
//	bench -report FILE...   Markdown tables from files written by -json
//
// # Commands
//
// -commands (`make bench-commands`) finds slow commands. It has rows for each family of
// docs/reference/commands.md except cluster, which needs cluster mode: see `make bench-cluster`.
// It reports the processor time of the server's process, which other load disturbs less than a
// rate. A row with several commands counts them as one request.
//
// The servers get the same requests in turn, in pipelines, so that system calls count little. The
// data fits the cache, and the disk-based servers restart after the load, so that it is in tables.
// Kvrocks does not sync, because it would sync each command of a pipeline. The rows are too short
// to include all the compactions that they cause.
//
// # Aging
//
// -aging churn runs seven workloads at a constant live size: a list as a job queue, a priority
// queue, a scheduler, a sliding-window rate limiter, consumer groups with a stuck entry, sessions
// that expire, and a cache of hashes that limits.size evicts. An operation adds one element to a
// workload and removes one, with two to five commands in one or two round trips. The 64 clients
// take the workloads in turn, so the mix stays the same when one workload slows down.
//
// Three series alternate in slices of two seconds: repld with all workloads, Kvrocks without the
// cache, and the same repld without the cache. The last two give the ratio of the rates. Both
// servers sync every write. The server that has no load is suspended with SIGSTOP, so each does its
// compactions in its own slices. What remains unequal counts against repld: it has twice the time
// to age, and compacts the cache's rows in the compared slices too. With -systems repld, it has
// all slices.
//
// The live data is the size of the names, values and scores that the clients have stored and not
// removed. Values are random bytes, so compression does not hide dead rows.
//
// # Failover
//
// bench failover (`make bench-failover`) measures the write downtime when the active fails, and
// compares it with Redis Sentinel and etcd. As root, it gives each of the three nodes a network
// namespace, using ip from iproute2. 16 writers write continuously, one write at a time, and each
// write must reach one standby before it is acknowledged (sync 1, WAIT 1, or a majority). Each
// round injects one failure and measures the longest gap between two acknowledged writes:
//
//	kill9         SIGKILL of the active
//	host          all packets to and from the active are dropped; no connection is reset
//	pause         SIGSTOP of the active
//	switchover    planned switchover under load
//	standby       SIGKILL of a standby, which must cause no failover
//	standby-host  like host, for a standby
//	witness       SIGKILL of the witness, likewise
//	full          a file fills the active's disk, which is a loop device (needs root); the time
//	              counts from then, although writes continue until the node notices
//
// Three more modes delay a node's syncs with strace, which also slows down its other system calls.
// They run at most three rounds, and report a ratio for each:
//
//	slow-standby  syncs of 30 ms on one standby; after 20 s, SIGKILL of the other
//	hung-standby  the syncs of a pair's standby hang, with a sync.shrink_after of 2 s
//	slow-active   syncs of 1 s on the active of three; the write rate is measured after a minute
//
// Each writer uses the local socket of one node; repld forwards such writes to the active. A writer
// tries the next node after 100 ms without a reply, or after 1 s with repld, which reports the
// outcome of a write itself. After each round, the latest acknowledged writes are read back from
// the new active. A key that is missing or has an older value counts as lost, unless the writer
// had given up on that value, which may arrive late. The failed node then returns and catches up
// before the next round.
//
// A full run takes a long time, but can be split. Select a subset with -systems and -modes, save
// its results with -out, and combine the files with -merge:
//
//	bench failover -systems data -modes kill9 -out kill9.json
//	bench failover -systems data -modes host -out host.json
//	bench failover -merge kill9.json host.json
//
// # Fleet
//
// bench fleet (`make bench-fleet`) measures thousands of clients beside Valkey with Sentinel.
// RESULTS.md describes its parts, and package clientfleet has the clients.
//
// # Recovery
//
// bench recovery (`make bench-recovery GB=8`) times the jobs that involve all data, on a cluster of
// replctl init with an archive in a directory, and prints the table of docs/operating/sizing.md.
// A GB is a million values of 1,000 bytes, half of which compress. Each job starts when the nodes
// are idle, and with no file in the page cache. It needs about five times the data in disk space.
//
// # Backup
//
// bench backup (`make bench-copies`) starts one node with an archive in a directory, loads -mib of
// data, and reports:
//
//   - the size of an incremental backup after 1% of the data changed, relative to the full backup
//     (at most 10%),
//   - the replay rate of a restore, relative to replaying the local log into an empty state (at
//     least 60%),
//   - the additional memory of backup and verify on the running node, and the memory of restore,
//     backup check and verify DIR (at most 256 MiB each),
//   - how many single-byte corruptions of the archive backup check detects.
//
// It exits with 1 if a limit is violated. The last line of output is machine-readable.
package main

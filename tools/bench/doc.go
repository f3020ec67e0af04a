// Command bench compares repld with other systems in one run on one disk. It measures durable SET
// and GET at several client counts, pipeline depths and value sizes. `make bench` runs it in
// sections, and docs/performance.md reports the results.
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
//	bench -large load       load rate of three data nodes as the data grows
//	bench -large operate    rates, failover, restart, seeding, backup and verify with large data
//	bench -aging all        queues, sessions and a cache for 20 minutes, and trims of 1 M elements
//	bench -report FILE...   Markdown tables from files written by -json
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
package main

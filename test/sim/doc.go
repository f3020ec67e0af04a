// Package sim runs clusters of real nodes in simulated time. It runs internal/node with its log,
// Pebble, yamux, role runner and servers inside a testing/synctest bubble, on faultfs disks and an
// in-memory network. Nothing waits for a real clock, so a simulated minute takes a fraction of a
// second.
//
//	make test-integration PKG=./test/sim            # a fixed number of seeds
//	make sim SEEDS=2000                             # in two processes
//	NIGHTLY=1 make test-integration PKG=./test/sim  # 2,000 seeds
//	REPLD_SEED=17 REPLD_TIMES=20 REPLD_LOG=1 \
//	    make test-integration PKG=./test/sim RUN='TestSeed$'
//
// Each seed generates its own cluster (swarm testing): the number of nodes, k, policies, sizes,
// delays, and the kinds and frequency of faults. A run starts with a fault phase, in which
// operators also promote, switch over and demote nodes, sometimes concurrently. Then the faults
// stop. The cluster must become healthy within a time limit and accept a write, and all replicas
// must match, by digest and key by key.
//
// # What is checked
//
// A group.Observer in each process reports every commit, opening to clients and apply step to
// package invariant before it takes effect. Clients report every ack. Epochs are sampled from
// running nodes and compared after restarts. This checks R1, R2, R3, R5 and R7 continuously, R14 on
// every read, R8 on every start, and R12 and R15 in the second phase. For R10, a process may exit
// by itself only because of an injected disk error. At the end, every key on every node must match
// the committed history.
//
// Besides the string writers, one client uses collections of all types, and workers block for jobs
// (collections.go). No acked element may be lost or duplicated, and every job must run. Rare cases
// are counted (rare.go), and a sweep of a few hundred seeds fails if one never occurs.
//
// # Progress
//
// TestOutages checks R30. Its runs end with lasting faults on some nodes (outage.go), possibly
// after a power failure or a clean stop of all. If the other nodes suffice, writes must resume
// without an operator (progress.go). Otherwise the run follows a remedy that status names
// (remedies.go). It then asks what a failure, a stop, a promotion or a switchover would do, and
// compares that with the event (forecasts.go).
//
// TestBadDays checks R36. It measures a cluster with the default timeouts under a pattern of faults
// (bad_days.go), and prints the figures with -v. To judge an automatic action, compare them with
// those of a build that lacks it.
//
// # Differences from a real cluster
//
// A simulated process cannot be killed. Instead it is disconnected from the network, its clients
// and its observer at one instant, its disk is cloned as the power loss left it, and it then shuts
// down unobserved.
//
// All nodes share one clock, which advances only when all goroutines are blocked. Lease clocks
// drift, and wall clocks have offsets and steps. A frozen process keeps running internally; only
// its network, clients and disk stall. Package coresim models real pauses and separate clocks. It
// also covers VM rollbacks, which are impossible here because goroutines cannot be copied.
//
// Runs are not deterministic, because the Go scheduler and select are random. A seed reproduces the
// cluster and its faults, and REPLD_TIMES repeats the seed.
//
// Each node has one group. What groups share in a process needs real sockets: the peer port peeks
// at the kernel's buffer, and the daemon opens and supervises the groups. Everything else is per
// group, so two groups here would be two independent runs. TestGroups in package test and the
// torture scenario "members" cover multiple groups with real processes.
//
// # Pitfalls
//
//   - The restrictions of package bubble apply. Because of them, yamux messages arrive whole
//     (package memnet), only log syncs are slowed, and an exiting process does not wait for slow
//     syncs.
//   - If the MANIFEST cannot be written, the state deliberately stops with Pebble's locks held. The
//     simulated disk therefore always has space for it (disks.go).
//
// # Promotions
//
// Two in three clusters of two data nodes have a witness (witness.go). It loses power and is
// partitioned like the data nodes, and R3 is checked for it too.
//
// Some seeds use automatic failover, with leases on drifting clocks. In the others, an operator
// promotes a node when there has been no active for a while. In both cases operators also issue
// random commands.
//
// # Several groups
//
// Two groups (groups.go) are two runs with the same faults, whose nodes share their heartbeat
// rotation and can quiesce. They do not share a port, which needs real sockets, and the daemon does
// not supervise them or ask to join. The torture scenarios cover that with real processes.
package sim

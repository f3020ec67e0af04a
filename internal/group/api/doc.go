// Package api is the operator's view of a replication group: its admin operations, its status and
// its metrics.
//
//	admin.Server ──▶ Handlers ──▶ components, and the interfaces in contract.go
//	                    │
//	Prometheus ──▶ Collector ──▶ Reporter ──▶ Cluster ──▶ the other nodes
//
// [Handlers] has the operations that package admin declares. [Reporter] describes one data node,
// and [Cluster] gathers such descriptions from all nodes; a witness uses it too. [Collector] turns
// a description into metrics.
//
// # Contract
//
// The package does not import package group, which fills in the fields of these types once and
// changes none of them afterwards. In return:
//
//   - It holds no state and no lock, and no goroutine that outlives a call. Its methods may be
//     called concurrently, in every role, and while the role changes.
//   - [Reporter] and [Collector] change nothing in the log, the state or the epoch. A status is no
//     snapshot: its fields are read one after another.
//   - A handler validates a request and hands it to the one component that owns the matter. It
//     never moves the fence, the token, the commit rule or the write gate itself: a role changes
//     only through [Promoter], [failover.Runner] and [switchover.Source].
//   - No rule of docs/architecture.md may rest on a check in a handler, because the role can change
//     right after it. The component checks again.
package api

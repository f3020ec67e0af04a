// Package client is a Go client for repld. It finds the active node, follows failovers, and retries
// commands when that is safe.
//
//	          nodes (unix, TCP) ◄── one search asks all at once ──► Sentinels
//	Read ──┐                                  ▼
//	Write ─┼─► active of the highest epoch, or a standby that forwards ─► command ─► reply
//	Do ────┘      ▲                                                          │
//	              ├── always retry ◄── refused or not sent ◄─────────────────┤
//	              └── Read and Do retry ◄── outcome unknown, or given up ◄───┘
//
// # Guarantees
//
//   - A command is sent only to a node that is the active, or forwards to it, in the highest epoch
//     in which this Client has seen an active, directly or through a standby, or in a later one.
//     Each connection reports that epoch to the node, so an active that is known to have been
//     replaced executes none of the Client's commands.
//   - A higher epoch that only a standby reports has the same effect, but only while it does so. It
//     is ignored if the standby names itself as the active, or a node that knows a lower epoch.
//   - Read may send a command several times.
//   - Write retries only if the command was certainly not executed, because the node refused it or
//     was unreachable. If the outcome is uncertain, it returns ErrUnknown: never success, and never
//     an error that means "not executed".
//   - Do executes a write at most once, however often it retries. The node stores the result under
//     an idempotency key, in the same log record as the write, for Options.Retention. Any later
//     active answers a retry with the stored result. Do returns ErrUnknown only if the context or
//     the retention expires first.
//   - In a [Client.Pipeline], each command has the guarantee of its kind.
//   - No call changes a connection for another: see [ErrSharedConnection].
//   - Every call returns when its context is done, or after Options.Timeout.
//
// # Silent machines
//
// A machine that loses power resets no connection. The Client therefore runs a search while a call
// is slow or has no active, and for a few seconds after one has failed. The search waits for no
// single node or Sentinel, and does not end with a call's deadline. It uses an address from a
// Sentinel only after that node has confirmed its role.
//
//   - Calls on a replaced active are given up within a second, unless it forwards them by then.
//     Read and Do repeat them. Write returns ErrUnknown if it was sent.
//   - Calls on the current active are not given up before Options.Attempt, so they may block.
//   - Calls through a standby wait for their true reply. They are given up only if the standby is
//     silent or unreachable for Options.Probe, and another node can serve them. After a call has
//     failed, new ones try the next standby.
//   - One address may lead to several nodes, as a balancer does. If the search has reached the
//     silent one, these rules apply to its calls alone. A call that gets no reply also closes the
//     idle connections.
//
// An idle Client sends nothing. A Client never writes to a log.
//
// # Assumptions
//
// Each idempotency key is unique (see [NewID]) and is used for only one command. The active's clock
// is roughly correct, because it measures the retention. All addresses belong to one group.
package client

// Package client is a Go client for repld. It discovers the active node, follows failovers, and
// retries commands when that is safe.
//
//	         node addresses (unix, TCP)   Sentinel endpoints
//	                    └───────────┬──────────┘
//	Read ──┐                        ▼
//	Write ─┼─► REPLD.EPOCH to all nodes ─► active with highest epoch ─► command ─► reply
//	Do ────┘      ▲                                                        │
//	              ├── always retry ◄── refused or unreachable ◄────────────┤
//	              └── Read and Do retry ◄── outcome unknown ◄──────────────┘
//
// # Guarantees
//
//   - A command is sent only to a node that is the active, or forwards to it, in the highest epoch
//     that this Client has seen or a later one. Each connection reports that epoch to the node, so
//     an active that is known to have been replaced executes none of the Client's commands.
//   - Read may send a command several times.
//   - Write retries only if the command was certainly not executed, because the node refused it or
//     was unreachable. If the outcome is uncertain, it returns ErrUnknown: never success, and never
//     an error that means "not executed".
//   - Do executes a write at most once, however often it retries. The node stores the result under
//     an idempotency key, in the same log record as the write, for Options.Retention. Any later
//     active answers a retry with the stored result. Do returns ErrUnknown only if the context or
//     the retention expires first.
//   - No call changes a connection for another: see [ErrSharedConnection].
//   - Every call returns when its context is done, or after Options.Timeout.
//
// # Assumptions
//
// Each idempotency key is unique (see [NewID]) and is used for only one command. The active's clock
// is roughly correct, because it measures the retention.
package client

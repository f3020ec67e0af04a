// Package address moves the network address at which clients find the active.
//
// repld may not touch the network of its machine. A small program, repld-address, may: it holds one address on one interface, both fixed by its own command line, for as long as the node on this
// machine says so, once each Renew:
//
//	repld (Client) ── hold, drop ──▶ socket ──▶ repld-address (Serve) ── Interface ──▶ kernel
//
// An address that nobody renews is gone after Life: the kernel itself removes it when both programs are killed or frozen. When only repld ends, its connection does, and the address with it, at once.
package address

import "time"

const (
	Life  = 3 * time.Second // of an address in the kernel, which counts in seconds
	Renew = time.Second
)

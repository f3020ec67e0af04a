// Package tracking implements server-assisted client-side caching (CLIENT TRACKING). It records
// which clients cache which keys, and sends invalidations when those keys change.
//
//	client reads ─► Track the key ─► read the value ─► reply ───┐
//	                                                            ├─► client (reply first)
//	a commit becomes visible ─► Applied ─► invalidation ────────┘
//
// A key is tracked before it is read, and a change is reported after it has become visible, so
// every client that read the old value is notified. A client that read the new value may get one
// unnecessary invalidation. Each node notifies its own clients from the log that it applies, so it
// does not matter where a write came from or where a read is executed.
package tracking

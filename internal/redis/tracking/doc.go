// Package tracking knows which clients keep which values, so that they can be told when these are old (CLIENT TRACKING).
//
//	client reads ─► Remember the key ─► the value is read ─► reply ──┐
//	                                                                  ├─► client: the invalidation is always behind the reply
//	what was committed becomes visible ─► Changed ─► invalidation ───┘
//
// A key is remembered before it is read, and a change is told after it has become visible: whoever has read the old value is told. Who has read the new one may be told for nothing, once. Each node does this for its
// own clients, from the log that it applies, so it does not matter where a write came from, or where a read is executed.
package tracking

// Package migrate imports data from Redis or Valkey into a group, and exports it as an RDB file.
//
// # Guarantees
//
//   - While a file is loaded clients neither read nor write here: nobody sees a half of it. What
//     the active writes about that is part of the state, so that the next active knows it too.
//   - An import into an empty state that was broken off, by a crash or a failover as well, leaves
//     an empty state: the active removes what there is of it, and it can be done again.
//   - A source that is followed is followed exactly: its place in the source's stream is a part of
//     the record that holds the effects. Whoever is the active next goes on behind it; nothing is
//     missing, and nothing happens twice.
//   - While a source is followed nothing expires by a clock of this cluster, and clients write
//     nothing.
//   - Clients may write either there or here (CutOver, HandBack), whatever dies in between.
//   - Each record checks the id of its operation (mark.guard) and the term of this node, so an
//     operation that was undone never continues. Redis is fenced by its connection (control).
//   - A restored copy of an incomplete import is undone like an interrupted one. That of a merge
//     stays closed to clients until the operator accepts it.
//   - An interrupted merge leaves each key with its old value or the complete new one.
//   - Nothing is left out unless the request says so.
//   - Of a large collection only a part is in memory.
//
// # Following
//
// Abort leads from each of these states back to the first.
//
//	       Follow                    load complete                     CutOver
//	empty ───────▶ loading (-LOADING) ───────────▶ following (-READONLY) ─────▶ writable
//	                       ▲                                 │
//	                       └───── full resynchronization ────┘
package migrate

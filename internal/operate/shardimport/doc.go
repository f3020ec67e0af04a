// Package shardimport coordinates the groups that import a Redis Cluster. It keeps no state, so
// each operation can be interrupted and repeated.
//
//	      Begin                   seal                    open
//	empty ────▶ replicating ◀───────────────▶ sealed ─────────────▶ serving clients
//	                            catch-up
//
// The cut-over is a two-phase commit. A sealed group has all its data and no longer needs the
// source. No group opens before all are sealed. CutOver and Abort both start with the first group,
// whose log accepts only one of them and so decides for all.
package shardimport

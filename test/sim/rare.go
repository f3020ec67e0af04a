package sim

import (
	"repld/internal/kv"
	"repld/test/torture/history"
	"repld/wal"
)

// This file counts rare cases, to show that the simulation reaches them.

// unsweptCollections maps each deleted collection whose rows still exist to the epoch in which it
// was deleted.
type unsweptCollections map[kv.ID]wal.Epoch

// record processes a committed record and returns how many collections it sweeps that were deleted
// in an older epoch.
func (x unsweptCollections) record(r history.Rare, epoch wal.Epoch) (inherited int) {
	for _, id := range r.Orphaned {
		x[id] = epoch
	}
	for _, id := range r.Swept {
		if left, known := x[id]; known && left < epoch {
			inherited++
		}
		delete(x, id)
	}
	return inherited
}

// countDiverged tallies the effects of the records that nodes have quarantined.
func (l *simulation) countDiverged() {
	for _, h := range l.hosts {
		_ = h.eachDiverged(func(r wal.Record) { // checkDiverged reports read errors
			x := history.RareIn(r)
			l.count(func(s *Stats) {
				s.Diverged++
				if x.Unpacked {
					s.Unpacked++
				}
				if x.Served {
					s.Served++
				}
			})
		})
	}
}

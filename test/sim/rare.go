package sim

import (
	"repld/internal/kv"
	"repld/internal/torture/history"
	"repld/wal"
)

// This file counts rare cases, to show that the simulation reaches them.

// unsweptCollections maps each deleted collection whose rows still exist to the epoch in which it
// was deleted.
type leftovers map[kv.ID]wal.Epoch

// record processes a committed record and returns how many collections it sweeps that were deleted
// in an older epoch.
func (x leftovers) see(r history.Rare, epoch wal.Epoch) (inherited int) {
	for _, id := range r.Left {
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
func (l *life) cutAway() {
	for _, h := range l.hosts {
		_ = h.eachAside(func(r wal.Record) { // checkDiverged reports read errors
			x := history.RareIn(r)
			l.count(func(s *Stats) {
				s.Aside++
				if x.Spread {
					s.Spread++
				}
				if x.Served {
					s.Served++
				}
			})
		})
	}
}

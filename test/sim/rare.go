package sim

import (
	"repld/internal/kv"
	"repld/internal/torture/history"
	"repld/wal"
)

// What happens seldom is counted, so that it is known to happen at all.

// leftovers are the collections that no key holds any more, by the epoch that left them, while their rows are there.
type leftovers map[kv.ID]wal.Epoch

// see notes a committed record, and returns how many collections it removes that an active of an older epoch has left.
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

// cutAway counts what the records had done that nodes have set aside, because the history went on without them.
func (l *life) cutAway() {
	for _, h := range l.hosts {
		_ = h.eachAside(func(r wal.Record) { // kept tells of what cannot be read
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

package keyrestore

import (
	"cmp"
	"maps"
	"slices"

	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
	"repld/internal/recovery/predicate"
	"repld/wal"
)

const (
	// maxTrackedBytes limits the memory of [laterRecords].
	maxTrackedBytes = 4 << 20
	bytesPerName    = 80
)

// laterRecords finds what makes the state before a mistake a bad source of keys. It takes every
// record from the first match of the mistake to the start of the run, and uses no clock or file.
//
// A key is outdated if a client has written it since the target, and that write was then deleted,
// flushed or overwritten by a match. The target lacks it. Each such key is found, or incomplete is
// set. After a flush, deletions that do not match are routine: their keys have begun from nothing.
type laterRecords struct {
	selected selection
	mistake  predicate.EffectFilter
	room     int // bytes left for written

	last       wal.LSN // the last record that it has taken
	afterFlush bool    // the first record was one
	written    map[keychange.Name]*laterWrites
	untracked  bool            // written lacks a key
	incomplete bool            // such a key may be outdated
	swaps      map[int]wal.LSN // a swap of each database that has one
}

// laterWrites describes the writes to one key since the target.
type laterWrites struct {
	present   bool    // the key has one now
	unmatched bool    // and that is not part of the mistake
	lostAt    wal.LSN // the last record that has removed one; 0 if the key is not outdated
}

func (w *laterWrites) lose(lsn wal.LSN) {
	if w.present {
		*w = laterWrites{lostAt: lsn}
	}
}

func newLaterRecords(selected selection, mistake predicate.EffectFilter) *laterRecords {
	return &laterRecords{
		selected: selected, mistake: mistake, room: maxTrackedBytes,
		written: map[keychange.Name]*laterWrites{}, swaps: map[int]wal.LSN{},
	}
}

func (l *laterRecords) add(lsn wal.LSN, changes keychange.Record) {
	isFirst := l.last == 0
	l.last = lsn
	if changes.Conversion || changes.Origin.Expiry || changes.Origin.Eviction {
		return
	}
	for _, e := range changes.Databases {
		if e.Op == layout.OpSwap {
			l.swaps[e.Database] = lsn
			l.swaps[e.Other] = lsn
			continue
		}
		l.afterFlush = l.afterFlush || isFirst
		l.incomplete = l.incomplete || l.untracked
		for name, w := range l.written {
			if name.AffectedBy(e) {
				w.lose(lsn)
			}
		}
	}
	for _, k := range changes.Keys {
		if l.selected.has(k.Name) {
			l.addKey(lsn, k)
		}
	}
}

func (l *laterRecords) addKey(lsn wal.LSN, k *keychange.Key) {
	w, matches := l.written[k.Name], l.mistake.MatchesKey(k)
	switch removes := matches || (k.Deleted && !l.afterFlush); {
	case !removes:
	case w == nil:
		l.incomplete = l.incomplete || l.untracked
	case k.Deleted || w.unmatched:
		w.lose(lsn)
	}
	switch {
	case w != nil:
	case k.Deleted:
		return
	case l.room <= 0:
		l.untracked = true
		return
	default:
		w = new(laterWrites)
		l.written[k.Name] = w
		l.room -= bytesPerName + len(k.Key)
	}
	w.present, w.unmatched = !k.Deleted, !k.Deleted && !matches
}

// outdated returns the outdated keys of some databases, in order.
func (l *laterRecords) outdated(databases []int) []keychange.Name {
	names := slices.SortedFunc(maps.Keys(l.written), func(a, b keychange.Name) int {
		return cmp.Or(cmp.Compare(a.Database, b.Database), cmp.Compare(a.Key, b.Key))
	})
	return slices.DeleteFunc(names, func(name keychange.Name) bool {
		return l.written[name].lostAt == 0 || !slices.Contains(databases, name.Database)
	})
}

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
	bytesPerName    = 64
)

// laterRecords finds what makes the state before a mistake a bad source of keys. It takes every
// record from the first match of the mistake to the start of the run, and uses no clock or file.
//
// A key is outdated if a client has written it since the target, and a later match or flush has
// deleted it. The target lacks that write. Each such key is found, or incomplete is set.
type laterRecords struct {
	selected selection
	mistake  predicate.EffectFilter
	room     int // bytes left for written

	written    map[keychange.Name]bool // true if the key is outdated
	untracked  bool                    // written lacks a key
	incomplete bool                    // such a key may be outdated
	swaps      map[int]wal.LSN         // a swap of each database that has one
}

func newLaterRecords(selected selection, mistake predicate.EffectFilter) *laterRecords {
	return &laterRecords{
		selected: selected, mistake: mistake, room: maxTrackedBytes,
		written: map[keychange.Name]bool{}, swaps: map[int]wal.LSN{},
	}
}

func (l *laterRecords) add(lsn wal.LSN, changes keychange.Record) {
	if changes.Conversion || changes.Origin.Expiry || changes.Origin.Eviction {
		return
	}
	for _, e := range changes.Databases {
		if e.Op == layout.OpSwap {
			l.swaps[e.Database] = lsn
			l.swaps[e.Other] = lsn
			continue
		}
		l.incomplete = l.incomplete || l.untracked
		for name, outdated := range l.written {
			l.written[name] = outdated || name.AffectedBy(e)
		}
	}
	for _, k := range changes.Keys {
		if l.selected.has(k.Name) {
			l.addKey(k)
		}
	}
}

func (l *laterRecords) addKey(k *keychange.Key) {
	_, tracked := l.written[k.Name]
	switch matches := l.mistake.MatchesKey(k); {
	case matches && tracked:
		l.written[k.Name] = true
	case matches:
		l.incomplete = l.incomplete || l.untracked
	case tracked || k.Deleted:
	case l.room <= 0:
		l.untracked = true
	default:
		l.written[k.Name] = false
		l.room -= bytesPerName + len(k.Key)
	}
}

// outdated returns the outdated keys of some databases, in order.
func (l *laterRecords) outdated(databases []int) []keychange.Name {
	names := slices.SortedFunc(maps.Keys(l.written), func(a, b keychange.Name) int {
		return cmp.Or(cmp.Compare(a.Database, b.Database), cmp.Compare(a.Key, b.Key))
	})
	return slices.DeleteFunc(names, func(name keychange.Name) bool {
		return !l.written[name] || !slices.Contains(databases, name.Database)
	})
}

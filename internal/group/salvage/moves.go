package salvage

import (
	"bytes"
	"context"
	"slices"

	"repld/internal/kv"
	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
	"repld/wal"
)

// keyMove is a RENAME or MOVE of a value whose rows the suffix may not contain. The only copy of
// these rows then belongs to the source key, so source and target are salvaged together or not at
// all.
type keyMove struct {
	id             kv.ID
	source, target keychange.Name
}

// linkedKeys is a set of keys that moves connect, or a single key.
type linkedKeys []*netEffect

func (u linkedKeys) bytes() (n int) {
	for _, k := range u {
		n += len(k.Key) + k.bytes()
	}
	return n
}

// prescanSuffix reads the suffix once to collect everything that affects more than one part, and
// returns its size.
func (s *job) prescanSuffix(ctx context.Context) (size int64, err error) {
	s.libraries = map[string]*libraryChange{}
	s.sources, s.targets = nameSet{}, nameSet{}
	s.connections = newConnections()
	targets := map[keychange.Name]kv.ID{}
	settle := func(match func(keychange.Name) bool) {
		for name, id := range targets {
			if match(name) {
				s.moves = append(s.moves, keyMove{id: id, target: name})
				delete(targets, name)
			}
		}
	}
	err = s.eachRecord(ctx, func(r wal.Record, changes keychange.Record) {
		recordBytes := int64(len(r.Payload)) + 64
		size += recordBytes
		if slices.ContainsFunc(changes.Keys, func(k *keychange.Key) bool { return s.selectsKey(k.Name) }) {
			s.selectedBytes += recordBytes
		}
		for _, e := range changes.Databases {
			s.countDatabaseChange(e)
			settle(func(name keychange.Name) bool { return name.AffectedBy(e) })
		}
		s.noteSourcesAndTargets(changes.Keys)
		s.connect(r.LSN, changes)
		s.hasResults = s.hasResults || len(s.resultsOf(r)) > 0
		halfExcepted := s.indirectExclusionFilter(changes.Keys)
		for _, k := range changes.Keys {
			// Without the mistake the key might still hold these rows, whatever follows.
			if id, ok := targets[k.Name]; ok && (s.excludesKey(k) || halfExcepted(k)) {
				s.moves = append(s.moves, keyMove{id: id, target: k.Name})
				delete(targets, k.Name)
			}
			switch {
			case s.inOtherRange:
			case s.excludesKey(k):
				s.result.Excepted++
			case k.Assigned && (!k.HasFullValue() || k.Entry.Type == kv.TypeStream):
				targets[k.Name] = k.Entry.Rows
			case k.Meta && targets[k.Name] != k.Entry.Rows:
				delete(targets, k.Name)
			}
		}
		for _, l := range changes.Libraries {
			l.Source = bytes.Clone(l.Source)
			s.libraries[l.Name] = &libraryChange{Library: l, lsn: r.LSN}
		}
	})
	settle(func(keychange.Name) bool { return true })
	return size, err
}

func (s *job) countDatabaseChange(e layout.Effect) {
	s.flushes = s.flushes || e.Op == layout.OpClear
	switch {
	case e.Op == layout.OpSwap:
		s.result.Swaps++
		s.swapped[e.Database], s.swapped[e.Other] = true, true
	case s.inOtherRange:
	case s.exceptsFlushes():
		s.result.Excepted++
	default:
		s.result.Clears++
	}
}

// findMoveSources keeps the moves whose rows another key holds now, and notes that key.
func (s *job) findMoveSources(ctx context.Context) error {
	var found []keyMove
	for batch := range slices.Chunk(s.moves, salvageKeys) {
		if _, err := s.runTxn(ctx, func(t *kv.Txn) error {
			for _, m := range batch {
				db, key, err := t.SelectOwner(m.id)
				if err != nil {
					return err
				}
				source := keychange.Name{Database: db, Key: string(key)}
				if db != kv.NoDatabase && source != m.target {
					found = append(found, keyMove{m.id, source, m.target})
				}
			}
			return nil
		}); err != nil {
			return err
		}
	}
	s.moves = found
	s.moved = map[keychange.Name]bool{}
	for _, m := range found {
		s.moved[m.source], s.moved[m.target] = true, true
	}
	return nil
}

// groupLinkedKeys groups the keys of a part.
func (s *job) groupLinkedKeys(keys netEffects) (units []linkedKeys) {
	linked := map[*netEffect][]*netEffect{}
	for _, m := range s.moves {
		source, target := keys[m.source], keys[m.target]
		// The id of a source that the new history has changed may be a reused one. Only a
		// resolution writes such a source, subject to [losesMovedValue].
		if source == nil || source.touched || target == nil || target.entry.Rows == m.id && target.complete {
			continue
		}
		linked[source], linked[target] = append(linked[source], target), append(linked[target], source)
	}
	seen := map[*netEffect]bool{}
	for _, first := range keys {
		var u linkedKeys
		for queue := []*netEffect{first}; len(queue) > 0; queue = queue[1:] {
			if k := queue[0]; !seen[k] {
				seen[k], u, queue = true, append(u, k), append(queue, linked[k]...)
			}
		}
		if u != nil {
			units = append(units, u)
		}
	}
	return units
}

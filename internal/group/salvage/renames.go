package salvage

import (
	"context"
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"

	"repld/internal/kv"
	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
	"repld/internal/operate/admin"
	"repld/wal"
)

// nameSet is a set of keys. It stores hashes to save memory; a collision only adds a conflict.
type nameSet map[uint64]bool

func hashName(n keychange.Name) uint64 { return xxhash.Sum64String(n.Key) + uint64(n.Database) }

func (s nameSet) add(n keychange.Name)      { s[hashName(n)] = true }
func (s nameSet) has(n keychange.Name) bool { return s[hashName(n)] }

// receivesValue and givesValue report whether a change may be the target or the source of a RENAME,
// MOVE, LMOVE or SMOVE. A transaction or script can do the same with other commands, so any record
// with both kinds of change counts as one.
func receivesValue(k *keychange.Key) bool {
	return !k.Deleted && (k.Assigned || k.HasFullValue() || k.Entry.Type == kv.TypeList || k.Entry.Type == kv.TypeSet)
}

func givesValue(k *keychange.Key) bool { return k.Source || k.Deleted && !k.Expired && !k.Evicted }

// noteSourcesAndTargets adds the keys of a record that may move a value to s.sources and s.targets.
func (s *job) noteSourcesAndTargets(keys []*keychange.Key) {
	if !slices.ContainsFunc(keys, givesValue) || !slices.ContainsFunc(keys, receivesValue) {
		return
	}
	for _, k := range keys {
		if givesValue(k) {
			s.sources.add(k.Name)
		}
		if receivesValue(k) {
			s.targets.add(k.Name)
		}
	}
}

// noteUnwrittenTargets adds the targets that are in conflict to s.unwritten.
func (s *job) noteUnwrittenTargets(keys netEffects) {
	for _, k := range keys {
		// A key is held back with its sources, and one that is resolved has what they have given.
		isConflict := k.verdict == admin.SalvageConflict && !k.heldBack && !k.salvaged
		if h := hashName(k.Name); isConflict && s.targets.has(k.Name) && s.unwritten[h] < k.lsn {
			s.unwritten[h], s.newlyUnwritten = k.lsn, true
		}
	}
}

// renameTrace finds the keys that chains of renames connect with a skipped change. Forward, a value
// that builds on such a change must reach no other key. Backward, a key must not be deleted if its
// value went to a key that is not written.
type renameTrace struct {
	*job
	flushed   [kv.Databases]bool
	recovered nameSet // sources of renames after a flush that exist in the new history
	renamed   nameSet // the targets so far
	restored  nameSet // keys that would still have a value without a skipped deletion
	wrong     nameSet // keys whose present value builds on a skipped change
}

// traceRenames sets s.dependents.
func (s *job) traceRenames(ctx context.Context) error {
	s.dependents, s.kept, s.unwritten = nameSet{}, nameSet{}, map[uint64]wal.LSN{}
	if s.except == nil && !s.flushes && s.suffix.fork == s.suffix.from {
		return nil
	}
	t := &renameTrace{job: s, recovered: nameSet{}, renamed: nameSet{}, restored: nameSet{}, wrong: nameSet{}}
	if err := t.findRecoveredSources(ctx); err != nil {
		return err
	}
	if err := s.eachRecord(ctx, t.traceForward); err != nil {
		return err
	}
	return s.traceBackward(ctx, s.dependents)
}

// traceBackward adds to sources the keys whose values have gone to a key in s.unwritten.
func (s *job) traceBackward(ctx context.Context, sources nameSet) (err error) {
	// The suffix can only be read forward, so each pass goes back by one rename.
	for grown := len(s.unwritten) > 0; grown && err == nil; {
		grown = false
		err = s.eachRecord(ctx, func(r wal.Record, changes keychange.Record) {
			grown = s.keepSources(r.LSN, changes.Keys, sources) || grown
		})
	}
	return err
}

// findRecoveredSources sets t.recovered.
func (t *renameTrace) findRecoveredSources(ctx context.Context) error {
	if !t.flushes {
		return nil
	}
	var failed error
	batch, flushed := map[keychange.Name]bool{}, false
	err := t.eachRecord(ctx, func(_ wal.Record, changes keychange.Record) {
		flushed = flushed || len(changes.Databases) > 0
		if !flushed || failed != nil || !slices.ContainsFunc(changes.Keys, receivesValue) {
			return
		}
		for _, k := range changes.Keys {
			if givesValue(k) || k.Assigned && len(changes.Keys) > 1 {
				batch[k.Name] = true
			}
		}
		if len(batch) >= salvageKeys {
			failed = t.addExisting(ctx, batch)
			clear(batch)
		}
	})
	if err != nil {
		return err
	}
	if failed != nil {
		return failed
	}
	return t.addExisting(ctx, batch)
}

func (t *renameTrace) addExisting(ctx context.Context, names map[keychange.Name]bool) error {
	_, err := t.runTxn(ctx, func(x *kv.Txn) error {
		for name := range names {
			x.SelectDB(name.Database)
			if exists, err := x.Exists([]byte(name.Key)); err != nil {
				return err
			} else if exists {
				t.recovered.add(name)
			}
		}
		return nil
	})
	return err
}

func (t *renameTrace) traceForward(r wal.Record, changes keychange.Record) {
	for _, e := range changes.Databases {
		if e.Op == layout.OpClear {
			t.addFlush(e)
		}
	}
	keys := changes.Keys
	halfExcepted := t.indirectExclusionFilter(keys)
	renames := slices.ContainsFunc(keys, givesValue)
	// A source that is written again in the same record has no deletion, but has new rows.
	fromWrong := len(keys) > 1 && slices.ContainsFunc(keys, func(k *keychange.Key) bool {
		return (givesValue(k) || k.Assigned) && t.wrong.has(k.Name)
	})
	for _, k := range keys {
		switch {
		case t.excludesKey(k):
			if k.Deleted {
				t.restored.add(k.Name)
			}
		case halfExcepted(k):
			t.addDependent(r.LSN, k)
		case fromWrong && receivesValue(k):
			t.addDependent(r.LSN, k)
		case t.restored.has(k.Name) || t.flushed[k.Database] && t.recovered.has(k.Name):
			t.wrong.add(k.Name) // dependsOnException decides on the key itself
		}
		if k.Deleted {
			delete(t.wrong, hashName(k.Name))
		} else if renames && receivesValue(k) {
			t.renamed.add(k.Name)
		}
	}
}

func (t *renameTrace) addFlush(e layout.Effect) {
	for db := range t.flushed {
		t.flushed[db] = t.flushed[db] || keychange.Name{Database: db}.AffectedBy(e)
	}
	maps.Copy(t.restored, t.renamed)
}

func (t *renameTrace) addDependent(lsn wal.LSN, k *keychange.Key) {
	t.dependents.add(k.Name)
	t.wrong.add(k.Name)
	t.unwritten[hashName(k.Name)] = lsn
}

// keepSources adds the sources in a record to sources if one of its targets is not written. It
// reports whether it has added to s.unwritten.
func (s *job) keepSources(lsn wal.LSN, keys []*keychange.Key, sources nameSet) (grown bool) {
	lost := func(k *keychange.Key) bool { return receivesValue(k) && lsn <= s.unwritten[hashName(k.Name)] }
	if !slices.ContainsFunc(keys, lost) {
		return false
	}
	for _, k := range keys {
		if !givesValue(k) || s.excludesKey(k) {
			continue
		}
		sources.add(k.Name)
		if h := hashName(k.Name); s.unwritten[h] < lsn {
			s.unwritten[h], grown = lsn, true
		}
	}
	return grown
}

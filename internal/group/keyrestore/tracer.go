package keyrestore

import (
	"slices"

	"repld/internal/kv"
	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
	"repld/internal/recovery/predicate"
	"repld/wal"
)

// fateTable holds the fates of the keys that records have named.
type fateTable interface {
	fateOf(keychange.Name) (fate, error)
	updateFate(keychange.Name, func(*fate)) error
	eachFate(db int, fn func(keychange.Name, fate) error) error
}

// tracer finds the [fate] of each selected key. It takes every record up to the start of the run,
// from the first one that counts, and uses no clock or file.
type tracer struct {
	selected selection
	restored []int // the databases of selected whose keys can return
	mistake  predicate.EffectFilter
	source   layout.RestoreSource // Through is 0 unless the mistake is a series of removals
	table    fateTable
	inTarget func(keychange.Name) (bool, error)
	// keep saves the value that a key has just before the current record.
	keep func(keychange.Name, fate) error

	unselected uint64 // deletions of the mistake
	// outsideFlushes match, but are before the target or in another database, and no run has undone
	// them. Their keys are not known.
	outsideFlushes []wal.LSN
	renames        keychange.Renames // from selected keys to others

	// A flush names no keys, so a fate includes it only when it is read.
	flushes   [kv.Databases][]change
	mayBeLate [kv.Databases]bool // a key was written since the last flush
}

func (t *tracer) add(lsn wal.LSN, changes keychange.Record) error {
	if changes.Conversion {
		return nil
	}
	for _, name := range changes.TakenBeforeFlush() { // in doubt, even if another record removes it
		if err := t.table.updateFate(name, func(f *fate) { f.Losses |= mayBeTaken }); err != nil {
			return err
		}
	}
	for _, e := range changes.Databases {
		if err := t.addFlush(lsn, e); err != nil {
			return err
		}
	}
	other := changes.Origin.Restored
	isUndone := func(flush wal.LSN) bool {
		return other.Undoes(flush) || (other.Through == 0 && 0 < other.Target && other.Target < flush)
	}
	isMatch := func(k *keychange.Key) bool { return t.changeOf(lsn, k, changes.Origin).matches }
	isMistake := t.source.Undoes(lsn) && slices.ContainsFunc(changes.Keys, isMatch)
	for _, k := range changes.Keys {
		c := t.changeOf(lsn, k, changes.Origin)
		if isMistake && c.loss&lostValue != 0 { // under whatever name
			c.loss ^= lostValue | lostInSeries
		}
		if !t.selected.has(k.Name) {
			if c.matches && t.source.Undoes(lsn) {
				t.unselected++
			}
			continue
		}
		t.outsideFlushes = slices.DeleteFunc(t.outsideFlushes, isUndone)
		if err := t.addKey(k, c, other); err != nil {
			return err
		}
	}
	for _, former := range t.renames.Add(lsn, changes, t.selected.has) {
		c := t.changeOf(lsn, &keychange.Key{Name: former.Name, Deleted: true, Loss: layout.LostValue}, changes.Origin)
		c.lsn = former.Until
		if err := t.table.updateFate(former.Name, func(f *fate) { f.lose(c) }); err != nil {
			return err
		}
	}
	return nil
}

// changeOf is the rule for which deletions count. A match always does. So does any other deletion
// in a database whose keys return, unless it follows a flush, which cannot go on under other names.
func (t *tracer) changeOf(lsn wal.LSN, k *keychange.Key, origin layout.Origin) change {
	c := change{lsn: lsn, byNode: origin.Expiry || origin.Eviction || k.Expired}
	c.matches = !c.byNode && t.mistake.MatchesKey(k)
	counts := slices.Contains(t.restored, k.Database) && (lsn <= t.source.Through || !t.mistake.NamesFlushes())
	if c.byNode || k.Loss == 0 || !t.mistake.NamesRemovals() || !(counts || c.matches) {
		return c
	}
	isCut := !k.Deleted && k.Loss&layout.LostValue == 0
	isInSeries := t.source.Undoes(lsn) && t.mistake.MatchesKey(&keychange.Key{Name: k.Name, Deleted: true})
	switch {
	case isInSeries && (!isCut || k.Loss == layout.LostUnknown):
		c.loss = lostInSeries
	case isCut:
		c.loss = lostElements
	default:
		c.loss = lostValue
	}
	if k.Loss == layout.LostUnknown {
		c.loss |= mayBeTaken | unnoted
	} else if k.Loss != layout.LostValue { // a worker also finishes a job with LREM or ZREM
		c.loss |= mayBeTaken
	}
	return c
}

func (t *tracer) addFlush(lsn wal.LSN, e layout.Effect) error {
	c := change{lsn: lsn, matches: t.mistake.Matches(e)}
	if c.matches && t.source.Undoes(lsn) {
		c.loss = lostInSeries
	} else if c.matches && t.mistake.NamesRemovals() {
		c.loss = lostValue
	}
	for _, db := range t.selected.databases {
		if e.Op != layout.OpClear || !(keychange.Name{Database: db}).AffectedBy(e) {
			continue
		}
		if t.isOutside(lsn, db) {
			if c.loss != 0 {
				t.outsideFlushes = slices.Compact(append(t.outsideFlushes, lsn))
			}
			continue
		}
		if c.loss == lostInSeries && t.mayBeLate[db] {
			err := t.table.eachFate(db, func(name keychange.Name, f fate) error {
				t.includeFlushes(db, &f)
				return t.remove(name, &f, c)
			})
			if err != nil {
				return err
			}
		}
		t.mayBeLate[db] = false
		t.flushes[db] = append(t.flushes[db], c)
	}
	return nil
}

// isOutside reports whether the run can return nothing that a record removes from a database.
func (t *tracer) isOutside(lsn wal.LSN, db int) bool {
	return lsn <= t.source.Target || !slices.Contains(t.restored, db)
}

// addKey takes the change of a key. other is set if the record is that of a run.
func (t *tracer) addKey(k *keychange.Key, c change, other layout.RestoreSource) error {
	// The expiry of fields is no write that a restore could lose, because their TTLs are part of
	// the value that returns.
	if c.byNode && !k.Deleted {
		return nil
	}
	stored, err := t.table.fateOf(k.Name)
	if err != nil {
		return err
	}
	f := stored
	if t.isOutside(c.lsn, k.Database) {
		f.regain(other)
		f.lose(c)
	} else if err := t.addInside(k, c, other, &f); err != nil {
		return err
	}
	if !k.Deleted && !f.isRemoved() {
		f.Type = k.Entry.Type
		f.Grown = f.LostAt != 0 && (f.Grown || c.loss == 0)
	}
	if !k.Deleted && f.LostAt == 0 && t.mistake.NamesRemovals() {
		f.WrittenAt = c.lsn
	}
	if f == stored { // the table is on disk
		return nil
	}
	return t.table.updateFate(k.Name, func(old *fate) { *old = f })
}

func (t *tracer) addInside(k *keychange.Key, c change, other layout.RestoreSource, f *fate) error {
	flushes := t.flushes[k.Database]
	// Otherwise it makes no difference whether the target has the key.
	if !f.Known && !k.Deleted && (t.source.Undoes(c.lsn) || (flushes != nil && flushes[0].loss != lostInSeries)) {
		exists, err := t.inTarget(k.Name)
		if err != nil {
			return err
		}
		f.Absent = !exists
	}
	f.Known = true
	t.includeFlushes(k.Database, f) // one may have removed the key since its last record
	if k.Deleted {
		return t.remove(k.Name, f, c)
	}
	t.mayBeLate[k.Database] = true
	f.ByRun = other.Target != 0
	f.regain(other)
	// With an earlier target, the other run may have taken the key from before an earlier match.
	if other.Undoes(f.RemovedAt) && other.Target >= t.source.Target {
		f.Absent, f.Unsaved, f.Returned = false, noWrites, true
	} else {
		f.write(c)
	}
	return nil
}

func (t *tracer) remove(name keychange.Name, f *fate, c change) error {
	if t.applyRemoval(f, c); f.Late && f.RemovedAt == c.lsn {
		return t.keep(name, *f)
	}
	return nil
}

func (t *tracer) applyRemoval(f *fate, c change) {
	if t.mistake.NamesRemovals() {
		f.remove(c)
	} else {
		f.removeWrites(c)
	}
}

func (t *tracer) includeFlushes(db int, f *fate) {
	if missed := t.flushes[db][f.Flushes:]; len(missed) > 0 {
		t.applyRemoval(f, missed[0]) // the others find the key absent
		f.Flushes += uint32(len(missed))
	}
}

// fateOf returns the fate of a key that the target has, or that was kept.
func (t *tracer) fateOf(name keychange.Name) (fate, error) {
	f, err := t.table.fateOf(name)
	t.includeFlushes(name.Database, &f)
	return f, err
}

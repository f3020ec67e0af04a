package salvage

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"

	"repld/internal/collection"
	"repld/internal/kv"
	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
	"repld/internal/operate/admin"
	"repld/internal/redis/glob"
	"repld/wal"
)

// netEffect is the value that the suffix leaves in a key, and what salvage has found out about it.
type netEffect struct {
	keychange.Name
	lsn wal.LSN // of the last change that is not excepted; 0 if there is none
	// meta is set if the diverged records write the meta row. If not, entry has only Type and Rows.
	meta     bool
	entry    kv.Entry             // zero: deleted
	rows     map[string]rowEffect // of entry.Rows up to lsn, under whichever key they were written
	complete bool                 // the value needs no row from before the suffix
	assigned bool                 // the key has got its rows in the suffix
	// shortened is set if the suffix removes a range from entry.Rows, whose rows it does not name.
	shortened bool
	writes    int         // how many of its changes are to be repeated
	loss      layout.Loss // by the deletions that are repeated

	exceptions []excludedChange
	computed   wal.LSN // of the last change that may have computed a string from the previous value
	touched    bool    // modified in the new history
	removed    bool    // deleted by expiry or eviction in the new history
	evicted    bool    // deleted by eviction in the new history
	reapplied  bool    // the only modification has written this value
	trimmed    bool    // changed by expiry or eviction since the last modification
	older      olderRows
	expired    bool // the last change deletes the key after its expiry time

	basis         valueBasis // of the changes up to lsn
	nextBasis     valueBasis
	maybeSalvaged bool         // by a salvage of another suffix, or one without marks
	salvaged      bool         // a salvage of this suffix has written it
	lastWriter    recordWriter // of the last modification
	resolved      bool         // the last modification has resolved its conflict
	inOtherRange  bool         // changed by records that a later restore has undone

	exceptedExpiry   int64 // the expiry time that the last excepted change left
	expiredByMistake bool  // the last change deletes the key while it has that time

	current         kv.Entry // what the key holds now
	verdict, reason string
	heldBack        bool // it is a conflict only because of its [component]
}

type netEffects map[keychange.Name]*netEffect

// olderRows is what has happened in the new history to the rows that a key needs from before the
// suffix.
type olderRows struct {
	released bool // their key was deleted by expiry or eviction
	written  bool // by a client or a salvage
	lost     bool // expiry has removed a row that the suffix does not write
	orphaned bool // they are unchanged and have no key, so that salvage can adopt them
}

// rowEffect is the last effect on a row.
type rowEffect struct {
	value []byte
	del   bool
}

// excludedChange is a change of a key that is not reapplied: a flush, or one that --except
// excludes.
type excludedChange struct {
	lsn     wal.LSN
	written bool    // the suffix had changed the key before
	held    kv.Type // type that the suffix had left in the key
	unasked bool    // a flush that --except does not name
}

func (k *netEffect) deleted() bool { return k.entry.Type == 0 }

func (k *netEffect) bytes() int {
	n := len(k.entry.Value)
	for name, r := range k.rows {
		n += len(name) + len(r.value)
	}
	return n
}

// recordExcluded notes a change of the key that is not reapplied. Of equal changes only the
// first one matters.
func (k *netEffect) recordExcluded(x excludedChange) {
	x.written, x.held = k.lsn != 0, k.entry.Type
	if !slices.ContainsFunc(k.exceptions, func(y excludedChange) bool {
		y.lsn = x.lsn
		return x == y
	}) {
		k.exceptions = append(k.exceptions, x)
	}
}

func (s *job) selectsKey(name keychange.Name) bool {
	matches := func(pattern string) bool {
		return pattern == "*" || glob.Match([]byte(pattern), []byte(name.Key), false)
	}
	return matches(s.req.Keys) || slices.ContainsFunc(s.req.MoreKeys, matches)
}

// excludesKey reports whether --except matches a change. Expiry follows from a write, so it is
// excluded only together with the writes of its key. Any excluded write may have caused an
// eviction.
func (s *job) excludesKey(k *keychange.Key) bool {
	if s.inOtherRange {
		return true
	}
	if k.Evicted && !k.Expired {
		return s.except != nil
	}
	if k.Expired && !s.excludesKey(&keychange.Key{Name: k.Name}) {
		return false
	}
	return s.except.MatchesKey(k)
}

// indirectExclusionFilter returns a test for the keys of a record that may have given their value
// to a key whose write is excepted, or may be part of a rename of an excepted value.
func (s *job) indirectExclusionFilter(keys []*keychange.Key) func(*keychange.Key) bool {
	write := slices.ContainsFunc(keys, func(k *keychange.Key) bool { return !k.Deleted && s.excludesKey(k) })
	moved := slices.ContainsFunc(keys, func(k *keychange.Key) bool { return k.Assigned && !k.HasFullValue() && s.excludesKey(k) })
	moved = moved || s.mayRenameExcepted(keys)
	return func(k *keychange.Key) bool {
		return write && (k.Deleted || k.Source) || moved && (k.HasFullValue() || receivesValue(k))
	}
}

// mayRenameExcepted reports whether a record takes a value from a key whose writes are excepted,
// and gives one to a key whose writes are not.
func (s *job) mayRenameExcepted(keys []*keychange.Key) bool {
	source := func(k *keychange.Key) bool {
		return (k.Deleted || k.Source) && s.excludesKey(&keychange.Key{Name: k.Name})
	}
	target := func(k *keychange.Key) bool { return receivesValue(k) && !s.excludesKey(k) }
	return slices.ContainsFunc(keys, source) && slices.ContainsFunc(keys, target)
}

// effectCollector computes the net effects on the keys of one part.
type effectCollector struct {
	*job
	part    uint64
	keys    netEffects
	flushed [kv.Databases]excludedChange // the first flush
}

// collectNetEffects reads the suffix twice: for the id that each key ends with, then for the rows
// of these ids.
func (s *job) collectNetEffects(ctx context.Context, part uint64) (netEffects, error) {
	c := effectCollector{job: s, part: part, keys: netEffects{}}
	if err := s.eachRecordOf(ctx, part, c.addRecord); err != nil {
		return nil, err
	}
	maps.DeleteFunc(c.keys, func(_ keychange.Name, k *netEffect) bool { return k.lsn == 0 })
	return c.keys, s.collectRows(ctx, part, c.keys)
}

func (c *effectCollector) includesKey(name keychange.Name) bool {
	if c.partOf(name) != c.part {
		return false
	}
	connected := c.connections.of(name)
	if c.moved[name] || connected.isSmall() { // selected or not
		return c.phase != phaseOthers
	}
	if c.phase == phaseTargets {
		return c.targets.has(name) || connected != nil
	}
	return c.selectsKey(name) && c.sources.has(name) == (c.phase == phaseSources)
}

func (c *effectCollector) addRecord(lsn wal.LSN, changes keychange.Record) {
	for _, e := range changes.Databases {
		if e.Op == layout.OpClear {
			c.addFlush(lsn, e)
		}
	}
	for _, change := range changes.Keys {
		if !c.includesKey(change.Name) {
			continue
		}
		k := c.keys[change.Name]
		if k == nil {
			k = &netEffect{Name: change.Name}
			c.keys[k.Name] = k
			if flush := c.flushed[k.Database]; flush.lsn != 0 {
				k.recordExcluded(flush)
				k.noteSkipped(true)
			}
		}
		if c.excludesKey(change) {
			k.recordExcluded(excludedChange{lsn: lsn})
			k.exceptedExpiry = change.Entry.ExpireAt
			k.noteSkipped(change.Deleted)
			k.inOtherRange = k.inOtherRange || c.inOtherRange
			continue
		}
		if c.phase != phaseTargets && c.selectsKey(k.Name) {
			c.result.Effects++
		}
		if changes.Origin.Computed || c.unmarked {
			k.computed = lsn
		}
		k.lsn, k.expired = lsn, change.Expired
		k.addLoss(change, changes.Origin)
		k.basis = k.nextBasis
		k.assigned = k.assigned || change.Assigned
		k.expiredByMistake = change.Deleted && k.exceptedExpiry != 0 && change.OldExpireAt == k.exceptedExpiry
		if change.Meta || !k.meta {
			k.meta, k.entry = change.Meta, change.Entry
			k.entry.Value = bytes.Clone(k.entry.Value)
		}
	}
}

func (c *effectCollector) addFlush(lsn wal.LSN, e layout.Effect) {
	flush := excludedChange{lsn: lsn, unasked: !c.exceptsFlushes()}
	for _, k := range c.keys {
		if k.AffectedBy(e) {
			k.recordExcluded(flush)
			k.noteSkipped(true)
		}
	}
	for db := range c.flushed {
		if (keychange.Name{Database: db}).AffectedBy(e) {
			c.flushed[db] = cmp.Or(c.flushed[db], flush)
		}
	}
}

func (s *job) collectRows(ctx context.Context, part uint64, keys netEffects) error {
	byID := map[kv.ID][]*netEffect{} // several keys if the deletion in a RENAME is excepted
	for _, k := range keys {
		k.complete = k.meta && k.entry.Rows == 0
		if !k.complete && (k.entry.Type != kv.TypeStream || s.req.Resolve == admin.ResolveMerge) {
			k.rows = map[string]rowEffect{}
			byID[k.entry.Rows] = append(byID[k.entry.Rows], k)
		}
	}
	if len(byID) == 0 {
		return nil
	}
	err := s.eachRecordOf(ctx, part, func(lsn wal.LSN, changes keychange.Record) {
		for _, id := range changes.Shortened {
			for _, k := range byID[id] {
				k.shortened = k.shortened || lsn <= k.lsn
			}
		}
		for _, e := range changes.Rows {
			for _, k := range byID[e.ID] {
				// The count index is rebuilt, because either history may have converted the key.
				if lsn <= k.lsn && e.Name[0] != layout.NameOwner && e.Name[0] != layout.NameCounts {
					k.rows[string(e.Name)] = rowEffect{bytes.Clone(e.Value), e.Op == layout.OpDelete}
				}
			}
		}
	})
	for _, k := range keys {
		k.complete = k.complete || k.meta && k.rows != nil && k.hasAllRows()
	}
	return err
}

// hasAllRows reports whether the suffix writes every element, and the index row of every hash field
// that expires.
func (k *netEffect) hasAllRows() bool {
	missing, _ := layout.SplitElementCount(k.entry.Value)
	unindexed := 0
	for name, r := range k.rows {
		switch {
		case r.del:
		case name[0] == layout.NameExpiry:
			unindexed--
		case layout.IsElement([]byte(name)):
			missing--
			if e, _ := collection.DecodeElement([]byte(name), r.value); e.ExpireAt != 0 {
				unindexed++
			}
		}
	}
	return missing == 0 && unindexed == 0
}

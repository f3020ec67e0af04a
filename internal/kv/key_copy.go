package kv

import (
	"cmp"
	"errors"
	"fmt"

	"repld/internal/base/slots"
	"repld/internal/kv/copypage"
	"repld/internal/kv/layout"
	"repld/wal"
)

// PartRows is the most rows of a [KeyCopy] that one record has. [PartBytes] limits their size.
const PartRows = 1024

// ErrStagingLost means that a flush or a role change has discarded the rows of a [KeyCopy].
var ErrStagingLost = errors.New("the staged rows of the key are lost")

// KeySource reads single keys of a snapshot, for another state of the same or a later version.
type KeySource struct {
	source      any // see copySourceOf
	unconverted bool
}

// copySourceOf keeps Pebble's types out of the exported one, like [engineOf].
func copySourceOf(s KeySource) *copySource { return s.source.(*copySource) }

// KeySource returns a source that is valid until the snapshot is closed.
func (sn *Snapshot) KeySource() (KeySource, error) {
	source, err := newCopySource(sn, CopyFilter{Slots: new(slots.Set)})
	if err != nil {
		return KeySource{}, err
	}
	_, converting, err := sn.Setting(conversionSetting)
	return KeySource{source, converting || sn.s.FormatVersion() < layout.PositionVersion3}, err
}

// WalkKeys calls fn for the keys of a database that begin with prefix, in order, including expired
// ones. The arguments are valid only during the call.
func (s KeySource) WalkKeys(db int, prefix []byte, fn func(key []byte, e Entry) error) error {
	source := copySourceOf(s)
	first := layout.AppendKeyRow(nil, source.mapping[db], prefix)
	rows := rowRange{from: first, to: PrefixEnd(first)}
	return source.rows.walkRange(rows, func(row, value []byte) error {
		e, err := layout.DecodeMeta(value)
		if err != nil {
			return err
		}
		_, key := layout.SplitKeyRow(row)
		return fn(key, e)
	})
}

// KeyCopy is a key on its way to another state, with its TTLs and consumer groups. Rows that do not
// fit into one record are staged first, like the chunks of an [Upload]: their ID is marked as
// garbage, and readers of the log see no change of a key (R24).
type KeyCopy struct {
	stagedRows
	meta         copypage.Op
	part         copypage.Writer // the rows for the next record
	bytes        int64           // of the whole key
	groupBytes   int64           // the part of that in consumer groups
	large        bool            // it takes several records
	mayLackIndex bool            // its state had not converted all collections
	unstaged     int             // rows that were read, and are not in the log
}

// Read returns the copy of a key of [KeySource.WalkKeys], and keeps key and e. If the key is large,
// it calls stage for each part, which must write a record with [Txn.StageRows]. The caller ends the
// copy, also after an error.
func (s KeySource) Read(db int, key []byte, e Entry, stage func(*KeyCopy) error) (*KeyCopy, error) {
	c := &KeyCopy{meta: putOp(copypage.Place{Database: db, Key: key}, e, true), mayLackIndex: s.unconverted}
	c.bytes = int64(len(key) + len(e.Value))
	if e.Rows == 0 {
		return c, nil
	}
	c.large = e.HasRemovedRanges() // a record with such rows does not give the value
	endPart := func() error {
		defer c.part.Reset()
		c.large = true
		return stage(c)
	}
	source := copySourceOf(s)
	from := KeyCursor{Row: layout.AppendKeyRow(nil, source.mapping[db], key), ID: e.Rows}
	err := source.walkKeyRows(from, e.Type, func(op copypage.Op) error {
		if n := c.part.Count(); n == PartRows || (n > 0 && len(c.part.Bytes())+op.Size() > PartBytes) {
			if err := endPart(); err != nil {
				return err
			}
		}
		c.part.Add(op)
		c.bytes += int64(op.Size())
		if op.Place.InGroup {
			c.groupBytes += int64(op.Size())
		}
		c.unstaged++
		return nil
	})
	if err == nil && c.large {
		err = endPart()
	}
	return c, err
}

// IsLarge reports whether the rows of the key are staged.
func (c *KeyCopy) IsLarge() bool { return c.large }

// Bytes returns the size of what has been read of the key.
func (c *KeyCopy) Bytes() int64 { return c.bytes }

// UncountedBytes returns the part of Bytes that a size limit counts only once the key has it.
func (c *KeyCopy) UncountedBytes() int64 { return c.bytes - c.groupBytes }

// NextRecord returns what the key adds to its next record.
func (c *KeyCopy) NextRecord() (rows, bytes int) {
	return 1 + c.part.Count(), len(c.meta.Place.Key) + c.meta.Size() + len(c.part.Bytes())
}

// StageRows writes the current part of c. The record must make no other change.
func (t *Txn) StageRows(c *KeyCopy) (err error) {
	t.MarkConversion()
	id := c.id
	if id != 0 {
		err = t.checkStaged(c)
	} else if id, err = t.NewID(); err == nil {
		err = t.MarkGarbage(id)
	}
	t.OnAppend(func(wal.LSN) {
		if c.id == 0 {
			t.q.uploads = append(t.q.uploads, &c.stagedRows)
		}
		c.id = id
		c.q = t.q
		c.unstaged -= c.part.Count()
	})
	return cmp.Or(err, copypage.Each(c.part.Bytes(), t.keyApplier(id).apply))
}

// PutKeyCopy gives the key its value, and selects its database.
func (t *Txn) PutKeyCopy(c *KeyCopy) error {
	a, key := t.keyApplier(c.id), c.meta.Place.Key
	if !c.large {
		return cmp.Or(a.apply(c.meta), copypage.Each(c.part.Bytes(), a.apply))
	}
	if c.mayLackIndex {
		_ = t.ScheduleConversion(IDRange{c.id, c.id + 1}) // errors are sticky
	}
	if err := t.checkStaged(c); err != nil {
		return err
	}
	if c.unstaged != 0 {
		return t.fail(fmt.Errorf("%w: %d were not written", ErrStagingLost, c.unstaged))
	}
	t.SelectDB(c.meta.Place.Database)
	return cmp.Or(a.putWithID(c.meta, c.id, false), t.assignStaged(key, &c.stagedRows))
}

func (t *Txn) keyApplier(staged ID) *pageApplier {
	t.LiftRowLimit()
	t.q.speculative = true
	return &pageApplier{t: t, staged: staged}
}

func (t *Txn) checkStaged(c *KeyCopy) error {
	if c.q != t.q || c.ended.Load() || !t.HasGarbageMark(c.id) {
		return t.fail(cmp.Or(t.err, ErrStagingLost))
	}
	return nil
}

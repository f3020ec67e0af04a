package kv

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/RaduBerinde/btreemap"

	"repld/internal/base/spill"
	"repld/internal/kv/layout"
)

// BulkLoad builds a new state from keys in any order. It writes each row to a table of the last
// level, without a log, memtables or compactions. It is not safe for concurrent use, and only
// [BulkLoad.Close] may follow an error.
//
// An ordinary [Txn] evaluates each key on a scratch state that has no keys, so the rows are those
// that records would write. They are taken from the Txn, which is then discarded:
//
//	collection rows ──(IDs ascend)──────────────────────────────────────▶ tables
//	meta rows ──▶ sorter ──▶ the last of each key ──────────────────────▶ tables
//	                                 └─ expiry and garbage rows ─▶ sorter ─▶ tables
//
// Only a key that is too large for one record passes through the scratch state.
//
// The new state is incomplete until [BulkLoad.Finish] returns, and nothing in it says so. The
// caller must discard it after an error or a crash, and the scratch state in any case (R24).
type BulkLoad struct {
	ctx     context.Context
	scratch *Unlogged
	tables  *tableWriter
	metas   *spill.Sorter

	txn       *Txn // the open record of the current key, or nil
	inScratch bool // the scratch state has rows of the current key

	metaBytes int64 // that the sorter has
	counted   int64 // see [layout.ByteCount]
}

const (
	maxSortBytes = 64 << 20
	// bulkRecordMemory is the estimated memory at which a key continues in another record.
	bulkRecordMemory = 8 << 20
)

// NewBulkLoad begins a state in dir, which must not exist. It inherits the settings and functions
// of u's state, which becomes the scratch state. u may write more of those between two keys.
func (u *Unlogged) NewBulkLoad(ctx context.Context, dir string) (*BulkLoad, error) {
	err := u.Write(func(t *Txn) error {
		if t.totalKeys() > 0 {
			return errors.New("a bulk load needs a state without keys")
		}
		return t.RaiseFormat()
	})
	if err != nil {
		return nil, err
	}
	o := &u.q.s.o
	target, err := Open(Options{
		FS: o.FS, Dir: dir, StallLimit: o.StallLimit, CacheBytes: 1 << 20, MemTableBytes: 1 << 20,
	})
	if err != nil {
		return nil, err
	}
	b := &BulkLoad{ctx: ctx, scratch: u, tables: &tableWriter{s: target}}
	b.metas = b.newSorter()
	return b, nil
}

func (b *BulkLoad) newSorter() *spill.Sorter {
	o := &b.scratch.q.s.o
	return spill.NewSorter(b.ctx, o.FS, b.tables.s.o.Dir, int(min(maxSortBytes, o.Memory.Total()/6)))
}

// Write evaluates a part of the current key. fn sees the earlier parts, and no other key.
func (b *BulkLoad) Write(fn func(*Txn) error) error {
	if b.txn != nil && b.recordIsFull() {
		if err := b.EndRecord(); err != nil {
			return err
		}
	}
	if b.txn == nil {
		b.txn = b.scratch.q.Begin(b.scratch.now)
		b.txn.cleared = !b.inScratch // saves the reads, which would find nothing
	}
	return fn(b.txn)
}

func (b *BulkLoad) recordIsFull() bool {
	size := b.txn.payload.Len()
	return memoryPerRow*b.txn.changedRowCount()+memoryPerByte*size >= bulkRecordMemory ||
		size >= b.scratch.q.s.o.MaxRecordBytes/8
}

// EndRecord makes the next Write begin a new record, as an [Upload] requires. It must follow a
// Write.
func (b *BulkLoad) EndRecord() error {
	t := b.txn
	b.txn = nil
	b.inScratch = true
	t.cleared = false
	if err := b.scratch.commit(t); err != nil {
		return err
	}
	return b.scratch.Apply()
}

// EndKey adds the current key, which replaces an earlier one of its name. It must follow a Write.
func (b *BulkLoad) EndKey() error {
	take := b.takeFromRecord
	if b.inScratch {
		take = b.takeFromScratch
	}
	if err := take(); err != nil {
		return err
	}
	return b.DropKey()
}

// DropKey discards the current key, if there is one.
func (b *BulkLoad) DropKey() error {
	if b.txn != nil {
		b.txn.Abort()
		b.txn = nil
	}
	if !b.inScratch {
		return nil
	}
	b.inScratch = false
	return b.scratch.Write((*Txn).Clear)
}

var byteCountRow = layout.SettingRow(layout.ByteCountSetting)

func (b *BulkLoad) takeFromRecord() error {
	t := b.txn
	if err := t.CountBytes(); err != nil || t.err != nil {
		return cmp.Or(err, t.err)
	}
	b.counted += t.size.after.Bytes
	t.q.next = t.next
	for i := range t.changes {
		if c := &t.changes[i]; !c.deleted {
			if err := b.addRow(c.row, c.stored); err != nil {
				return err
			}
		}
	}
	if t.rows == nil || t.rows.Len() == 0 {
		return nil
	}
	return b.takeRows(t.rows)
}

func (b *BulkLoad) takeRows(rows rowTree) (err error) {
	take := func(row []byte, v rowValue) bool {
		if !v.deleted && !bytes.Equal(row, byteCountRow) {
			err = b.addRow(row, v.value)
		}
		return err == nil
	}
	btreeOf(rows).AscendFunc(btreemap.Min[[]byte](), btreemap.Max[[]byte](), take)
	return err
}

func (b *BulkLoad) takeFromScratch() error {
	if err := b.EndRecord(); err != nil {
		return err
	}
	b.counted += b.scratch.q.size.Bytes
	return b.walkScratch(b.addRow,
		layout.RowKey, layout.RowCollection, layout.RowGarbage, layout.RowOtherKey)
}

func (b *BulkLoad) walkScratch(fn func(row, value []byte) error, classes ...layout.RowClass) error {
	s := b.scratch.q.s
	if err := cmp.Or(b.scratch.Apply(), s.drainBuffer()); err != nil {
		return err
	}
	for _, class := range classes {
		err := fixedRows{engineOf(s).db}.Walk(class, func(row, value []byte) error {
			return cmp.Or(b.ctx.Err(), fn(row, value))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (b *BulkLoad) addRow(row, value []byte) error {
	switch class := layout.RowClass(row[0]); class {
	case layout.RowKey, layout.RowOtherKey:
		b.metaBytes += int64(len(row) + len(value))
		return b.metas.Add(row, value)
	case layout.RowCollection:
		return b.tables.add(row, value)
	default:
		return fmt.Errorf("bulk load: a key has written a row of the class %s", class)
	}
}

// Close frees the temporary files, and closes the new state.
func (b *BulkLoad) Close() error {
	if b.txn != nil {
		b.txn.Abort()
	}
	b.metas.Close()
	return b.tables.close()
}

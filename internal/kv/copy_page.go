package kv

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"repld/internal/kv/copypage"
	"repld/internal/kv/layout"
	"repld/wal"
)

// pageLimits bound the size of a page, and the work of building it.
type pageLimits struct {
	bytes, ops          int // of the page; its first operation may be larger
	logBytes            int // examined, without compression
	scanRows, scanBytes int // examined, including those of other slots
	bulkBytes           int // see CopyPage.BulkBytes; 0 is no limit
}

var defaultPageLimits = pageLimits{
	bytes: 4 << 20, ops: 16 << 10, logBytes: 8 << 20, scanRows: 64 << 10, scanBytes: 16 << 20,
}

// errPageFull ends a page that has reached one of its limits.
var errPageFull = errors.New("the page is full")

// CopyPage returns the page that follows a cursor, for [Txn.ApplyCopyPage]. log is the log of the
// snapshot's state. The page ends with the row with which its BulkBytes reach maxBulk, unless that
// is 0. The error wraps [ErrCopyRestart] if no page can ever follow that cursor.
//
// A copy consists of a scan of all keys, and of the rows that the log has changed since it began.
// The log says only which rows have changed. All values come from the snapshot, so a page may send
// a row early or again, but never an older value than before. A page takes these steps, each of
// them only once the one before is finished:
//
//  1. Continue the key that is being copied whole.
//  2. Follow the log up to the snapshot; see [logFollower].
//  3. Continue the scan. It comes last because the source keeps its log only for a limited time.
//
// The cursor is all that is kept between pages, and they may come from any node with the same log.
// Until a page is exact, the copy can hold parts of keys and of transactions.
func (sn *Snapshot) CopyPage(log *wal.Log, from CopyCursor, f CopyFilter, maxBulk int) (CopyPage, error) {
	limits := defaultPageLimits
	limits.bulkBytes = maxBulk
	return sn.copyPage(log, from, f, limits)
}

func (sn *Snapshot) copyPage(log *wal.Log, from CopyCursor, f CopyFilter, limits pageLimits) (CopyPage, error) {
	if from.Equal(CopyCursor{}) {
		from.Log = sn.pos
	} else if err := from.check(log, sn.pos); err != nil {
		return CopyPage{}, err
	}
	source, err := newCopySource(sn, f)
	if err != nil {
		return CopyPage{}, err
	}
	p := &pageBuilder{source: source, limits: limits, next: from}
	p.next.Seen, p.next.Scan = sn.pos, bytes.Clone(from.Scan)
	if err = p.fill(log); err != nil && !errors.Is(err, errPageFull) {
		return CopyPage{}, err
	}
	return CopyPage{Ops: p.ops.Bytes(), Next: p.next, Exact: err == nil, BulkBytes: p.bulkBytes}, nil
}

// check returns an error unless the copy can continue from c with a snapshot at end.
func (c CopyCursor) check(log *wal.Log, end wal.Position) error {
	if c.Skip < 0 || c.Log.LSN > c.Seen.LSN || c.Key != nil && (c.Key.ID == 0 || !isMetaRow(c.Key.Row)) {
		return fmt.Errorf("%w: its cursor is invalid", ErrCopyRestart)
	}
	for _, want := range [...]wal.Position{c.Log, c.Seen} {
		switch found, err := log.PositionAt(want.LSN); {
		case errors.Is(err, wal.ErrTrimmed):
			return fmt.Errorf("%w: the source's log no longer reaches back to %s; raise wal.retain there", ErrCopyRestart, want)
		case err != nil:
			return err
		case found != want:
			return fmt.Errorf("%w: the source has lost records that were copied, up to %s", ErrCopyRestart, c.Seen)
		}
	}
	if end.LSN < c.Seen.LSN {
		return fmt.Errorf("the state at %s is behind the copy at %s", end, c.Seen)
	}
	return nil
}

// pageBuilder fills one page. Its cursor moves past a row only once the page has that row.
type pageBuilder struct {
	source    *copySource
	limits    pageLimits
	ops       copypage.Writer
	next      CopyCursor
	bulkBytes int64
}

// fill returns nil if the page is exact.
func (p *pageBuilder) fill(log *wal.Log) error {
	if err := p.continueKey(); err != nil {
		return err
	}
	if err := p.followLog(log); err != nil {
		return err
	}
	return p.scan()
}

// add appends all of ops, or returns errPageFull and appends none. An empty page takes anything,
// so that the copy always advances.
func (p *pageBuilder) add(ops ...copypage.Op) error {
	size := len(p.ops.Bytes())
	for _, op := range ops {
		size += op.Size()
	}
	if n := p.ops.Count(); n > 0 && (n+len(ops) > p.limits.ops || size > p.limits.bytes) {
		return errPageFull
	}
	for _, op := range ops {
		p.ops.Add(op)
	}
	return nil
}

// beginKey starts the whole copy of a key, which [pageBuilder.addKeyRows] continues.
func (p *pageBuilder) beginKey(row []byte, e Entry, byScan bool) error {
	place, _ := p.source.placeOf(row)
	if err := p.add(putOp(place, e, true)); err != nil || e.Rows == 0 {
		return err
	}
	p.next.Key = &KeyCursor{Row: bytes.Clone(row), ID: e.Rows, ByScan: byScan}
	return nil
}

// continueKey continues a whole copy that an earlier page has begun. If the key has lost its rows
// since, the log has the change.
func (p *pageBuilder) continueKey() error {
	key := p.next.Key
	if key == nil {
		return nil
	}
	e, _, err := p.source.entry(key.Row)
	if _, selected := p.source.placeOf(key.Row); err != nil || !selected || e.Rows != key.ID {
		p.next.Key = nil
		return err
	}
	return p.addKeyRows(e.Type)
}

// addKeyRows adds the remaining rows of the key that is being copied whole, if there is one.
func (p *pageBuilder) addKeyRows(typ Type) error {
	if p.next.Key == nil {
		return nil
	}
	key, add := *p.next.Key, p.add
	if p.next.Key = nil; key.ByScan {
		add = p.addBulk
	}
	return p.source.walkKeyRows(key, typ, func(op copypage.Op) error {
		err := add(op)
		if err != nil {
			rest := key
			rest.InGroup, rest.Group, rest.Next = op.Place.InGroup, bytes.Clone(op.Place.Group), bytes.Clone(op.Name)
			p.next.Key = &rest
		}
		return err
	})
}

// addBulk is like add, for rows that count as bulk bytes.
func (p *pageBuilder) addBulk(ops ...copypage.Op) error {
	if p.bulkIsFull() {
		return errPageFull
	}
	size := len(p.ops.Bytes())
	err := p.add(ops...)
	p.bulkBytes += int64(len(p.ops.Bytes()) - size)
	return err
}

func (p *pageBuilder) bulkIsFull() bool {
	return p.limits.bulkBytes > 0 && p.bulkBytes >= int64(p.limits.bulkBytes)
}

// scanned reports whether the scan has passed a row. If not, it will read the row's later value.
func (p *pageBuilder) scanned(row []byte) bool {
	return p.next.Scanned || bytes.Compare(row, p.next.Scan) < 0
}

// scan continues the initial scan.
func (p *pageBuilder) scan() error {
	if p.next.Scanned {
		return nil
	}
	var rows, size int
	for _, r := range p.scanRanges() {
		if p.scanned(r.from) {
			r.from = bytes.Clone(p.next.Scan)
		}
		err := p.source.rows.walkRange(r, func(row, value []byte) error {
			if rows >= p.limits.scanRows || size >= p.limits.scanBytes || p.bulkIsFull() {
				return errPageFull
			}
			rows, size = rows+1, size+len(row)+len(value)
			return p.scanRow(row, value)
		})
		if err != nil {
			return err
		}
	}
	p.next.Scan, p.next.Scanned = nil, true
	return nil
}

// scanRanges returns the ranges that the scan passes, in order.
func (p *pageBuilder) scanRanges() []rowRange {
	ranges := append(clientResultRanges(), classRange(layout.RowScript))
	for _, keyspace := range p.source.keyspaces {
		ranges = append(ranges, keyspaceRange(keyspace))
	}
	slices.SortFunc(ranges, func(a, b rowRange) int { return bytes.Compare(a.from, b.from) })
	return ranges
}

// scanRow copies a row if it is selected. The scan moves past a key once its copy has begun.
func (p *pageBuilder) scanRow(row, value []byte) (err error) {
	var e Entry
	if !isMetaRow(row) {
		if op, copied := p.source.keylessOp(row, value, true); copied {
			err = p.add(op)
		}
	} else if _, selected := p.source.placeOf(row); selected {
		if e, err = layout.DecodeMeta(value); err == nil {
			err = p.beginKey(row, e, true)
		}
	}
	if err != nil {
		return err
	}
	p.next.Scan = append(append(p.next.Scan[:0], row...), 0)
	p.bulkBytes += int64(len(row) + len(value))
	return p.addKeyRows(e.Type)
}

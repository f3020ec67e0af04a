package kv

import (
	"slices"

	"github.com/RaduBerinde/btreemap"

	"repld/wal"
)

// inflightRecord is a record that is in the log but not yet applied.
type inflightRecord struct {
	lsn  wal.LSN
	buf  []byte   // the last block of its payload, which the overlay points into
	keys int      // number of its entries in overlay.touched
	rows [][]byte // collection rows that it changes, unless adopted is set

	// after is the LSN of the record before it. Unlike lsn, it is known during the evaluation.
	after   wal.LSN
	adopted bool // see adoptRows
}

// overlay holds the effects of records that are in the log but may not be applied yet. A key that
// is not in the overlay has its applied value, unless cleared is set, in which case the key does
// not exist.
type overlay struct {
	keys        pendingIndex
	rows        rowTree          // collection rows
	inflight    []inflightRecord // in LSN order, starting at head
	head        int
	touched     []*pendingEntry // keys changed by each record, starting at touchedHead
	touchedHead int
	cleared     wal.LSN // the newest Clear in flight, 0 = none
	last        wal.LSN
	results     resultOverlay

	freeBufs    [][]byte        // payload buffers for reuse
	freeBytes   int             // total capacity of freeBufs
	freeEntries []*pendingEntry // entries for reuse
}

const (
	maxFreeBytes   = 2 << 20 // limit for overlay.freeBytes
	maxFreeEntries = 4096
	initialPayload = 256
	minAdoptedRows = 4096
)

func newOverlay() overlay {
	results := resultOverlay{byID: map[string]*pendingResult{}}
	return overlay{keys: newPendingIndex(), rows: newRowTree(), results: results}
}

func (o *overlay) takeBuffer() []byte {
	if n := len(o.freeBufs); n > 0 {
		b := o.freeBufs[n-1]
		o.freeBufs = o.freeBufs[:n-1]
		o.freeBytes -= cap(b)
		return b
	}
	return make([]byte, 0, initialPayload)
}

func (o *overlay) recycleBuffer(buf []byte) {
	if o.freeBytes+cap(buf) <= maxFreeBytes {
		o.freeBufs = append(o.freeBufs, buf)
		o.freeBytes += cap(buf)
	}
}

// add adds a record's changes to the overlay. LSNs must increase; otherwise reads would return
// stale values.
func (o *overlay) add(lsn wal.LSN, buf []byte, cleared bool, changes []change, rows rowTree) {
	if lsn <= o.last {
		panic("kv: record committed to the overlay out of LSN order")
	}
	f := inflightRecord{lsn: lsn, after: o.last, buf: buf, keys: len(changes)}
	o.last = lsn
	if cleared {
		o.clearKeys()
		o.cleared = lsn
	}
	for i := range changes {
		c := &changes[i]
		p := o.keys.get(c.row, c.hash)
		if p == nil {
			p = o.newEntry()
			p.hash = c.hash
			o.keys.add(p)
		}
		p.lsn, p.change = lsn, *c
		o.touched = append(o.touched, p)
	}
	if rows != nil && rows.Len() > minAdoptedRows+2*o.rows.Len() {
		o.adoptRows(rows)
		f.adopted = true
	} else if rows != nil && rows.Len() > 0 {
		f.rows = make([][]byte, 0, rows.Len())
		btreeOf(rows).AscendFunc(btreemap.Min[[]byte](), btreemap.Max[[]byte](), func(row []byte, v rowValue) bool {
			o.rows.ReplaceOrInsert(row, v)
			f.rows = append(f.rows, row)
			return true
		})
	}
	o.inflight = append(o.inflight, f)
}

// adoptRows makes the tree of a large record that of the overlay, instead of copying its rows.
func (o *overlay) adoptRows(rows rowTree) {
	for row, v := range btreeOf(o.rows).Ascend(btreemap.Min[[]byte](), btreemap.Max[[]byte]()) {
		if !rows.Has(row) {
			rows.ReplaceOrInsert(row, v)
		}
	}
	o.rows = rows
}

// keepRowsAfter removes all rows but those of the records after lsn.
func (o *overlay) keepRowsAfter(lsn wal.LSN) {
	kept := newRowTree()
	for row, v := range btreeOf(o.rows).Ascend(btreemap.Min[[]byte](), btreemap.Max[[]byte]()) {
		if v.after >= lsn {
			kept.ReplaceOrInsert(row, v)
		}
	}
	o.rows = kept
}

func (o *overlay) newEntry() *pendingEntry {
	if n := len(o.freeEntries); n > 0 {
		p := o.freeEntries[n-1]
		o.freeEntries = o.freeEntries[:n-1]
		return p
	}
	return new(pendingEntry)
}

// clearKeys removes all keys. Their entries are not recycled, because in-flight records still refer
// to them.
func (o *overlay) clearKeys() {
	for p := range o.keys.all {
		p.lsn = 0
	}
	o.keys = newPendingIndex()
	clearUserRows(o.rows)
}

// dropUpTo removes the records up to and including lsn, which must have been applied.
func (o *overlay) dropUpTo(lsn wal.LSN) {
	if lsn >= o.last && o.rows.Len() > 0 {
		o.rows.Clear(true) // cheaper than deleting each row
	}
	for o.head < len(o.inflight) && o.inflight[o.head].lsn <= lsn {
		f := &o.inflight[o.head]
		for _, p := range o.touched[o.touchedHead:][:f.keys] {
			if p.lsn != f.lsn {
				continue // superseded by a later record or a Clear
			}
			o.keys.remove(p)
			if len(o.freeEntries) < maxFreeEntries {
				*p = pendingEntry{}
				o.freeEntries = append(o.freeEntries, p)
			}
		}
		if f.adopted {
			o.keepRowsAfter(f.lsn)
		}
		for _, row := range f.rows {
			if _, v, ok := o.rows.Get(row); ok && v.after == f.after {
				o.rows.Delete(row)
			}
		}
		o.recycleBuffer(f.buf)
		o.touchedHead += f.keys
		*f = inflightRecord{}
		o.head++
	}
	if o.cleared <= lsn {
		o.cleared = 0
	}
	o.results.dropUpTo(lsn)
	o.compact()
}

// compact moves the remaining records to the front of the slice once half of it has been dropped.
func (o *overlay) compact() {
	if o.head == 0 || o.head*2 < len(o.inflight) {
		return
	}
	o.inflight, o.head = slices.Delete(o.inflight, 0, o.head), 0
	o.touched, o.touchedHead = slices.Delete(o.touched, 0, o.touchedHead), 0
	if len(o.touched) == 0 && cap(o.touched) > maxIdleChains {
		o.touched = nil
	}
}

package kv

import (
	"slices"

	"github.com/RaduBerinde/btreemap"

	"repld/wal"
)

// inflightRecord is a record that is in the log but not yet applied.
type flight struct {
	lsn  wal.LSN
	buf  []byte   // its payload, which the entries of the overlay point into
	keys int      // number of its entries in overlay.touched
	rows [][]byte // collection rows that it changes
}

// overlay holds the effects of records that are in the log but may not be applied yet. A key that
// is not in the overlay has its applied value, unless cleared is set, in which case the key does
// not exist.
type overlay struct {
	keys    pendings
	rows    *rowTree // collection rows
	flights []flight // in LSN order, starting at head
	head    int
	touched []*pending // keys changed by each record, starting at touchedHead
	spent   int
	cleared wal.LSN // the newest Clear in flight, 0 = none
	last    wal.LSN
	once    onceOverlay

	bufs  [][]byte   // payload buffers for reuse
	spare int        // total capacity of freeBufs
	pends []*pending // entries for reuse
}

const (
	keepBufBytes   = 2 << 20 // limit for overlay.freeBytes
	keepPends      = 4096
	initialPayload = 256
)

func newOverlay() overlay {
	return overlay{keys: newPendings(), rows: newRowTree(), once: onceOverlay{by: make(map[string]pendingOnce)}}
}

func (o *overlay) buffer() []byte {
	if n := len(o.bufs); n > 0 {
		b := o.bufs[n-1]
		o.bufs = o.bufs[:n-1]
		o.spare -= cap(b)
		return b
	}
	return make([]byte, 0, initialPayload)
}

func (o *overlay) recycle(buf []byte) {
	if o.spare+cap(buf) <= keepBufBytes {
		o.bufs = append(o.bufs, buf)
		o.spare += cap(buf)
	}
}

// add adds a record's changes to the overlay. LSNs must increase; otherwise reads would return
// stale values.
func (o *overlay) add(lsn wal.LSN, buf []byte, cleared bool, changes []change, rows *rowTree) {
	if lsn <= o.last {
		panic("kv: record committed to the overlay out of LSN order")
	}
	o.last = lsn
	if cleared {
		o.void()
		o.cleared = lsn
	}
	f := flight{lsn: lsn, buf: buf, keys: len(changes)}
	for i := range changes {
		c := &changes[i]
		p := o.keys.get(c.row, c.hash)
		if p == nil {
			p = o.pend()
			p.hash = c.hash
			o.keys.add(p)
		}
		p.lsn, p.change = lsn, *c
		o.touched = append(o.touched, p)
	}
	if rows != nil && rows.Len() > 0 {
		rows.AscendFunc(btreemap.Min[[]byte](), btreemap.Max[[]byte](), func(row []byte, v rowValue) bool {
			v.lsn = lsn
			o.rows.ReplaceOrInsert(row, v)
			f.rows = append(f.rows, row)
			return true
		})
	}
	o.flights = append(o.flights, f)
}

func (o *overlay) pend() *pending {
	if n := len(o.pends); n > 0 {
		p := o.pends[n-1]
		o.pends = o.pends[:n-1]
		return p
	}
	return new(pending)
}

// clearKeys removes all keys. Their entries are not recycled, because in-flight records still refer
// to them.
func (o *overlay) void() {
	for p := range o.keys.all {
		p.lsn = 0
	}
	o.keys = newPendings()
	clearUsers(o.rows)
}

// drop removes the records up to and including lsn, which must have been applied.
func (o *overlay) drop(lsn wal.LSN) {
	for o.head < len(o.flights) && o.flights[o.head].lsn <= lsn {
		f := &o.flights[o.head]
		for _, p := range o.touched[o.spent:][:f.keys] {
			if p.lsn != f.lsn {
				continue // superseded by a later record or a Clear
			}
			o.keys.remove(p)
			if len(o.pends) < keepPends {
				*p = pending{}
				o.pends = append(o.pends, p)
			}
		}
		for _, row := range f.rows {
			if _, v, ok := o.rows.Get(row); ok && v.lsn == f.lsn {
				o.rows.Delete(row)
			}
		}
		o.recycle(f.buf)
		o.spent += f.keys
		*f = flight{}
		o.head++
	}
	if o.cleared <= lsn {
		o.cleared = 0
	}
	o.once.drop(lsn)
	o.compact()
}

// compact moves the remaining records to the front of the slice once half of it has been dropped.
func (o *overlay) compact() {
	if o.head == 0 || o.head*2 < len(o.flights) {
		return
	}
	o.flights, o.head = slices.Delete(o.flights, 0, o.head), 0
	o.touched, o.spent = slices.Delete(o.touched, 0, o.spent), 0
	if len(o.touched) == 0 && cap(o.touched) > keepChains {
		o.touched = nil
	}
}

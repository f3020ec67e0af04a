package kv

import (
	"slices"

	"github.com/RaduBerinde/btreemap"

	"repld/wal"
)

// flight is one record in flight.
type flight struct {
	lsn  wal.LSN
	buf  []byte   // its payload, which the entries of the overlay point into
	keys int      // how many of overlay.touched are its
	rows [][]byte // of collections
}

// overlay is the effects of the records that are in the log but perhaps not yet in Pebble. Keys that it does not hold are
// as in Pebble, unless cleared is set: then they are gone.
type overlay struct {
	keys    pendings
	rows    *rowTree // of collections
	flights []flight // in LSN order, from head
	head    int
	touched []*pending // by each of the flights in turn, from spent
	spent   int
	cleared wal.LSN // the newest Clear in flight, 0 = none
	last    wal.LSN
	once    onceOverlay

	bufs  [][]byte   // payload buffers to use again
	spare int        // bytes of them
	pends []*pending // entries to use again
}

const (
	keepBufBytes   = 2 << 20 // of all together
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

// add makes a record's changes the newest of their keys. LSNs must rise: anything else would make reads go back in time.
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

// void forgets every key. The entries are not used again: flights still point to them.
func (o *overlay) void() {
	for p := range o.keys.all {
		p.lsn = 0
	}
	o.keys = newPendings()
	clearUsers(o.rows)
}

// drop forgets what is in Pebble: every record up to lsn.
func (o *overlay) drop(lsn wal.LSN) {
	for o.head < len(o.flights) && o.flights[o.head].lsn <= lsn {
		f := &o.flights[o.head]
		for _, p := range o.touched[o.spent:][:f.keys] {
			if p.lsn != f.lsn {
				continue // a later record, or a Clear, has taken the key over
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

// compact moves the flights to the front when more than half of the slice is spent.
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

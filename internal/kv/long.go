package kv

import (
	"encoding/binary"
	"fmt"
	"slices"
	"sync/atomic"
	"unsafe"

	"github.com/cockroachdb/pebble/v2"

	"repld/internal/kv/layout"
	"repld/wal"
)

// A long string can stand in rows of its own, in chunks, as the elements of a collection do. They come into the state by records of their own, an Upload, before the command that stores the
// string: so no record is long, and what others write passes in between. That command then writes the meta row only.

const (
	// LongString is from how many bytes an Upload is worth it.
	LongString = 1 << 20
	// PartBytes is how much of an Upload goes into one record at most.
	PartBytes = 15 * chunkBytes // so that the record fits into a stage

	chunkBits  = 16
	chunkBytes = 1 << chunkBits
)

// Upload is a string on its way into the state: its chunks stand under an id that no key has yet. The zero value has nothing.
type Upload struct {
	key   []byte // that is to hold it: for who reads the log
	value []byte
	id    ID
	at    int        // bytes that are in the state
	q     *Sequencer // of the id; nil once its rows are gone
	over  atomic.Bool
}

// NewUpload begins to bring into the state what key is to hold. Both must stay as they are until the end.
func NewUpload(key, value []byte) *Upload { return &Upload{key: key, value: value} }

// Value is what is brought.
func (u *Upload) Value() []byte { return u.value }

// Left is how many bytes are not in the state yet.
func (u *Upload) Left() int { return len(u.value) - u.at }

// End says that no key will take the string any more. The active then removes what there is of it.
func (u *Upload) End() { u.over.Store(true) }

// Upload writes the next part of u, one in each record.
//
// A flush, a role change or an aborted record may have lost earlier parts, and the id may belong to
// another key by now (R24). Then nothing more is uploaded, and Set stores the string in one piece.
func (t *Txn) Upload(u *Upload) error {
	if u.id != 0 && u.q != t.q {
		u.at, u.q = len(u.value), nil
		return nil
	}
	u.q = nil // until this part is in the log
	t.Then(func(wal.LSN) { u.q = t.q })
	if u.id == 0 {
		id, err := t.NewID()
		if err != nil {
			return err
		}
		u.id = id
		t.q.uploads = append(t.q.uploads, u)
		if err := t.Discard(id); err != nil {
			return err
		}
	}
	t.owners = append(t.owners, owner{id: u.id, row: slices.Clone(t.of(u.key)), ahead: true})
	part := u.value[u.at:min(len(u.value), u.at+PartBytes)]
	for len(part) > 0 {
		n := min(len(part), chunkBytes)
		if err := t.SetRow(u.key, u.id, chunkName(u.at>>chunkBits), part[:n]); err != nil {
			return err
		}
		u.at += n
		part = part[n:]
	}
	return nil
}

// Uploaded has the next Set of u's very bytes take the rows that are there. It holds for this record.
func (t *Txn) Uploaded(u *Upload) { t.uploads = append(t.uploads, u) }

// uploaded returns the upload that value is of, nil if there is none, or if its rows are gone.
func (t *Txn) uploaded(value []byte) *Upload {
	for _, u := range t.uploads {
		if len(value) == len(u.value) && unsafe.SliceData(value) == unsafe.SliceData(u.value) && u.Left() == 0 && u.q == t.q && !t.cleared {
			return u
		}
	}
	return nil
}

// setUploaded makes key hold what u brought.
func (t *Txn) setUploaded(key []byte, u *Upload, expireAt int64) error {
	u.q = nil // nobody else may take them; if this record is given up they are swept
	u.End()
	if err := t.put(t.of(key), TypeLong, longBody(u.id, len(u.value)), expireAt); err != nil {
		return err
	}
	if err := t.SetRow(key, u.id, []byte{layout.NameOwner}, key); err != nil {
		return err
	}
	t.row = layout.AppendGarbage(t.row[:0], u.id)
	return t.deleteRaw(t.row)
}

// uploading reports whether somebody still brings the rows of id, and forgets the uploads that are over.
func (q *Sequencer) uploading(id ID) bool {
	q.uploads = slices.DeleteFunc(q.uploads, func(u *Upload) bool { return u.over.Load() })
	return slices.ContainsFunc(q.uploads, func(u *Upload) bool { return u.id == id })
}

// loseUploads is called when everything was removed.
func (q *Sequencer) loseUploads() {
	for _, u := range q.uploads {
		u.q = nil
	}
	q.uploads = nil
}

func chunkName(i int) []byte {
	return binary.BigEndian.AppendUint32([]byte{layout.NameChunk}, uint32(i))
}

// longBody is the meta row of a long string: what stands in that of a collection with rows, the number of chunks, and the length of the last one.
func longBody(id ID, length int) []byte {
	chunks := (length + chunkBytes - 1) / chunkBytes
	b := binary.AppendUvarint(id.Append([]byte{layout.FlagRows}), uint64(chunks))
	return binary.AppendUvarint(b, uint64(length-(chunks-1)*chunkBytes))
}

// LongLen is the length of a long string, by its meta row.
func LongLen(body []byte) (int, error) {
	_, rest, ok := layout.SplitID(body[1:])
	chunks, n := binary.Uvarint(rest)
	last, m := binary.Uvarint(rest[max(n, 0):])
	if !ok || n <= 0 || m != len(rest)-n || chunks == 0 || chunks > MaxValueBytes/chunkBytes || last == 0 || last > chunkBytes {
		return 0, fmt.Errorf("meta row of a large string: %w: % x", ErrCorrupt, body)
	}
	return int((chunks-1)*chunkBytes + last), nil
}

// scanRows is that of Rows.
type scanRows func(id ID, from, to []byte, reverse bool) *RowIterator

// whole puts the string together, in buf if it fits, that the meta row e stands for. ok is false when chunks are missing.
func (scan scanRows) whole(e Entry, buf []byte) (_ Entry, ok bool, err error) {
	n, err := LongLen(e.Value)
	if err != nil {
		return e, false, err
	}
	if cap(buf) < n {
		buf = make([]byte, 0, n)
	}
	buf = buf[:0]
	it := scan(e.Rows, []byte{layout.NameChunk}, []byte{layout.NameChunk + 1}, false)
	for it.Next() && len(buf)+len(it.Value()) <= n {
		buf = append(buf, it.Value()...)
	}
	err = it.Close()
	return Entry{Type: TypeString, Value: buf[:len(buf):len(buf)], ExpireAt: e.ExpireAt}, len(buf) == n, err
}

var errChunks = fmt.Errorf("%w: chunks of a large string are missing; set the key again or delete it", ErrInconsistent)

// long puts together what Get answers.
func (t *Txn) long(e Entry) (Entry, bool, error) {
	e, ok, err := scanRows(t.ScanRows).whole(e, nil)
	if err == nil && !ok {
		err = errChunks
	}
	if err != nil {
		return e, false, t.fail(err)
	}
	return e, true, nil
}

// long puts together what Get answers. If the key was written meanwhile its old chunks may be gone: then it has new ones.
func (v *ReadView) long(key []byte, e Entry) (Entry, bool, error) {
	for {
		was := e.Rows
		got, whole, err := scanRows(v.ScanRows).whole(e, nil)
		if err != nil || whole {
			return got, err == nil, err
		}
		var ok bool
		if e, ok, err = v.Look(key); err != nil || !ok || e.Type != TypeLong {
			return e, ok, err
		}
		if e.Rows == was {
			return e, false, errChunks
		}
	}
}

// longs makes strings of the long ones that an iterator comes to.
type longs struct {
	keysOnly bool
	scan     scanRows // nil: they are left as they are
}

func (l *longs) resolve(e *Entry) (err error) {
	if e.Type != TypeLong || l.scan == nil {
		return nil
	}
	if l.keysOnly {
		e.Type, e.Value = TypeString, nil
		return nil
	}
	ok := false
	if *e, ok, err = l.scan.whole(*e, nil); err == nil && !ok {
		err = errChunks
	}
	return err
}

// scan is that of Rows, of the state that the iterator walks.
func (b *baseIter) scan(id ID, from, to []byte, reverse bool) *RowIterator {
	rows, head := rangeOf(id, from, to, reverse)
	it, err := b.it.Clone(pebble.CloneOptions{IterOptions: &pebble.IterOptions{LowerBound: rows.from, UpperBound: rows.to}})
	if err != nil {
		return &RowIterator{err: readError("walk rows", err)}
	}
	return &RowIterator{reverse: reverse, head: head, sources: []rowSource{&pebbleSource{it: it, reverse: reverse}}, on: make([]bool, 1), over: make([]bool, 1)}
}

// Look implements View.
func (t *Txn) Look(key []byte) (Entry, bool, error) {
	e, present, err := t.read(t.of(key))
	if err != nil || !present || e.Expired(t.nowMs) {
		return Entry{}, false, err
	}
	if e.Fields != 0 { // a field can be renewed without a write of the meta row
		t.mayRenew(key, &e)
	}
	return e, true, nil
}

// CheckLastChunk returns ErrInconsistent if a long string that Look has found lacks its end.
func CheckLastChunk(v View, e Entry) error {
	chunks, _ := layout.SplitCount(e.Value)
	_, ok, err := v.Row(e.Rows, chunkName(int(chunks)-1))
	if err == nil && !ok {
		return errChunks
	}
	return err
}

// Chunks walks the value of a long string that Look has found, a piece at a time.
func Chunks(v View, e Entry) Iterator {
	return &chunks{v.ScanRows(e.Rows, []byte{layout.NameChunk}, []byte{layout.NameChunk + 1}, false)}
}

// chunks are an Iterator over the rows of one key.
type chunks struct{ *RowIterator }

// Key implements Iterator.
func (c *chunks) Key() []byte { return c.Name() }

// Entry implements Iterator.
func (c *chunks) Entry() Entry { return Entry{Type: TypeString, Value: c.Value()} }

// Err implements Iterator.
func (c *chunks) Err() error { return c.err }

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

// A large string can be stored in chunks, one per row, like the elements of a collection. An Upload
// writes the chunks in separate records before the command that stores the string. This keeps
// records small and lets other writes interleave. The command itself then writes only the meta row.

const (
	// LargeStringBytes is the minimum size of a string that should use an Upload.
	LargeStringBytes = 1 << 20
	// PartBytes is the maximum number of bytes that an Upload writes in one record.
	PartBytes = 15 * chunkBytes // so that the record fits into the write buffer

	chunkBits  = 16
	chunkBytes = 1 << chunkBits
)

// Upload is a large string that is being written. Its chunks are stored under an ID that no key
// owns yet. The zero value is empty.
type Upload struct {
	key     []byte // destination key, recorded for readers of the log
	value   []byte
	id      ID
	written int        // bytes written so far
	q       *Sequencer // the Sequencer that allocated id; nil once the rows are gone
	ended   atomic.Bool
}

// NewUpload starts an upload of value for key. Neither may be modified until the upload ends.
func NewUpload(key, value []byte) *Upload { return &Upload{key: key, value: value} }

// Value returns the string that is being uploaded.
func (u *Upload) Value() []byte { return u.value }

// Remaining returns the number of bytes that have not been written yet.
func (u *Upload) Remaining() int { return len(u.value) - u.written }

// End ends the upload. The active later removes the chunks unless a key has taken them.
func (u *Upload) End() { u.ended.Store(true) }

// UploadNextPart writes the next part of u. Call it once per record.
//
// A flush, a role change or an aborted record may have lost earlier parts, and the id may belong to
// another key by now (R24). Then nothing more is uploaded, and Set stores the string in one piece.
func (t *Txn) UploadNextPart(u *Upload) error {
	if u.id != 0 && u.q != t.q {
		u.written, u.q = len(u.value), nil
		return nil
	}
	u.q = nil // until this part is in the log
	t.OnAppend(func(wal.LSN) { u.q = t.q })
	if u.id == 0 {
		id, err := t.NewID()
		if err != nil {
			return err
		}
		u.id = id
		t.q.uploads = append(t.q.uploads, u)
		if err := t.MarkGarbage(id); err != nil {
			return err
		}
	}
	t.owners = append(t.owners, collectionOwner{id: u.id, row: slices.Clone(t.metaRow(u.key)), uploading: true})
	part := u.value[u.written:min(len(u.value), u.written+PartBytes)]
	for len(part) > 0 {
		n := min(len(part), chunkBytes)
		if err := t.SetRow(u.key, u.id, chunkName(u.written>>chunkBits), part[:n]); err != nil {
			return err
		}
		u.written += n
		part = part[n:]
	}
	return nil
}

// AttachUpload makes the next Set in this record use the uploaded chunks, provided that it is
// passed the same slice as u.
func (t *Txn) AttachUpload(u *Upload) { t.uploads = append(t.uploads, u) }

// findUpload returns the completed upload of value, or nil if there is none or its rows are gone.
func (t *Txn) findUpload(value []byte) *Upload {
	for _, u := range t.uploads {
		if len(value) == len(u.value) && unsafe.SliceData(value) == unsafe.SliceData(u.value) && u.Remaining() == 0 && u.q == t.q && !t.cleared {
			return u
		}
	}
	return nil
}

// setUploaded assigns the chunks of u to key.
func (t *Txn) setUploaded(key []byte, u *Upload, expireAt int64) error {
	u.q = nil // prevents reuse; if this record is aborted, the chunks are swept
	u.End()
	if err := t.putMetaRow(t.metaRow(key), TypeLargeString, largeStringMeta(u.id, len(u.value)), expireAt); err != nil {
		return err
	}
	if err := t.SetRow(key, u.id, []byte{layout.NameOwner}, key); err != nil {
		return err
	}
	t.row = layout.AppendGarbageKey(t.row[:0], u.id)
	return t.deleteRaw(t.row)
}

// uploading reports whether an upload to id is in progress. It also drops ended uploads from the
// list.
func (q *Sequencer) uploading(id ID) bool {
	q.uploads = slices.DeleteFunc(q.uploads, func(u *Upload) bool { return u.ended.Load() })
	return slices.ContainsFunc(q.uploads, func(u *Upload) bool { return u.id == id })
}

// invalidateUploads marks all uploads as lost after a Clear has deleted their chunks.
func (q *Sequencer) invalidateUploads() {
	for _, u := range q.uploads {
		u.q = nil
	}
	q.uploads = nil
}

func chunkName(i int) []byte {
	return binary.BigEndian.AppendUint32([]byte{layout.NameChunk}, uint32(i))
}

// largeStringMeta encodes the meta row of a large string: flags and ID as for a collection, the
// number of chunks, and the length of the last chunk.
func largeStringMeta(id ID, length int) []byte {
	chunks := (length + chunkBytes - 1) / chunkBytes
	b := binary.AppendUvarint(id.Append([]byte{layout.FlagRows}), uint64(chunks))
	return binary.AppendUvarint(b, uint64(length-(chunks-1)*chunkBytes))
}

// LargeStringLen returns the length of a large string, given its meta row.
func LargeStringLen(body []byte) (int, error) {
	_, rest, ok := layout.SplitID(body[1:])
	chunks, n := binary.Uvarint(rest)
	last, m := binary.Uvarint(rest[max(n, 0):])
	if !ok || n <= 0 || m != len(rest)-n || chunks == 0 || chunks > MaxValueBytes/chunkBytes || last == 0 || last > chunkBytes {
		return 0, fmt.Errorf("meta row of a large string: %w: % x", ErrCorrupt, body)
	}
	return int((chunks-1)*chunkBytes + last), nil
}

// scanRows is the signature of Rows.ScanRows.
type scanRows func(id ID, from, to []byte, reverse bool) *RowIterator

// joinChunks concatenates the chunks of the large string e, reusing buf if it is big enough. ok is
// false if chunks are missing.
func (scan scanRows) joinChunks(e Entry, buf []byte) (_ Entry, ok bool, err error) {
	n, err := LargeStringLen(e.Value)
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

var errMissingChunks = fmt.Errorf("%w: chunks of a large string are missing; set the key again or delete it", ErrInconsistent)

// readLargeString assembles a large string for Get.
func (t *Txn) readLargeString(e Entry) (Entry, bool, error) {
	e, ok, err := scanRows(t.ScanRows).joinChunks(e, nil)
	if err == nil && !ok {
		err = errMissingChunks
	}
	if err != nil {
		return e, false, t.fail(err)
	}
	return e, true, nil
}

// readLargeString assembles a large string for Get. A concurrent write to the key may remove the
// old chunks; the read is then retried with the new value.
func (v *ReadView) readLargeString(key []byte, e Entry) (Entry, bool, error) {
	for {
		was := e.Rows
		got, whole, err := scanRows(v.ScanRows).joinChunks(e, nil)
		if err != nil || whole {
			return got, err == nil, err
		}
		var ok bool
		if e, ok, err = v.Lookup(key); err != nil || !ok || e.Type != TypeLargeString {
			return e, ok, err
		}
		if e.Rows == was {
			return e, false, errMissingChunks
		}
	}
}

// largeValueReader converts the large strings that an iterator finds to ordinary string entries.
type largeValueReader struct {
	keysOnly bool
	scan     scanRows // if nil, entries are not converted
}

func (l *largeValueReader) resolve(e *Entry) (err error) {
	if e.Type != TypeLargeString || l.scan == nil {
		return nil
	}
	if l.keysOnly {
		e.Type, e.Value = TypeString, nil
		return nil
	}
	ok := false
	if *e, ok, err = l.scan.joinChunks(*e, nil); err == nil && !ok {
		err = errMissingChunks
	}
	return err
}

// scan is like Rows.ScanRows, but reads the same state as the iterator.
func (b *baseIter) scan(id ID, from, to []byte, reverse bool) *RowIterator {
	rows, head := collectionRange(id, from, to, reverse)
	it, err := b.it.Clone(pebble.CloneOptions{IterOptions: &pebble.IterOptions{LowerBound: rows.from, UpperBound: rows.to}})
	if err != nil {
		return &RowIterator{err: readError("walk rows", err)}
	}
	return &RowIterator{reverse: reverse, prefixLen: head, sources: []rowSource{&pebbleSource{it: it, reverse: reverse}}, positioned: make([]bool, 1), exhausted: make([]bool, 1)}
}

// Lookup implements View.
func (t *Txn) Lookup(key []byte) (Entry, bool, error) {
	e, present, err := t.readEntry(t.metaRow(key))
	if err != nil || !present || e.Expired(t.nowMs) {
		return Entry{}, false, err
	}
	if e.FieldExpireAt != 0 { // a field can be renewed without a write of the meta row
		t.recordTTLRenewal(key, &e)
	}
	return e, true, nil
}

// CheckLastChunk returns ErrInconsistent if the last chunk of a large string is missing. e must
// come from Lookup.
func CheckLastChunk(v View, e Entry) error {
	chunks, _ := layout.SplitElementCount(e.Value)
	_, ok, err := v.Row(e.Rows, chunkName(int(chunks)-1))
	if err == nil && !ok {
		return errMissingChunks
	}
	return err
}

// Chunks returns an iterator over the chunks of a large string. e must come from Lookup.
func Chunks(v View, e Entry) Iterator {
	return &chunkIterator{v.ScanRows(e.Rows, []byte{layout.NameChunk}, []byte{layout.NameChunk + 1}, false)}
}

// chunkIterator adapts the chunk rows of one key to the Iterator interface.
type chunkIterator struct{ *RowIterator }

// Key implements Iterator.
func (c *chunkIterator) Key() []byte { return c.Name() }

// Entry implements Iterator.
func (c *chunkIterator) Entry() Entry { return Entry{Type: TypeString, Value: c.Value()} }

// Err implements Iterator.
func (c *chunkIterator) Err() error { return c.err }

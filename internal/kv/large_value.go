package kv

import (
	"cmp"
	"slices"
	"sync/atomic"
	"unsafe"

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
	PartBytes = 15 << layout.ChunkBitsV2 // so that the record fits into the write buffer
)

// stagedRows keeps the sweep from rows that are marked as garbage until a key takes them.
type stagedRows struct {
	id    ID
	q     *Evaluator // the Evaluator that allocated id; nil once the rows are gone
	ended atomic.Bool
}

// End ends the staging. The active later removes the rows unless a key has taken them.
func (s *stagedRows) End() { s.ended.Store(true) }

// assignStaged gives the rows to key, whose meta row the caller writes.
func (t *Txn) assignStaged(key []byte, s *stagedRows) error {
	t.OnAppend(func(wal.LSN) {
		s.q = nil
		s.End()
		t.q.dropEndedUploads()
	})
	if err := t.SetRow(key, s.id, []byte{layout.NameOwner}, key); err != nil {
		return err
	}
	t.row = layout.AppendGarbageKey(t.row[:0], s.id)
	return t.deleteRaw(t.row)
}

// Upload is a large string that is being written. Its chunks are stored under an ID that no key
// owns yet. The zero value is empty.
type Upload struct {
	stagedRows
	key     []byte // destination key, recorded for readers of the log
	value   []byte
	chunks  layout.Chunking // chosen with id, so that all parts agree
	written int             // bytes written so far
}

// NewUpload starts an upload of value for key. Neither may be modified until the upload ends.
func NewUpload(key, value []byte) *Upload { return &Upload{key: key, value: value} }

// Value returns the string that is being uploaded.
func (u *Upload) Value() []byte { return u.value }

// Remaining returns the number of bytes that have not been written yet.
func (u *Upload) Remaining() int { return len(u.value) - u.written }

// UploadNextPart writes the next part of u. Call it once per record.
//
// A flush, a role change or an aborted record may have lost earlier parts, and the id may belong to
// another key by now (R24). Then nothing more is uploaded, and Set stores the string in one record.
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
		u.id, u.chunks = id, t.newChunking(len(u.value))
		t.q.uploads = append(t.q.uploads, &u.stagedRows)
		if err := t.MarkGarbage(id); err != nil {
			return err
		}
	}
	t.owners = append(t.owners, collectionOwner{id: u.id, row: slices.Clone(t.metaRow(u.key)), uploading: true})
	part := u.value[u.written:min(len(u.value), u.written+PartBytes)]
	u.written += len(part)
	return t.writeChunks(u.key, u.id, u.chunks, u.written-len(part), part)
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
	// Only one key may take the chunks. They stay available if this record is aborted and retried.
	t.uploads = slices.DeleteFunc(t.uploads, func(other *Upload) bool { return other == u })
	if err := t.putMetaRow(t.metaRow(key), TypeLargeString, u.chunks.Encode(u.id), expireAt); err != nil {
		return err
	}
	return t.assignStaged(key, &u.stagedRows)
}

// uploading reports whether an upload to id is in progress. It also drops ended uploads from the
// list.
func (q *Evaluator) uploading(id ID) bool {
	q.dropEndedUploads()
	return slices.ContainsFunc(q.uploads, func(u *stagedRows) bool { return u.id == id })
}

// dropEndedUploads lets the values of ended uploads be freed. Nobody is charged for them anymore.
func (q *Evaluator) dropEndedUploads() {
	q.uploads = slices.DeleteFunc(q.uploads, func(u *stagedRows) bool { return u.ended.Load() })
}

// invalidateUploads marks all uploads as lost after a Clear has deleted their chunks.
func (q *Evaluator) invalidateUploads() {
	for _, u := range q.uploads {
		u.q = nil
	}
	q.uploads = nil
}

// ValueLen returns the length of a string or a module value, or that of the meta row of a
// collection. It returns 0 for a damaged meta row, which a read of the value reports.
func ValueLen(e Entry) int {
	if e.Type == TypeModule {
		m, _ := e.ModuleMeta()
		return m.Len()
	}
	s, _ := OpenString(nil, e)
	return s.Len()
}

// readLargeString assembles a large string for Get.
func (t *Txn) readLargeString(e Entry) (Entry, bool, error) {
	e, err := scanRows(t.ScanRows).joinChunks(&t.q.reader, e)
	if err != nil {
		return Entry{}, false, t.fail(err)
	}
	return e, true, nil
}

// readLargeString assembles a large string for Get. If it is changed meanwhile, the meta row and
// the chunks may not belong together. It then reads them again from a snapshot.
func (v *ReadView) readLargeString(key []byte) (Entry, bool, error) {
	e, ok, err := v.Lookup(key)
	if ok && e.Type == TypeLargeString {
		e, err = scanRows(v.ScanRows).joinChunks(&v.stateReader, e)
	}
	if v.snap != nil || !v.conflict {
		return e, ok && err == nil, err
	}
	if err := v.Pin(); err != nil {
		return Entry{}, false, err
	}
	e, ok, err = v.readLargeString(key)
	err, v.snap = cmp.Or(err, v.snap.Close()), nil
	return e, ok, err
}

// largeValueReader converts the large strings that an iterator finds to ordinary string entries.
type largeValueReader struct {
	keysOnly bool
	reader   *stateReader
	scan     scanRows
}

func (l *largeValueReader) resolve(e *Entry) (err error) {
	if e.Type != TypeLargeString {
		return nil
	}
	if l.keysOnly {
		e.Type, e.Value = TypeString, nil
		return nil
	}
	*e, err = l.scan.joinChunks(l.reader, *e)
	return err
}

// scan is like Rows.ScanRows, but reads the same state as the iterator.
func (b *baseIter) scan(id ID, from, to []byte, reverse bool) *RowIterator {
	rows, head := collectionRange(id, from, to, reverse)
	source, err := b.rows.clone(rows)
	if err != nil {
		return &RowIterator{err: err}
	}
	rowIter := &RowIterator{reverse: reverse, prefixLen: head, meter: b.rows.r}
	rowIter.add(source)
	return rowIter
}

// Lookup implements View.
func (t *Txn) Lookup(key []byte) (Entry, bool, error) {
	row := t.metaRow(key)
	e, present, err := t.readEntry(row)
	if err != nil || !present || e.Expired(t.nowMs) {
		return Entry{}, false, err
	}
	t.q.s.recency.Load().Touch(row)
	if e.FieldExpireAt != 0 { // a field can be renewed without a write of the meta row
		t.recordTTLRenewal(key, &e)
	}
	return e, true, nil
}

package collection

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"repld/internal/base/writelimit"
	"repld/internal/kv"
	"repld/internal/kv/layout"
)

// Limits for packed collections. They are not part of the format: readers accept any size.
//
// Each change logs all packed elements. With 100 UUIDs packed, a change of a list or sorted set
// took twice the time and 50 to 115 times the log. internal/kv/DESIGN.md has the measurements.
const (
	maxPackedBytes    = 1 << 10
	maxPackedElements = 128
	maxPackedSingle   = 16 << 10 // size limit if there is only one element
)

// scoreBytes is the size of a stored score.
const scoreBytes = 8

// MaxName is the maximum length of the name of a consumer group or consumer.
const MaxName = 64 << 10

// ErrTooLong is returned for a name longer than MaxName.
var ErrTooLong = writelimit.NameLength.Mark(
	fmt.Errorf("names of groups and consumers have at most %d bytes. Nothing was done", MaxName))

// head holds the state common to all collection types. Its buffers are reused by the next call to
// open.
type head struct {
	rows     kv.RowReader
	txn      *kv.Txn // nil if the collection is read-only
	typ      kv.Type
	key      []byte
	id       kv.ID // 0 if packed
	flags    byte
	n        int
	rest     []byte // the elements if packed, otherwise the bounds
	expireAt int64
	exists   bool // the key existed when it was opened
	changed  bool // the meta row must be written
	shrunk   bool // an element row has been deleted or may have become shorter
	// least is the number of elements below which some have been removed since the last save.
	least int
	// abandoned is set if the collection has been emptied without deleting its rows.
	abandoned bool

	owned bool   // rest is a private copy
	name  []byte // scratch for the name of a row
	buf   []byte // memory for rest
	body  []byte // scratch for encoding values
}

var errBadMeta = errors.New("meta row of a collection cannot be read")

// open initializes h from the entry of key, or as empty if ok is false. The collection is writable
// if rows is a Txn.
func (h *head) open(rows kv.RowReader, typ kv.Type, key []byte, e kv.Entry, ok bool) error {
	txn, _ := rows.(*kv.Txn)
	if h.owned {
		h.buf = h.rest
	}
	*h = head{rows: LiveRows(rows, e), txn: txn, typ: typ, key: key, expireAt: e.ExpireAt, exists: ok, name: h.name, buf: h.buf[:0], body: h.body}
	if !ok {
		return nil
	}
	b := e.Value
	h.flags, h.id = b[0], e.Rows
	b = b[1:]
	if h.id != 0 {
		_, b, _ = layout.SplitID(b) // validated by package kv
	}
	n, size := binary.Uvarint(b)
	if size <= 0 || n > 1<<62 {
		return fmt.Errorf("%w: %s %q", errBadMeta, typ, key)
	}
	h.n, h.rest = int(n), b[size:]
	h.least = h.n
	return nil
}

// Len returns the number of elements.
func (h *head) Len() int { return h.n }

// Packed reports whether the elements are stored in the meta row.
func (h *head) Packed() bool { return h.id == 0 }

// Flags returns the flags of the meta row.
func (h *head) Flags() byte { return h.flags }

func (h *head) hasRemoved() bool { return h.flags&layout.FlagRemoved != 0 }

// save writes the meta row, or deletes the key if the collection is empty.
func (h *head) save(bounds []byte) error {
	switch {
	case !h.changed:
		return nil
	case h.n == 0 && (h.abandoned || h.hasRemoved()):
		_, err := h.txn.Delete(h.key)
		return err
	case h.n == 0:
		if h.id != 0 {
			if err := h.deleteRow([]byte{layout.NameOwner}); err != nil {
				return err
			}
		}
		if !h.exists {
			return nil
		}
		defer h.markCut()
		return h.txn.DeleteMeta(h.key)
	}
	return h.writeMetaRow(bounds)
}

func (h *head) writeMetaRow(bounds []byte) error {
	h.body = append(h.body[:0], h.flags)
	if h.id != 0 {
		h.body = h.id.Append(h.body)
		h.rest = bounds
	}
	h.body = binary.AppendUvarint(h.body, uint64(h.n))
	h.body = append(h.body, h.rest...)
	h.changed = false
	defer h.markCut()
	return h.txn.PutCollection(h.key, h.typ, h.body, h.expireAt)
}

// markCut tells the record if the meta row that it has just changed has lost elements.
func (h *head) markCut() {
	if h.n < h.least {
		h.txn.MarkCut(h.key)
	}
	h.least = h.n
}

// makeWritable copies rest if necessary, and marks the meta row as changed.
func (h *head) makeWritable() {
	h.Detach()
	h.changed = true
}

// splicePacked replaces rest[from:to] with b.
func (h *head) splicePacked(from, to int, b []byte) {
	h.makeWritable()
	h.rest = slices.Replace(h.rest, from, to, b...)
}

// fitsPacked reports whether the collection stays packed with one more element of size bytes.
func (h *head) fitsPacked(size int) bool {
	return h.n < maxPackedElements && len(h.rest)+size <= packedLimit(h.n+1)
}

// staysPacked reports whether the collection can stay packed if its elements total size bytes.
func (h *head) staysPacked(size int) bool {
	return size <= packedLimit(h.n)
}

// packedLimit returns the size up to which n elements are packed.
func packedLimit(n int) int {
	if n == 1 {
		return maxPackedSingle
	}
	return maxPackedBytes
}

// switchToUnpacked allocates an ID and switches to one row per element. The caller must write those
// rows.
func (h *head) switchToUnpacked() error {
	id, err := h.txn.NewID()
	if err != nil {
		return err
	}
	h.id, h.flags, h.changed = id, h.flags|layout.FlagRows, true
	h.txn.RowSizes(id).Reset() // a discarded record may have had the ID
	return h.txn.SetRow(h.key, id, []byte{layout.NameOwner}, h.key)
}

// switchToPacked switches to the packed encoding. The caller must have deleted all rows except the
// owner row.
func (h *head) switchToPacked() error {
	err := h.deleteRow([]byte{layout.NameOwner})
	h.id, h.flags, h.changed = 0, h.flags&^layout.FlagRows, true
	h.rest, h.owned = append(h.buf[:0], h.rest[:0]...), true
	return err
}

func (h *head) setRow(name, value []byte) error {
	if live, ok := h.rows.(*liveRows); ok {
		if err := h.excludeFromRemoved(live, name); err != nil {
			return err
		}
	}
	h.noteRow(name, len(value))
	return h.txn.SetRow(h.key, h.id, name, value)
}

func (h *head) deleteRow(name []byte) error {
	h.noteDeletion(name)
	return h.txn.DeleteRow(h.key, h.id, name)
}

// cutString decodes a length-prefixed string. It panics on invalid input: this package wrote the
// data, so that means a bug or corruption.
func cutString(b []byte) (s, rest []byte) {
	n, size := binary.Uvarint(b)
	if size <= 0 || n > uint64(len(b)-size) {
		panic(errBadMeta)
	}
	end := size + int(n)
	return b[size:end:end], b[end:]
}

func appendString(b, s []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(s)))
	return append(b, s...)
}

func encodedLen(s []byte) int {
	n := 1
	for v := len(s); v >= 0x80; v >>= 7 {
		n++
	}
	return n + len(s)
}

// Detach copies the collection's data out of the view's buffer, so that it stays valid after other
// reads.
func (h *head) Detach() {
	if !h.owned {
		h.rest, h.owned = append(h.buf[:0], h.rest...), true
	}
}

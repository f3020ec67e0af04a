package collection

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"repld/internal/kv"
	"repld/internal/kv/layout"
)

// Sizes up to which a collection is packed. Readers take any: the limits are no promise.
const (
	packedBytes    = 1 << 10
	packedElements = 128
	packedOne      = 16 << 10 // of a single element
	repackElements = 8        // a collection with rows is packed again when so many are left …
	repackBytes    = 256      // … of so many bytes
)

// MaxMember is the longest field or member: they stand in keys of rows.
const MaxMember = 64 << 10

// ErrTooLong is returned for a longer one.
var ErrTooLong = fmt.Errorf("fields and members have at most %d bytes", MaxMember)

// head is what all collections have. Its memory is used again by the next one that is opened in its place.
type head struct {
	rows     kv.Rows
	txn      *kv.Txn // nil: nothing is written
	typ      kv.Type
	key      []byte
	id       kv.ID // 0: packed
	flags    byte
	n        int
	rest     []byte // packed: the elements; else the bounds
	expireAt int64
	there    bool // the key holds it
	changed  bool // the meta row is to be written

	owned bool   // rest is our memory
	name  []byte // scratch for the name of a row
	buf   []byte // memory for rest
	body  []byte // scratch of save
}

var errBody = errors.New("meta row of a collection cannot be read")

// open takes what a key holds, nothing if ok is false. A Txn as rows allows writing.
func (h *head) open(rows kv.Rows, typ kv.Type, key []byte, e kv.Entry, ok bool) error {
	txn, _ := rows.(*kv.Txn)
	if h.owned {
		h.buf = h.rest
	}
	*h = head{rows: rows, txn: txn, typ: typ, key: key, expireAt: e.ExpireAt, there: ok, name: h.name, buf: h.buf[:0], body: h.body}
	if !ok {
		return nil
	}
	b := e.Value
	h.flags, h.id = b[0], e.Rows
	b = b[1:]
	if h.id != 0 {
		_, b, _ = layout.SplitID(b) // the state has checked it
	}
	n, size := binary.Uvarint(b)
	if size <= 0 || n > 1<<62 {
		return fmt.Errorf("%w: %s %q", errBody, typ, key)
	}
	h.n, h.rest = int(n), b[size:]
	return nil
}

// Len is the number of elements.
func (h *head) Len() int { return h.n }

// Packed reports whether the collection is small.
func (h *head) Packed() bool { return h.id == 0 }

// Flags are those of the meta row.
func (h *head) Flags() byte { return h.flags }

// Save writes the meta row, or removes the key when nothing is left.
func (h *head) save(bounds []byte) error {
	switch {
	case !h.changed:
		return nil
	case h.n == 0:
		if h.id != 0 {
			if err := h.deleteRow([]byte{layout.NameOwner}); err != nil {
				return err
			}
		}
		if h.there {
			return h.txn.Forget(h.key)
		}
		return nil
	}
	return h.write(bounds)
}

func (h *head) write(bounds []byte) error {
	h.body = append(h.body[:0], h.flags)
	if h.id != 0 {
		h.body = h.id.Append(h.body)
		h.rest = bounds
	}
	h.body = binary.AppendUvarint(h.body, uint64(h.n))
	h.body = append(h.body, h.rest...)
	h.changed = false
	return h.txn.Put(h.key, h.typ, h.body, h.expireAt)
}

// own makes rest our memory, to be changed.
func (h *head) own() {
	h.Keep()
	h.changed = true
}

// replace puts b in the place of rest[from:to].
func (h *head) replace(from, to int, b []byte) {
	h.own()
	h.rest = slices.Replace(h.rest, from, to, b...)
}

// fits reports whether the collection stays packed with one more element of size bytes.
func (h *head) fits(size int) bool {
	return h.n == 0 && size <= packedOne || h.n < packedElements && len(h.rest)+size <= packedBytes
}

// keeps reports whether it stays packed when its elements take size bytes.
func (h *head) keeps(size int) bool { return size <= packedBytes || h.n == 1 && size <= packedOne }

// spread begins to keep the collection in rows. The caller writes its elements.
func (h *head) spread() error {
	id, err := h.txn.NewID()
	if err != nil {
		return err
	}
	h.id, h.flags, h.changed = id, h.flags|layout.FlagRows, true
	return h.txn.SetRow(h.key, id, []byte{layout.NameOwner}, h.key)
}

// gather ends keeping it in rows: the caller has removed all but the owner's.
func (h *head) gather() error {
	err := h.deleteRow([]byte{layout.NameOwner})
	h.id, h.flags, h.changed = 0, h.flags&^layout.FlagRows, true
	h.rest, h.owned = append(h.buf[:0], h.rest[:0]...), true
	return err
}

func (h *head) setRow(name, value []byte) error { return h.txn.SetRow(h.key, h.id, name, value) }
func (h *head) deleteRow(name []byte) error     { return h.txn.DeleteRow(h.key, h.id, name) }

// hashed is the name of the row of a field or member.
func (h *head) hashed(kind byte, member []byte) []byte {
	h.name = append(h.name[:0], kind)
	h.name = binary.BigEndian.AppendUint32(h.name, hashOf(member))
	h.name = append(h.name, member...)
	return h.name
}

func hashOf(member []byte) uint32 { return uint32(xxhash.Sum64(member) >> 32) }

// hashedHead is how many bytes of such a name stand before the member.
const hashedHead = 1 + 4

// text reads a string with its length before it; the elements were written by this package, so a wrong one is our own mistake or damage.
func text(b []byte) (s, rest []byte) {
	n, size := binary.Uvarint(b)
	if size <= 0 || n > uint64(len(b)-size) {
		panic(errBody)
	}
	end := size + int(n)
	return b[size:end:end], b[end:]
}

func appendText(b, s []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(s)))
	return append(b, s...)
}

func textLen(s []byte) int {
	n := 1
	for v := len(s); v >= 0x80; v >>= 7 {
		n++
	}
	return n + len(s)
}

// Keep makes the collection outlive what else is read.
func (h *head) Keep() {
	if !h.owned {
		h.rest, h.owned = append(h.buf[:0], h.rest...), true
	}
}

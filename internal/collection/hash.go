package collection

import (
	"bytes"
	"encoding/binary"

	"repld/internal/kv"
	"repld/internal/kv/layout"
)

// Hash maps fields to values. Fields may have a TTL; see hash_ttl.go.
type Hash struct {
	head
	now int64 // fields expired at this time (Unix milliseconds) are hidden; 0 hides none
}

// Open initializes h from the entry of key. If ok is false, the hash is empty.
func (h *Hash) Open(rows kv.RowReader, key []byte, e kv.Entry, ok bool) error {
	h.now = 0
	if err := h.open(rows, kv.TypeHash, key, e, ok); err != nil || !h.hasTTLs() {
		return err
	}
	return h.initExpiryClock()
}

// Above these limits Redis switches a hash from listpack to hashtable, which OBJECT ENCODING
// reports.
const (
	hashListpack      = 512
	hashListpackValue = 64
)

// fieldPos is the byte range of a field in a packed hash.
type fieldPos struct{ from, to int }

// findPacked looks a field up in a packed hash, expired or not.
func (h *Hash) findPacked(field []byte) (at fieldPos, value []byte, expireAt int64, ok bool) {
	for b := h.packedElements(); len(b) > 0; {
		f, v, expireAt, next := h.decodeElement(b)
		if string(f) == string(field) {
			return fieldPos{len(h.rest) - len(b), len(h.rest) - len(next)}, v, expireAt, true
		}
		b = next
	}
	return fieldPos{}, nil, 0, false
}

// Get returns the value of a field. It is valid until the next call.
func (h *Hash) Get(field []byte) (value []byte, ok bool, err error) {
	value, _, ok, err = h.GetWithExpiry(field)
	return value, ok, err
}

// GetWithExpiry is like Get, but also returns the field's expiry time (Unix milliseconds, 0 for
// never).
func (h *Hash) GetWithExpiry(field []byte) (value []byte, expireAt int64, ok bool, err error) {
	if h.id == 0 {
		_, value, expireAt, ok = h.findPacked(field)
	} else {
		value, ok, err = h.memberData(h.memberRowName(layout.NameField, field))
		if !ok || err != nil {
			return nil, 0, false, err
		}
		expireAt, value = cutExpiry(value)
	}
	if h.expired(expireAt) {
		return nil, 0, false, nil
	}
	return value, expireAt, ok, nil
}

// Set sets a field without a TTL, and reports whether the field is new.
func (h *Hash) Set(field, value []byte) (added bool, err error) {
	return h.SetWithExpiry(field, value, 0)
}

// SetWithExpiry sets a field that expires at expireAt (Unix milliseconds, 0 for never), and reports
// whether the field is new. value must not alias the hash's memory.
func (h *Hash) SetWithExpiry(field, value []byte, expireAt int64) (added bool, err error) {
	if err := h.admitMember(field); err != nil {
		return false, err
	}
	if h.n >= hashListpack || len(field) > hashListpackValue || len(value) > hashListpackValue {
		h.setFlag(layout.FlagLarge)
	}
	if expireAt != 0 {
		h.trackExpiry(expireAt)
	}
	if h.id == 0 {
		at, _, was, ok := h.findPacked(field)
		size := encodedLen(field) + encodedLen(value)
		if ok && h.staysPacked(len(h.rest)-(at.to-at.from)+size) || !ok && h.fitsPacked(size) {
			h.body = h.appendElement(h.body[:0], field, value, expireAt)
			if !ok {
				at = fieldPos{len(h.rest), len(h.rest)}
				h.n++
			}
			h.splicePacked(at.from, at.to, h.body)
			return !ok || h.expired(was), nil
		}
		if err := h.unpack(); err != nil {
			return false, err
		}
	}
	name := h.memberRowName(layout.NameField, field)
	row, ok, err := h.memberData(name)
	if err != nil {
		return false, err
	}
	was := int64(0)
	if ok {
		var old []byte
		was, old = cutExpiry(row)
		h.shrunk = h.shrunk || len(value) < len(old)
	} else {
		h.n++
		h.changed = true
	}
	h.body = append(binary.AppendUvarint(h.beginMemberRow(field), uint64(expireAt)), value...)
	if err := h.setRow(name, h.body); err != nil {
		return false, err
	}
	return !ok || h.expired(was), h.updateExpiryIndex(field, was, expireAt)
}

// setFlag sets a flag that is never cleared.
func (h *head) setFlag(flag byte) {
	if h.flags&flag == 0 {
		h.flags |= flag
		h.changed = true
	}
}

// unpack moves each field to its own row.
func (h *Hash) unpack() error {
	b := h.packedElements()
	if err := h.switchToUnpacked(); err != nil {
		return err
	}
	for len(b) > 0 {
		f, v, expireAt, next := h.decodeElement(b)
		h.body = append(binary.AppendUvarint(h.body[:0], uint64(expireAt)), v...)
		if err := h.setRow(h.memberRowName(layout.NameField, f), h.body); err != nil {
			return err
		}
		if err := h.updateExpiryIndex(f, 0, expireAt); err != nil {
			return err
		}
		b = next
	}
	return nil
}

// Delete removes a field and reports whether it existed.
func (h *Hash) Delete(field []byte) (bool, error) {
	if h.id == 0 {
		at, _, expireAt, ok := h.findPacked(field)
		if ok {
			h.splicePacked(at.from, at.to, nil)
			h.n--
		}
		return ok && !h.expired(expireAt), nil
	}
	name := h.memberRowName(layout.NameField, field)
	row, ok, err := h.memberData(name)
	if !ok || err != nil {
		return false, err
	}
	expireAt, _ := cutExpiry(row)
	h.n--
	h.changed = true
	if err := h.deleteMemberRow(name, field); err != nil {
		return false, err
	}
	return !h.expired(expireAt), h.updateExpiryIndex(field, expireAt, 0)
}

// Each calls fn for each field until it returns false. The arguments are valid only during the
// call.
func (h *Hash) Each(fn func(field, value []byte) bool) error {
	return h.EachWithExpiry(func(field, value []byte, _ int64) bool { return fn(field, value) })
}

// EachWithExpiry is like Each, but also passes the field's expiry time (Unix milliseconds, 0 for
// never).
func (h *Hash) EachWithExpiry(fn func(field, value []byte, expireAt int64) bool) error {
	count := walkCount{left: h.n}
	err := h.eachIncludingExpired(func(field, value []byte, expireAt int64) bool {
		return count.step(h.expired(expireAt) || fn(field, value, expireAt))
	})
	return h.checkWalkCount(count, err)
}

// eachIncludingExpired is like EachWithExpiry, but includes expired fields.
func (h *Hash) eachIncludingExpired(fn func(field, value []byte, expireAt int64) bool) error {
	if h.id == 0 {
		for b := h.packedElements(); len(b) > 0; {
			f, v, expireAt, next := h.decodeElement(b)
			if !fn(f, v, expireAt) {
				return nil
			}
			b = next
		}
		return nil
	}
	return h.eachRow(layout.NameField, 0, func(_ uint32, field, row []byte) bool {
		expireAt, value := cutExpiry(row)
		return fn(field, value, expireAt)
	})
}

// eachRow calls fn for the rows of one kind whose hash is at or above from.
func (h *head) eachRow(kind byte, from uint32, fn func(hash uint32, member, value []byte) bool) error {
	it := h.rows.ScanRows(h.id, binary.BigEndian.AppendUint32([]byte{kind}, from), []byte{kind + 1}, false)
	for it.Next() {
		name := it.Name()
		member, data := splitMemberRow(name, it.Value())
		if !fn(binary.BigEndian.Uint32(name[1:]), member, data) {
			break
		}
	}
	return it.Close()
}

// Scan calls fn for about count fields, starting at cursor. It returns the next cursor, or 0 at the
// end.
func (h *Hash) Scan(cursor uint64, count int, fn func(field, value []byte)) (next uint64, err error) {
	if h.id == 0 {
		return 0, h.Each(func(f, v []byte) bool { fn(f, v); return true })
	}
	return h.scan(layout.NameField, cursor, count, func(field, row []byte) {
		if expireAt, value := cutExpiry(row); !h.expired(expireAt) {
			fn(field, value)
		}
	})
}

// scan iterates over rows in hash order. The cursor is the last returned hash plus 1, so rows with
// the same hash are always returned together.
func (h *head) scan(kind byte, cursor uint64, count int, fn func(member, value []byte)) (next uint64, err error) {
	if cursor > 1<<32-1 {
		return 0, nil
	}
	last := uint64(0)
	err = h.eachRow(kind, uint32(cursor), func(hash uint32, member, value []byte) bool {
		if count <= 0 && uint64(hash) != last {
			next = last + 1
			return false
		}
		last = uint64(hash)
		count--
		fn(member, value)
		return true
	})
	return next, err
}

// Save writes the meta row.
func (h *Hash) Save() error {
	if h.mayRepack() {
		if err := h.repack(); err != nil {
			return err
		}
	}
	return h.save(h.ttlHeader())
}

// repack packs the few fields that are left, if they are small.
func (h *Hash) repack() error {
	packed := bytes.Clone(h.ttlHeader())
	size := 0
	if err := h.eachRow(layout.NameField, 0, func(_ uint32, field, row []byte) bool {
		if size += h.noteRow(h.memberRowName(layout.NameField, field), len(row)); size > repackBytes {
			return false
		}
		// Includes expired fields.
		expireAt, value := cutExpiry(row)
		packed = h.appendElement(packed, field, value, expireAt)
		return true
	}); err != nil || size > repackBytes {
		return err
	}
	for b := packed[len(h.ttlHeader()):]; len(b) > 0; {
		f, _, expireAt, next := h.decodeElement(b)
		if err := h.deleteRow(h.memberRowName(layout.NameField, f)); err != nil {
			return err
		}
		if err := h.updateExpiryIndex(f, expireAt, 0); err != nil {
			return err
		}
		b = next
	}
	err := h.switchToPacked()
	h.splicePacked(0, 0, packed)
	return err
}

// Encoding returns the reply to OBJECT ENCODING.
func (h *Hash) Encoding() string {
	if h.flags&layout.FlagLarge != 0 {
		return "hashtable"
	}
	if h.hasTTLs() {
		return "listpackex"
	}
	return "listpack"
}

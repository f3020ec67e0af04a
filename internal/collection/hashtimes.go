package collection

import (
	"bytes"
	"encoding/binary"
	"math"

	"repld/internal/kv"
	"repld/internal/kv/layout"
)

// A hash with field TTLs has layout.FlagTimes. The rest of its meta row then begins with a TTL
// header: a time before which no field expires. In a packed hash, each element ends with its expiry
// time. An unpacked hash has an index row for each field with a TTL.
//
// Setting an earlier expiry lowers the time in the header, but only RemoveExpiredFields raises it.
// Renewing a TTL, as a session does, therefore needs no search for the next expiry.

// ttlHeaderLen is the length of the TTL header in bytes.
const timesLen = 8

func (h *Hash) timed() bool { return h.flags&layout.FlagTimes != 0 }

func (h *Hash) openTimes() error {
	if len(h.rest) < timesLen {
		return errBody
	}
	if v, ok := h.rows.(kv.View); ok {
		if h.now = v.Now().UnixMilli(); h.next() <= h.now {
			h.now = v.TimeFor(h.key)
		}
	}
	return nil
}

// expired reports whether a field with the given expiry time has expired.
func (h *Hash) hides(expireAt int64) bool { return expireAt != 0 && expireAt <= h.now }

// ttlHeader returns the TTL header, or nil if the hash has none.
func (h *Hash) times() []byte {
	if h.timed() {
		return h.rest[:timesLen]
	}
	return nil
}

// elements returns the encoded elements of a packed hash.
func (h *Hash) elements() []byte { return h.rest[len(h.times()):] }

// element decodes the first packed element in b.
func (h *Hash) element(b []byte) (field, value []byte, expireAt int64, rest []byte) {
	field, b = text(b)
	value, b = text(b)
	if h.timed() {
		expireAt, b = splitTime(b)
	}
	return field, value, expireAt, b
}

func (h *Hash) appendElement(b, field, value []byte, expireAt int64) []byte {
	b = appendText(appendText(b, field), value)
	if h.timed() {
		b = binary.AppendUvarint(b, uint64(expireAt))
	}
	return b
}

// splitTime decodes the expiry time at the start of b. It is 0 for a field without a TTL.
func splitTime(b []byte) (expireAt int64, rest []byte) {
	if len(b) > 0 && b[0] == 0 {
		return 0, b[1:]
	}
	at, n := binary.Uvarint(b)
	if n <= 0 {
		panic(errBody)
	}
	return int64(at), b[n:]
}

// trackExpiry adds or lowers the TTL header. It must be called before a field gets an expiry time.
func (h *Hash) noteTime(expireAt int64) {
	if !h.timed() {
		h.setTimed(true)
		h.setNext(expireAt)
	} else if expireAt < h.next() {
		h.setNext(expireAt)
	}
}

// nextExpiry returns a time before which no field expires.
func (h *Hash) next() int64 { return int64(binary.BigEndian.Uint64(h.rest)) }

func (h *Hash) setNext(expireAt int64) {
	h.own()
	binary.BigEndian.PutUint64(h.rest, uint64(expireAt))
}

// setHasTTLs re-encodes the meta row with or without expiry times. No field may have a TTL at this
// point.
func (h *Hash) setTimed(timed bool) {
	was := *h
	var rest []byte
	if h.flags &^= layout.FlagTimes; timed {
		h.flags |= layout.FlagTimes
		rest = make([]byte, timesLen, timesLen+len(h.rest)+h.n)
	}
	for b := was.elements(); h.id == 0 && len(b) > 0; {
		var field, value []byte
		field, value, _, b = was.element(b)
		rest = h.appendElement(rest, field, value, 0)
	}
	h.replace(0, len(h.rest), rest)
}

// expiryRowName returns the name of a field's row in the expiry index.
func timeName(expireAt int64, field []byte) []byte {
	return append(binary.BigEndian.AppendUint64([]byte{layout.NameExpiry}, uint64(expireAt)), field...)
}

// updateExpiryIndex updates the index row of a field in an unpacked hash when its expiry time
// changes.
func (h *Hash) index(field []byte, was, is int64) error {
	if was == is {
		return nil
	}
	if was != 0 {
		if err := h.deleteRow(timeName(was, field)); err != nil {
			return err
		}
	}
	if is == 0 {
		return nil
	}
	return h.setRow(timeName(is, field), nil)
}

// SetExpire sets the expiry time of a field (Unix milliseconds, 0 for never). The field must exist.
func (h *Hash) SetExpire(field []byte, expireAt int64) error {
	value, was, _, err := h.Lookup(field)
	if err != nil || was == expireAt {
		return err
	}
	_, err = h.SetUntil(field, bytes.Clone(value), expireAt)
	return err
}

// LiveLen returns the number of fields that have not expired. Len also counts expired fields until
// RemoveExpiredFields removes them.
func (h *Hash) Living() (n int, err error) {
	if !h.timed() || h.next() > h.now {
		return h.n, nil
	}
	err = h.EachUntil(func([]byte, []byte, int64) bool { n++; return true })
	return n, err
}

// RemoveExpiredFields removes up to limit expired fields of a hash and returns their number.
func RemoveDue(t *kv.Txn, due kv.DueHash, most int) (n int, err error) {
	defer t.Use(t.Use(due.Database))
	var h Hash
	e, ok, err := t.Get(due.Key)
	if err == nil && ok && e.Type == kv.TypeHash {
		err = h.Open(t, due.Key, e, ok)
	}
	if err == nil {
		n, err = h.removeDue(most)
	}
	if err != nil {
		return 0, err
	}
	return n, h.Save()
}

func (h *Hash) removeDue(most int) (int, error) {
	if !h.timed() {
		return 0, nil
	}
	due, next, err := h.due(most)
	if err != nil {
		return 0, err
	}
	for _, field := range due {
		if _, err := h.Delete(field); err != nil {
			return 0, err
		}
	}
	if next == 0 {
		h.setTimed(false)
	} else if next != h.next() {
		h.setNext(next)
	}
	return len(due), nil
}

// expiredFields returns up to limit expired fields, and the earliest expiry time among the others
// (0 if there is none).
func (h *Hash) due(most int) (fields [][]byte, next int64, err error) {
	later := int64(math.MaxInt64)
	take := func(field []byte, expireAt int64) bool {
		if h.hides(expireAt) && len(fields) < most {
			fields = append(fields, bytes.Clone(field))
			return true
		}
		later = min(later, expireAt)
		return false
	}
	if h.id == 0 {
		for b := h.elements(); len(b) > 0; {
			f, _, expireAt, next := h.element(b)
			if expireAt != 0 {
				take(f, expireAt)
			}
			b = next
		}
	} else {
		it := h.rows.ScanRows(h.id, timeName(h.next(), nil), []byte{layout.NameExpiry + 1}, false)
		for it.Next() && take(it.Name()[1+8:], int64(binary.BigEndian.Uint64(it.Name()[1:]))) {
		}
		err = it.Close()
	}
	if later == math.MaxInt64 {
		later = 0
	}
	return fields, later, err
}

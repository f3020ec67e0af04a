package collection

import (
	"bytes"
	"encoding/binary"
	"math"

	"repld/internal/kv"
	"repld/internal/kv/layout"
)

// A hash of which a field expires has layout.FlagTimes. Then the rest of its meta row begins with a time before which no field expires, and an element of a packed one ends with the time at which it
// does. One with rows has another for each such field, by which those that are due are found.
//
// That first time is lowered by whoever gives a field an earlier one, and raised by RemoveDue alone: a field whose expiry is put off again and again, as a session's, costs no search for the next.

// timesLen is how many bytes that time takes.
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

// hides reports whether a field that expires then is not there any more.
func (h *Hash) hides(expireAt int64) bool { return expireAt != 0 && expireAt <= h.now }

// times is what the rest of the meta row begins with.
func (h *Hash) times() []byte {
	if h.timed() {
		return h.rest[:timesLen]
	}
	return nil
}

// elements are those of a packed hash.
func (h *Hash) elements() []byte { return h.rest[len(h.times()):] }

// element reads the first of some elements of a packed hash.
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

// splitTime reads the time at which a field expires, 0 if it does not.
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

// noteTime is called before a field gets a time.
func (h *Hash) noteTime(expireAt int64) {
	if !h.timed() {
		h.setTimed(true)
		h.setNext(expireAt)
	} else if expireAt < h.next() {
		h.setNext(expireAt)
	}
}

// next is a time before which no field expires.
func (h *Hash) next() int64 { return int64(binary.BigEndian.Uint64(h.rest)) }

func (h *Hash) setNext(expireAt int64) {
	h.own()
	binary.BigEndian.PutUint64(h.rest, uint64(expireAt))
}

// setTimed turns the meta row into one with times, or without. No field has any.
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

// timeName is the name of the row by which a field is found when it is due.
func timeName(expireAt int64, field []byte) []byte {
	return append(binary.BigEndian.AppendUint64([]byte{layout.NameExpiry}, uint64(expireAt)), field...)
}

// index follows a field's time in a hash with rows.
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

// SetExpire changes when a field expires (unix milliseconds, 0 = never). It is there.
func (h *Hash) SetExpire(field []byte, expireAt int64) error {
	value, was, _, err := h.Lookup(field)
	if err != nil || was == expireAt {
		return err
	}
	_, err = h.SetUntil(field, bytes.Clone(value), expireAt)
	return err
}

// Living is the number of fields that have not expired. Len is that, too, but for the moment until RemoveDue.
func (h *Hash) Living() (n int, err error) {
	if !h.timed() || h.next() > h.now {
		return h.n, nil
	}
	err = h.EachUntil(func([]byte, []byte, int64) bool { n++; return true })
	return n, err
}

// RemoveDue removes up to most fields of a hash that have expired, and returns how many they were.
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

// due are up to most fields that have expired, and when the first of the others does, 0 if none will.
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

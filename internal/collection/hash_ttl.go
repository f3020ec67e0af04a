package collection

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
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
const ttlHeaderLen = 8

func (h *Hash) hasTTLs() bool { return h.flags&layout.FlagTimes != 0 }

func (h *Hash) initExpiryClock() error {
	if len(h.rest) < ttlHeaderLen {
		return errBadMeta
	}
	if v, ok := h.rows.(kv.View); ok {
		if h.now = v.Now().UnixMilli(); h.nextExpiry() <= h.now {
			h.now = v.ExpiryCutoff(h.key)
		}
	}
	return nil
}

// expired reports whether a field with the given expiry time has expired.
func (h *Hash) expired(expireAt int64) bool { return expireAt != 0 && expireAt <= h.now }

// ttlHeader returns the TTL header, or nil if the hash has none.
func (h *Hash) ttlHeader() []byte {
	if h.hasTTLs() {
		return h.rest[:ttlHeaderLen]
	}
	return nil
}

// packedElements returns the encoded elements of a packed hash.
func (h *Hash) packedElements() []byte { return h.rest[len(h.ttlHeader()):] }

// decodeElement decodes the first packed element in b.
func (h *Hash) decodeElement(b []byte) (field, value []byte, expireAt int64, rest []byte) {
	field, b = cutString(b)
	value, b = cutString(b)
	if h.hasTTLs() {
		expireAt, b = cutExpiry(b)
	}
	return field, value, expireAt, b
}

func (h *Hash) appendElement(b, field, value []byte, expireAt int64) []byte {
	b = appendString(appendString(b, field), value)
	if h.hasTTLs() {
		b = binary.AppendUvarint(b, uint64(expireAt))
	}
	return b
}

// cutExpiry decodes the expiry time at the start of b. It is 0 for a field without a TTL.
func cutExpiry(b []byte) (expireAt int64, rest []byte) {
	if len(b) > 0 && b[0] == 0 {
		return 0, b[1:]
	}
	at, n := binary.Uvarint(b)
	if n <= 0 {
		panic(errBadMeta)
	}
	return int64(at), b[n:]
}

// trackExpiry adds or lowers the TTL header. It must be called before a field gets an expiry time.
func (h *Hash) trackExpiry(expireAt int64) {
	if !h.hasTTLs() {
		h.setHasTTLs(true)
		h.setNextExpiry(expireAt)
	} else if expireAt < h.nextExpiry() {
		h.setNextExpiry(expireAt)
	}
}

// nextExpiry returns a time before which no field expires.
func (h *Hash) nextExpiry() int64 { return int64(binary.BigEndian.Uint64(h.rest)) }

func (h *Hash) setNextExpiry(expireAt int64) {
	h.makeWritable()
	binary.BigEndian.PutUint64(h.rest, uint64(expireAt))
}

// setHasTTLs re-encodes the meta row with or without expiry times. No field may have a TTL at this
// point.
func (h *Hash) setHasTTLs(timed bool) {
	was := *h
	var rest []byte
	if h.flags &^= layout.FlagTimes; timed {
		h.flags |= layout.FlagTimes
		rest = make([]byte, ttlHeaderLen, ttlHeaderLen+len(h.rest)+h.n)
	}
	for b := was.packedElements(); h.id == 0 && len(b) > 0; {
		var field, value []byte
		field, value, _, b = was.decodeElement(b)
		rest = h.appendElement(rest, field, value, 0)
	}
	h.splicePacked(0, len(h.rest), rest)
}

// expiryRowName returns the name of a field's row in the expiry index.
func expiryRowName(expireAt int64, field []byte) []byte {
	return expiryRow(expireAt, field).name
}

func expiryRow(expireAt int64, field []byte) (r indexRow) {
	if isLong(field) {
		field = new(head).memberRowName(layout.NameField, field)
		r.value = field
	}
	r.name = binary.BigEndian.AppendUint64([]byte{layout.NameExpiry}, uint64(expireAt))
	r.name = append(r.name, field...)
	return r
}

// errExpiryRowTaken cannot occur by chance, since one field would contain the other's digest.
var errExpiryRowTaken = errors.New("a field equals the stored name of a long field " +
	"that expires in the same millisecond: choose another expiry time")

// updateExpiryIndex updates the index row of a field in an unpacked hash when its expiry time
// changes.
func (h *Hash) updateExpiryIndex(field []byte, oldAt, newAt int64) error {
	if oldAt == newAt {
		return nil
	}
	if oldAt != 0 {
		if err := h.deleteRow(expiryRowName(oldAt, field)); err != nil {
			return err
		}
	}
	if newAt == 0 {
		return nil
	}
	h.txn.CountFieldTTL()
	r := expiryRow(newAt, field)
	if h.MayHaveLongMembers() && layout.IsLongElement(r.name[indexHead:]) {
		if taken, err := h.isTaken(r); taken || err != nil {
			return cmp.Or(err, errExpiryRowTaken)
		}
	}
	return h.setRow(r.name, r.value)
}

// SetExpire sets the expiry time of a field (Unix milliseconds, 0 for never). The field must exist.
func (h *Hash) SetExpire(field []byte, expireAt int64) error {
	value, was, _, err := h.GetWithExpiry(field)
	if err != nil || was == expireAt {
		return err
	}
	_, err = h.SetWithExpiry(field, bytes.Clone(value), expireAt)
	return err
}

// LiveLen returns the number of fields that have not expired. Len also counts expired fields until
// RemoveExpiredFields removes them.
func (h *Hash) LiveLen() (n int, err error) {
	if !h.hasTTLs() || h.nextExpiry() > h.now {
		return h.n, nil
	}
	if h.id == 0 {
		err = h.EachWithExpiry(func([]byte, []byte, int64) bool { n++; return true })
		return n, err
	}
	expired := h.rows.ScanRows(h.id, expiryRowName(h.nextExpiry(), nil), expiryRowName(h.now+1, nil), false)
	for n = h.n; n > 0 && expired.Next(); {
		n--
	}
	return n, expired.Close()
}

// FieldCursor is the last field that RemoveExpiredFields has removed from a hash. The TTL header
// holds only a time, so without it each call would step over the tombstones of all the fields that
// expire in the same millisecond. It is only a hint, and the zero value is valid.
type FieldCursor struct {
	id    kv.ID
	at    int64
	field []byte
}

// RemoveExpiredFields removes up to limit expired fields of a hash and returns their number. If it
// reaches the limit, it updates cursor.
func RemoveExpiredFields(t *kv.Txn, due kv.ExpiringHash, cursor *FieldCursor, limit int) (n int, err error) {
	defer recoverBadMeta(due.Key, &err)
	defer t.SelectDB(t.SelectDB(due.Database))
	var h Hash
	e, ok, err := t.Get(due.Key)
	if err == nil && ok && e.Type == kv.TypeHash {
		err = h.Open(t, due.Key, e, ok)
	}
	if err == nil {
		n, err = h.removeExpired(cursor, limit)
	}
	if err != nil {
		return 0, err
	}
	return n, h.Save()
}

func (h *Hash) removeExpired(cursor *FieldCursor, limit int) (int, error) {
	if !h.hasTTLs() {
		return 0, nil
	}
	next := h.nextExpiry()
	due, err := h.expiredFieldsAfter(*cursor, limit)
	if err == nil && len(due) < limit { // the header rises only after a scan that can miss no field
		due, next, err = h.expiredFields(limit)
	}
	if err != nil {
		return 0, err
	}
	if len(due) == limit {
		*cursor = FieldCursor{h.id, h.nextExpiry(), due[limit-1]}
	}
	for _, field := range due {
		if _, err := h.Delete(field); err != nil {
			return 0, err
		}
	}
	if next == 0 {
		h.setHasTTLs(false)
	} else if next != h.nextExpiry() {
		h.setNextExpiry(next)
	}
	return len(due), nil
}

// expiredFieldsAfter returns up to limit expired fields that follow c and have the time of the TTL
// header.
func (h *Hash) expiredFieldsAfter(c FieldCursor, limit int) (fields [][]byte, err error) {
	if h.id == 0 || c.id != h.id || c.at != h.nextExpiry() || !h.expired(c.at) {
		return nil, nil
	}
	it := h.rows.ScanRows(h.id, append(expiryRowName(c.at, c.field), 0), expiryRowName(c.at+1, nil), false)
	var budget removalBudget
	for err == nil && len(fields) < limit && !budget.exhausted() && it.Next() {
		err = h.withIndexedMember(currentIndexRow(it), func(field []byte) {
			fields = append(fields, bytes.Clone(field))
			budget.add(field)
		})
	}
	return fields, cmp.Or(err, it.Close())
}

// expiredFields returns up to limit expired fields, and the earliest expiry time among the others
// (0 if there is none).
func (h *Hash) expiredFields(limit int) (fields [][]byte, next int64, err error) {
	later := int64(math.MaxInt64)
	var budget removalBudget
	take := func(field []byte, expireAt int64) bool {
		if h.expired(expireAt) && len(fields) < limit && !budget.exhausted() {
			budget.add(field)
			fields = append(fields, bytes.Clone(field))
			return true
		}
		later = min(later, expireAt)
		return false
	}
	if h.id == 0 {
		for b := h.packedElements(); len(b) > 0; {
			f, _, expireAt, next := h.decodeElement(b)
			if expireAt != 0 {
				take(f, expireAt)
			}
			b = next
		}
	} else {
		it := h.rows.ScanRows(h.id, expiryRowName(h.nextExpiry(), nil), []byte{layout.NameExpiry + 1}, false)
		for more := true; more && err == nil && it.Next(); {
			expireAt, _ := layout.SplitExpiryRow(it.Name())
			err = h.withIndexedMember(currentIndexRow(it), func(field []byte) {
				more = take(field, expireAt)
			})
		}
		err = cmp.Or(err, it.Close())
	}
	if later == math.MaxInt64 {
		later = 0
	}
	return fields, later, err
}

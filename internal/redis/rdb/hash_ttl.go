package rdb

import (
	"encoding/binary"
	"math"
	"slices"

	"repld/internal/redis/resp"
)

// Since Redis 7.4, hashes with field expiry have their own value types. Both start with the
// earliest expiry in 8 bytes:
//
//	24   field count · per field: (expiry - earliest + 1, or 0 for none) · field · value
//	25   a listpack of field, value, expiry, field …
//
// Valkey 9.0 and later use a different type:
//
//	22   field count · per field: field · value · expiry in 8 bytes (-1 for none)
const (
	typeHashTTL         = 24
	typeHashTTLListpack = 25
	versionHashTTL      = 12

	maxFieldExpireAt = 1<<48 - 1 // the latest expiry that Redis accepts, in Unix milliseconds
)

// FieldExpiry returns the expiry of field i, or 0 if it has none.
func (o *Object) FieldExpiry(i int) int64 {
	if i < len(o.FieldExpiries) {
		return o.FieldExpiries[i]
	}
	return 0
}

func (o *Object) hasFieldExpiry() bool {
	return slices.ContainsFunc(o.FieldExpiries, func(at int64) bool { return at != 0 })
}

func appendHashTTL(b []byte, o *Object) []byte {
	first := int64(math.MaxInt64)
	for _, at := range o.FieldExpiries {
		if at != 0 {
			first = min(first, at)
		}
	}
	b = binary.LittleEndian.AppendUint64(append(b, typeHashTTL), uint64(first))
	b = appendLength(b, uint64(len(o.FieldExpiries)))
	for i, at := range o.FieldExpiries {
		if at != 0 {
			at -= first - 1
		}
		b = appendText(appendText(appendLength(b, uint64(at)), o.Items[2*i]), o.Items[2*i+1])
	}
	return b
}

func (r *reader) hashWithTTL(packed bool) *Object {
	o := &Object{Type: Hash}
	add := func(field, value []byte, at int64) {
		if at < 0 || at > maxFieldExpireAt {
			r.fail()
		}
		o.Items, o.FieldExpiries = append(o.Items, field, value), append(o.FieldExpiries, at)
	}
	first := int64(r.u64())
	if !packed {
		for i := r.elementCount(3); i > 0 && r.err == nil; i-- {
			at := int64(r.plainLength())
			if at != 0 {
				at += first - 1
			}
			add(r.readString(), r.readString(), at)
			r.flushIfFull(o)
		}
		return o
	}
	items := r.listpack(r.readString())
	if len(items)%3 != 0 {
		r.fail()
		return o
	}
	for ; len(items) > 0; items = items[3:] {
		at, ok := resp.ParseInt(items[2])
		if !ok {
			r.fail()
		}
		add(items[0], items[1], at)
	}
	return o
}

func (r *reader) hashValkey() *Object {
	o := &Object{Type: Hash}
	for i := r.elementCount(10); i > 0 && r.err == nil; i-- {
		o.Items = append(o.Items, r.readString(), r.readString())
		at := int64(r.u64())
		if at < -1 || at > maxFieldExpireAt {
			r.fail()
		}
		o.FieldExpiries = append(o.FieldExpiries, max(at, 0))
		r.flushIfFull(o)
	}
	return o
}

package rdb

import (
	"encoding/binary"
	"math"
	"slices"

	"repld/internal/redis/resp"
)

// Hashes of which fields expire are values of their own types since Redis 7.4. Both begin with the earliest time, in 8 bytes.
//
//	24   number of fields · for each: time since the earliest one + 1, 0 if it does not expire · field · value
//	25   a listpack of field, value, time, field …
//
// Valkey from 9.0 on has one of its own:
//
//	22   number of fields · for each: field · value · time in 8 bytes, -1 if it does not expire
const (
	typeHashTimes     = 24
	typeHashTimesPack = 25
	versionTimes      = 12

	lastTime = 1<<48 - 1 // that Redis takes, unix milliseconds
)

// Time is when the field with that number expires, 0 = never.
func (o *Object) Time(i int) int64 {
	if i < len(o.Times) {
		return o.Times[i]
	}
	return 0
}

func (o *Object) expires() bool {
	return slices.ContainsFunc(o.Times, func(at int64) bool { return at != 0 })
}

func appendHashTimes(b []byte, o *Object) []byte {
	first := int64(math.MaxInt64)
	for _, at := range o.Times {
		if at != 0 {
			first = min(first, at)
		}
	}
	b = binary.LittleEndian.AppendUint64(append(b, typeHashTimes), uint64(first))
	b = appendLength(b, uint64(len(o.Times)))
	for i, at := range o.Times {
		if at != 0 {
			at -= first - 1
		}
		b = appendText(appendText(appendLength(b, uint64(at)), o.Items[2*i]), o.Items[2*i+1])
	}
	return b
}

func (r *reader) hashTimes(packed bool) *Object {
	o := &Object{Type: Hash}
	add := func(field, value []byte, at int64) {
		if at < 0 || at > lastTime {
			r.fail()
		}
		o.Items, o.Times = append(o.Items, field, value), append(o.Times, at)
	}
	first := int64(r.u64())
	if !packed {
		for i := r.count(3); i > 0 && r.err == nil; i-- {
			at := int64(r.plain())
			if at != 0 {
				at += first - 1
			}
			add(r.text(), r.text(), at)
			r.filled(o)
		}
		return o
	}
	items := r.listpack(r.text())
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
	for i := r.count(10); i > 0 && r.err == nil; i-- {
		o.Items = append(o.Items, r.text(), r.text())
		at := int64(r.u64())
		if at < -1 || at > lastTime {
			r.fail()
		}
		o.Times = append(o.Times, max(at, 0))
		r.filled(o)
	}
	return o
}

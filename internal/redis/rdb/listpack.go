package rdb

import (
	"encoding/binary"
	"slices"
	"strconv"

	"repld/internal/collection"
)

// listpack returns the elements of a listpack.
func (r *reader) listpack(b []byte) (items [][]byte) {
	if len(b) < 7 || uint64(binary.LittleEndian.Uint32(b)) != uint64(len(b)) {
		r.fail()
		return nil
	}
	p := &reader{b: b[6:]}
	for p.err == nil {
		before := len(p.b)
		first := p.u8()
		if first == 0xff && p.err == nil {
			if len(p.b) > 0 {
				break
			}
			return items
		}
		items = append(items, p.listpackElement(first))
		size := before - len(p.b)
		if ambiguousBackLength(size) && len(p.b) > 0 && p.b[0] == 0 {
			p.take(1)
		}
		p.take(uint64(backLength(size)))
	}
	r.fail()
	return nil
}

// backLength returns the size in bytes of the length field that follows a listpack element of the
// given size.
func backLength(size int) int {
	n := 1
	for size >>= 7; size > 0; size >>= 7 {
		n++
	}
	return n
}

// ambiguousBackLength reports whether servers disagree on the backLength of a size. Redis 7.4 and
// earlier write an extra leading zero byte, Redis 8.8 and Valkey 9.1 do not, and each assumes its
// own encoding.
func ambiguousBackLength(size int) bool { return size > 127 && backLength(size+1) > backLength(size) }

// IsNonPortableStreamString reports whether a field or value of a stream entry has no encoding that
// all servers can read. Such a string is written in the Redis 7 encoding.
func IsNonPortableStreamString(text []byte) bool {
	return len(text) >= 1<<12 && ambiguousBackLength(5+len(text))
}

func (r *reader) listpackElement(first byte) []byte {
	number := func(v int64) []byte { return strconv.AppendInt(nil, v, 10) }
	switch {
	case first < 0x80:
		return number(int64(first))
	case first < 0xc0:
		return r.take(uint64(first & 0x3f))
	case first < 0xe0:
		v := int64(first&0x1f)<<8 | int64(r.u8())
		return number(v << 51 >> 51) // sign-extend 13 bits
	case first < 0xf0:
		return r.take(uint64(first&0x0f)<<8 | uint64(r.u8()))
	case first == 0xf0:
		if b := r.take(4); b != nil {
			return r.take(uint64(binary.LittleEndian.Uint32(b)))
		}
		return nil
	}
	widths := map[byte]uint64{0xf1: 2, 0xf2: 3, 0xf3: 4, 0xf4: 8}
	if widths[first] == 0 {
		r.fail()
		return nil
	}
	return number(littleEndianInt(r.take(widths[first])))
}

// ziplist returns the elements of a ziplist, which Redis wrote before 7.0.
func (r *reader) ziplist(b []byte) (items [][]byte) {
	const head = 10
	if len(b) < head+1 || uint64(binary.LittleEndian.Uint32(b)) != uint64(len(b)) {
		r.fail()
		return nil
	}
	number := func(v int64) []byte { return strconv.AppendInt(nil, v, 10) }
	p := &reader{b: b[head:]}
	for p.err == nil {
		before := p.u8() // length of the previous element
		if before == 0xff && len(p.b) == 0 && p.err == nil {
			return items
		}
		if before == 0xfe {
			p.take(4)
		}
		first := p.u8()
		widths := map[byte]uint64{0xc0: 2, 0xd0: 4, 0xe0: 8, 0xf0: 3, 0xfe: 1}
		var item []byte
		switch {
		case first < 0x40:
			item = p.take(uint64(first))
		case first < 0x80:
			item = p.take(uint64(first&0x3f)<<8 | uint64(p.u8()))
		case first == 0x80:
			if n := p.take(4); n != nil {
				item = p.take(uint64(binary.BigEndian.Uint32(n)))
			}
		case widths[first] > 0:
			item = number(littleEndianInt(p.take(widths[first])))
		case first > 0xf0 && first < 0xfe:
			item = number(int64(first&0x0f) - 1)
		default:
			p.fail()
		}
		items = append(items, item)
	}
	r.fail()
	return nil
}

func (r *reader) stream(kind byte) *Stream {
	s := &Stream{PreRedis7: kind < typeStream2}
	o := &Object{Type: StreamType, Stream: s}
	found := uint64(0)
	for i := r.elementCount(2); i > 0 && r.err == nil; i-- {
		had := len(s.Entries)
		r.streamNode(s, r.readString(), r.readString())
		if found == 0 && len(s.Entries) > 0 {
			s.First = s.Entries[0].ID
		}
		found += uint64(len(s.Entries) - had)
		r.flushIfFull(o)
	}
	if n := r.plainLength(); n != found {
		r.fail()
	}
	s.Last, s.Added = r.streamID(), found
	if kind >= typeStream2 {
		s.First, s.Deleted, s.Added = r.streamID(), r.streamID(), r.plainLength()
	}
	for i := r.elementCount(4); i > 0 && r.err == nil; i-- {
		s.Groups = append(s.Groups, r.consumerGroup(kind))
	}
	if kind >= typeStream4 {
		r.skipProducers()
	}
	return s
}

// skipProducers skips the idempotent producer state of a Redis 8.6 stream, which repld does not
// keep.
func (r *reader) skipProducers() {
	r.plainLength() // retention time
	r.plainLength() // maximum number of IDs
	for i := r.elementCount(2); i > 0 && r.err == nil; i-- {
		r.readString()
		for n := r.elementCount(3); n > 0 && r.err == nil; n-- {
			r.readString()
			r.streamID()
		}
	}
	r.plainLength() // IDs seen
	r.plainLength() // duplicates seen
}

// streamNode reads one listpack of a stream. Its entry IDs are relative to the ID in key.
func (r *reader) streamNode(s *Stream, key, pack []byte) {
	k := &reader{b: key}
	first := k.rawStreamID()
	parts := r.listpack(pack)
	next := func() (v []byte) {
		if len(parts) == 0 {
			r.fail()
			return nil
		}
		v, parts = parts[0], parts[1:]
		return v
	}
	number := func() uint64 {
		v, err := strconv.ParseInt(string(next()), 10, 64)
		if err != nil {
			r.fail()
		}
		return uint64(v)
	}
	several := func(n uint64) (list [][]byte) {
		if n > uint64(len(parts)) {
			r.fail()
			return nil
		}
		list, parts = parts[:n], parts[n:]
		return list
	}
	number() // entry count
	number() // deleted entry count
	fields := several(number())
	next() // end of the fields
	for len(parts) > 0 && r.err == nil && k.err == nil {
		const deleted, sameFields = 1, 2
		flags := number()
		e := Entry{ID: collection.StreamID{Ms: first.Ms + number(), Seq: first.Seq + number()}}
		if flags&sameFields != 0 {
			for i, v := range several(uint64(len(fields))) {
				e.Fields = append(e.Fields, fields[i], v)
			}
		} else if n := number(); n <= uint64(len(parts)) {
			e.Fields = several(2 * n)
		} else {
			r.fail()
		}
		next() // number of listpack elements in the entry
		if flags&deleted == 0 {
			s.Entries = append(s.Entries, e)
		}
	}
	if k.err != nil {
		r.fail()
	}
}

func (r *reader) consumerGroup(kind byte) Group {
	g := Group{Name: r.readString(), Last: r.streamID(), Read: -1}
	if kind >= typeStream2 {
		g.Read = int64(r.plainLength())
	}
	given := map[collection.StreamID]int{}
	for i := r.elementCount(25); i > 0 && r.err == nil; i-- {
		p := collection.PendingEntry{ID: r.rawStreamID(), DeliveredAt: int64(r.u64()), Deliveries: r.plainLength()}
		given[p.ID] = len(g.Pending)
		g.Pending = append(g.Pending, p)
	}
	owned := 0
	own := func(consumer int, released bool) {
		for n := r.elementCount(16); n > 0 && r.err == nil; n-- {
			at, ok := given[r.rawStreamID()]
			if !ok || consumer < 0 {
				r.fail()
				break
			}
			if released {
				g.Consumers[consumer].Seen = int64(owned)
				g.Pending[at].DeliveredAt = int64(owned)
			}
			g.Pending[at].Consumer = uint32(consumer)
			owned++
		}
	}
	for i, n := 0, r.elementCount(10); i < n && r.err == nil; i++ {
		c := Consumer{Name: r.readString(), Seen: int64(r.u64())}
		if c.Active = c.Seen; kind >= typeStream3 {
			c.Active = int64(r.u64())
		}
		g.Consumers = append(g.Consumers, c)
		own(i, false)
	}
	if kind >= typeStream5 {
		// Entries released with XNACK follow in the order of their release.
		holder := slices.IndexFunc(g.Consumers, func(c Consumer) bool { return string(c.Name) == collection.ReleasedConsumer })
		if holder < 0 && owned < len(g.Pending) {
			holder, g.Consumers = len(g.Consumers), append(g.Consumers, Consumer{Name: []byte(collection.ReleasedConsumer)})
		}
		own(holder, true)
	}
	if owned != len(g.Pending) {
		r.fail()
	}
	return g
}

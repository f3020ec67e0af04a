package rdb

import (
	"encoding/binary"
	"hash/crc64"
	"math"
	"strconv"

	"repld/internal/collection"
)

// Value types, stored in the first byte of a value.
const (
	typeString      = 0
	typeList        = 1
	typeSet         = 2
	typeZSetText    = 3
	typeHash        = 4
	typeZSet        = 5
	typeHashZipmap  = 9 // before Redis 2.6
	typeListZip     = 10
	typeSetIntegers = 11
	typeZSetZip     = 12
	typeHashZip     = 13
	typeListQuick   = 14
	typeStream      = 15
	typeHashPack    = 16
	typeZSetPack    = 17
	typeListQuick2  = 18
	typeStream2     = 19
	typeSetPack     = 20
	typeStream3     = 21
	typeHashValkey  = 22 // in files of Valkey only
	typeStream4     = 26
	typeStream5     = 27
)

const (
	version       = 9  // written by default; Redis 5.0 and later can read it
	versionRedis7 = 10 // written for streams and functions
	footerLen     = 2 + 8
	nodeLength    = 100 // stream entries per listpack
)

// crcTable is the CRC-64 table for the Jones polynomial.
var crcTable = crc64.MakeTable(0x95ac9329ac4bc9b5)

// crcSum returns the CRC-64 that Redis uses. It undoes the inversions that Go applies before and
// after.
func crcSum(b []byte) uint64 { return ^crc64.Update(math.MaxUint64, crcTable, b) }

// Encode returns the DUMP payload for o.
func Encode(o *Object) []byte {
	known := uint16(version)
	var b []byte
	switch o.Type {
	case String:
		b = appendText([]byte{typeString}, o.Text)
	case List, Set, Hash:
		if o.hasFieldExpiry() {
			known, b = versionHashTTL, appendHashTTL(nil, o)
			break
		}
		kind := map[Type]byte{List: typeList, Set: typeSet, Hash: typeHash}[o.Type]
		n := len(o.Items)
		if o.Type == Hash {
			n /= 2
		}
		b = appendLength([]byte{kind}, uint64(n))
		for _, item := range o.Items {
			b = appendText(b, item)
		}
	case ZSet:
		b = appendLength([]byte{typeZSet}, uint64(len(o.Items)))
		for i, item := range o.Items {
			b = binary.LittleEndian.AppendUint64(appendText(b, item), math.Float64bits(o.Scores[i]))
		}
	case Module:
		b = appendModule([]byte{typeModule}, o, nil)
	case StreamType:
		known = versionRedis7
		b = appendStream([]byte{typeStream2}, o.Stream)
	}
	b = binary.LittleEndian.AppendUint16(b, known)
	return binary.LittleEndian.AppendUint64(b, crcSum(b))
}

func appendLength(b []byte, n uint64) []byte {
	switch {
	case n < 1<<6:
		return append(b, byte(n))
	case n < 1<<14:
		return append(b, 0x40|byte(n>>8), byte(n))
	case n <= math.MaxUint32:
		return binary.BigEndian.AppendUint32(append(b, 0x80), uint32(n))
	}
	return binary.BigEndian.AppendUint64(append(b, 0x81), n)
}

func appendText(b, s []byte) []byte { return append(appendLength(b, uint64(len(s))), s...) }

func appendStreamID(b []byte, id collection.StreamID) []byte {
	return appendLength(appendLength(b, id.Ms), id.Seq)
}

// appendRawStreamID appends id in the 16-byte form that Redis uses for radix tree keys.
func appendRawStreamID(b []byte, id collection.StreamID) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, id.Ms), id.Seq)
}

func appendStream(b []byte, s *Stream) []byte {
	b = appendLength(b, streamNodeCount(len(s.Entries)))
	for rest := s.Entries; len(rest) > 0; {
		n := min(len(rest), nodeLength)
		b = appendStreamNode(b, rest[:n], nil)
		rest = rest[n:]
	}
	return appendStreamTrailer(b, s, len(s.Entries))
}

// streamNodeCount returns the number of listpacks needed for the given number of entries.
func streamNodeCount(entries int) uint64 { return uint64((entries + nodeLength - 1) / nodeLength) }

func appendStreamNode(b []byte, entries []Entry, c *compressor) []byte {
	return c.appendText(appendText(b, appendRawStreamID(nil, entries[0].ID)), encodeStreamNode(entries))
}

// appendStreamTrailer appends the metadata and consumer groups that follow the entries of a stream.
func appendStreamTrailer(b []byte, s *Stream, entries int) []byte {
	b = appendLength(b, uint64(entries))
	b = appendStreamID(appendStreamID(appendStreamID(b, s.Last), s.First), s.Deleted)
	b = appendLength(appendLength(b, s.Added), uint64(len(s.Groups)))
	for _, g := range s.Groups {
		b = appendLength(appendStreamID(appendText(b, g.Name), g.Last), uint64(g.Read))
		b = appendLength(b, uint64(len(g.Pending)))
		for _, p := range g.Pending {
			b = binary.LittleEndian.AppendUint64(appendRawStreamID(b, p.ID), uint64(p.DeliveredAt))
			b = appendLength(b, p.Deliveries)
		}
		b = appendLength(b, uint64(len(g.Consumers)))
		for i, c := range g.Consumers {
			b = binary.LittleEndian.AppendUint64(appendText(b, c.Name), uint64(c.Seen))
			var own []byte
			n := uint64(0)
			for _, p := range g.Pending {
				if p.Consumer == uint32(i) {
					own = appendRawStreamID(own, p.ID)
					n++
				}
			}
			b = append(appendLength(b, n), own...)
		}
	}
	return b
}

// encodeStreamNode encodes entries as a listpack, with IDs stored as deltas from the first.
func encodeStreamNode(list []Entry) []byte {
	w := listpackWriter{b: make([]byte, 6)}
	w.number(uint64(len(list)))
	w.number(0) // deleted
	w.number(0) // number of shared fields
	w.number(0)
	for _, e := range list {
		w.number(0) // flags
		w.number(e.ID.Ms - list[0].ID.Ms)
		w.number(e.ID.Seq - list[0].ID.Seq)
		w.number(uint64(len(e.Fields) / 2))
		for _, t := range e.Fields {
			w.text(t)
		}
		w.number(uint64(len(e.Fields) + 4)) // number of preceding elements in this entry
	}
	b := append(w.b, 0xff)
	binary.LittleEndian.PutUint32(b, uint32(len(b)))
	binary.LittleEndian.PutUint16(b[4:], uint16(min(w.n, math.MaxUint16)))
	return b
}

// listpackWriter builds a listpack.
type listpackWriter struct {
	b []byte
	n int
}

// number appends an integer. Small integers must take one byte, because XTRIM overwrites an entry's
// flags in place and corrupts the listpack if their length changes. Redis accepts all other numbers
// as strings.
func (w *listpackWriter) number(v uint64) {
	if v >= 0x80 {
		w.text(strconv.AppendInt(nil, int64(v), 10))
		return
	}
	w.b = append(w.b, byte(v), 1)
	w.n++
}

func (w *listpackWriter) text(s []byte) {
	from := len(w.b)
	switch n := len(s); {
	case n < 1<<6:
		w.b = append(w.b, 0x80|byte(n))
	case n < 1<<12:
		w.b = append(w.b, 0xe0|byte(n>>8), byte(n))
	default:
		w.b = binary.LittleEndian.AppendUint32(append(w.b, 0xf0), uint32(n))
	}
	w.b = append(w.b, s...)
	size := len(w.b) - from
	back := backLength(size)
	if ambiguousBackLength(size) {
		back++
	}
	// Most significant bits first; every byte but the first has its top bit set.
	for i := back - 1; i >= 0; i-- {
		part := byte(size>>(7*i)) & 0x7f
		if i < back-1 {
			part |= 0x80
		}
		w.b = append(w.b, part)
	}
	w.n++
}

package rdb

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math"
	"strconv"

	"repld/internal/collection"
)

// Errors returned by Decode.
var (
	ErrChecksum = errors.New("the checksum is wrong")
	ErrFormat   = errors.New("bad data format")
)

// reader decodes RDB values. Its first error is sticky: later reads return zero values.
type reader struct {
	b   []byte
	err error
	dialect

	src       *source       // if set, input comes from this file instead of b
	parts     func(*Object) // receives large values in parts; if nil, they are read whole
	partStart int64         // file offset at which the current part starts

	reserve func(bytes int) error // see [DecodeWithin]
}

func (r *reader) fail() {
	r.b = nil
	if r.err == nil {
		r.err = ErrFormat
	}
}

func (r *reader) take(n uint64) []byte {
	if r.src != nil {
		return r.takeFromFile(n)
	}
	if n > uint64(len(r.b)) {
		r.fail()
		return nil
	}
	b := r.b[:n:n]
	r.b = r.b[n:]
	return b
}

// borrow is like take, but the result is valid only until the next read.
func (r *reader) borrow(n uint64) []byte {
	s := r.src
	if s == nil || r.err != nil || n > uint64(s.end-s.at) {
		return r.take(n)
	}
	s.at += int(n)
	return s.buf[s.at-int(n) : s.at]
}

func (r *reader) u8() byte {
	if r.src != nil && r.err == nil && r.src.at < r.src.end { // avoids an allocation
		r.src.at++
		return r.src.buf[r.src.at-1]
	}
	if b := r.take(1); b != nil {
		return b[0]
	}
	return 0
}

func (r *reader) u64() uint64 {
	if b := r.take(8); b != nil {
		return binary.LittleEndian.Uint64(b)
	}
	return 0
}

// length reads a length. If encoded is true, n is a string encoding instead.
func (r *reader) length() (n uint64, encoded bool) {
	first := r.u8()
	switch first >> 6 {
	case 0:
		return uint64(first & 0x3f), false
	case 1:
		return uint64(first&0x3f)<<8 | uint64(r.u8()), false
	case 3:
		return uint64(first & 0x3f), true
	}
	switch first {
	case 0x80:
		if b := r.take(4); b != nil {
			return uint64(binary.BigEndian.Uint32(b)), false
		}
	case 0x81:
		if b := r.take(8); b != nil {
			return binary.BigEndian.Uint64(b), false
		}
	default:
		r.fail()
	}
	return 0, false
}

func (r *reader) plainLength() uint64 {
	n, encoded := r.length()
	if encoded {
		r.fail()
	}
	return n
}

// elementCount reads an element count and checks it against the remaining input. Each element takes
// at least size bytes.
func (r *reader) elementCount(size int) int {
	n := r.plainLength()
	if r.src != nil && n <= math.MaxInt/2 {
		return int(n) // a wrong count fails at the end of the file
	}
	if n > uint64(len(r.b)/size) {
		r.fail()
		return 0
	}
	return int(n)
}

func (r *reader) readString() []byte {
	n, encoded := r.length()
	if !encoded {
		return r.take(n)
	}
	number := func(v int64) []byte { return strconv.AppendInt(nil, v, 10) }
	switch n {
	case 0:
		return number(int64(int8(r.u8())))
	case 1:
		if b := r.take(2); b != nil {
			return number(int64(int16(binary.LittleEndian.Uint16(b))))
		}
	case 2:
		if b := r.take(4); b != nil {
			return number(int64(int32(binary.LittleEndian.Uint32(b))))
		}
	case 3:
		packed, size := r.plainLength(), r.plainLength()
		return r.decompressLZF(r.borrow(packed), size)
	default:
		r.fail()
	}
	return nil
}

// maxDecompressedBytes limits the size of a decompressed string, because the input comes from a
// client.
const maxDecompressedBytes = 512 << 20

// decompressLZF decodes LZF data, which consists of literal runs and back references.
func (r *reader) decompressLZF(b []byte, size uint64) []byte {
	if size > maxDecompressedBytes || size > uint64(len(b))*300 {
		r.fail()
		return nil
	}
	if r.reserve != nil && r.err == nil {
		if r.err = r.reserve(int(size)); r.err != nil {
			r.fail()
			return nil
		}
	}
	out := make([]byte, 0, size)
	for len(b) > 0 {
		control := int(b[0])
		b = b[1:]
		if control < 32 {
			if control+1 > len(b) {
				r.fail()
				return nil
			}
			out, b = append(out, b[:control+1]...), b[control+1:]
			continue
		}
		n := control >> 5
		if n == 7 && len(b) > 0 {
			n, b = n+int(b[0]), b[1:]
		}
		if len(b) == 0 {
			r.fail()
			return nil
		}
		from := len(out) - (control&0x1f)<<8 - int(b[0]) - 1
		if b = b[1:]; from < 0 || uint64(len(out)+n+2) > size {
			r.fail()
			return nil
		}
		for end := len(out) + n + 2; len(out) < end; { // the source may overlap its copy
			out = append(out, out[from:min(len(out), from+end-len(out))]...)
		}
	}
	if uint64(len(out)) != size {
		r.fail()
	}
	return out
}

func (r *reader) streamID() collection.StreamID {
	return collection.StreamID{Ms: r.plainLength(), Seq: r.plainLength()}
}

func (r *reader) rawStreamID() collection.StreamID {
	b := r.take(16)
	if b == nil {
		return collection.StreamID{}
	}
	return collection.StreamID{Ms: binary.BigEndian.Uint64(b), Seq: binary.BigEndian.Uint64(b[8:])}
}

// Decode decodes a DUMP payload from repld or Redis.
func Decode(b []byte) (*Object, error) { return DecodeWithin(b, nil) }

// DecodeWithin is like [Decode], but calls reserve, unless that is nil, with the size of each
// string before it is decompressed. It returns an error of reserve.
func DecodeWithin(b []byte, reserve func(bytes int) error) (*Object, error) {
	if len(b) < footerLen+1 {
		return nil, ErrChecksum
	}
	r, err := openPayload(b)
	if err != nil {
		return nil, err
	}
	r.reserve = reserve
	kind := r.u8()
	if !r.knowsType(kind) {
		return nil, r.unknown(kind)
	}
	o := r.object(kind)
	if len(r.b) > 0 {
		r.fail()
	}
	return o, r.err
}

// openPayload verifies the checksum at the end of b, and returns a reader without the footer.
func openPayload(b []byte) (*reader, error) {
	if len(b) < footerLen {
		return nil, ErrChecksum
	}
	foot := b[len(b)-footerLen:]
	if binary.LittleEndian.Uint64(foot[2:]) != crcSum(b[:len(b)-8]) {
		return nil, ErrChecksum
	}
	version := int(binary.LittleEndian.Uint16(foot))
	d := dialect{valkey: version >= firstValkeyVersion, version: version}
	return &reader{b: b[:len(b)-footerLen], dialect: d}, nil
}

// object reads a value of a type that the dialect knows.
func (r *reader) object(kind byte) *Object {
	switch kind {
	case typeString:
		return &Object{Type: String, Text: r.readString()}
	case typeList, typeSet, typeHash:
		o := &Object{Type: map[byte]Type{typeList: List, typeSet: Set, typeHash: Hash}[kind]}
		n := r.elementCount(1)
		if kind == typeHash {
			n *= 2
		}
		for i := 0; i < n && r.err == nil; i++ {
			o.Items = append(o.Items, r.readString())
			if kind != typeHash || i%2 == 1 {
				r.flushIfFull(o)
			}
		}
		return o
	case typeZSet, typeZSetText:
		o := &Object{Type: ZSet}
		for i := r.elementCount(2); i > 0 && r.err == nil; i-- {
			o.Items = append(o.Items, r.readString())
			if kind == typeZSet {
				o.Scores = append(o.Scores, math.Float64frombits(r.u64()))
			} else {
				o.Scores = append(o.Scores, r.scoreText())
			}
			r.flushIfFull(o)
		}
		return o
	case typeSetIntegers:
		return &Object{Type: Set, Items: r.intset()}
	case typeSetPack:
		return &Object{Type: Set, Items: r.listpack(r.readString())}
	case typeHashPack, typeHashZip:
		return r.checkPairs(&Object{Type: Hash, Items: r.listpackOrZiplist(kind == typeHashPack)})
	case typeHashTTL, typeHashTTLListpack:
		return r.hashWithTTL(kind == typeHashTTLListpack)
	case typeZSetPack, typeZSetZip:
		return r.zsetFromPairs(r.listpackOrZiplist(kind == typeZSetPack))
	case typeHashValkey:
		return r.hashValkey()
	case typeModule:
		o, ok := r.module()
		if ok {
			return o
		}
		r.err = cmp.Or[error](r.err, &EncodingError{"a " + DescribeModuleValue(o.Module)})
	case typeArray:
		r.err = &EncodingError{"a " + arrayValue}
	case typeListZip:
		return &Object{Type: List, Items: r.listpackOrZiplist(false)}
	case typeListQuick, typeListQuick2:
		return r.quicklist(kind == typeListQuick2)
	case typeStream, typeStream2, typeStream3, typeStream4, typeStream5:
		return &Object{Type: StreamType, Stream: r.stream(kind)}
	}
	r.fail()
	return nil
}

func (r *reader) checkPairs(o *Object) *Object {
	if len(o.Items)%2 != 0 {
		r.fail()
	}
	return o
}

// zsetFromPairs builds a sorted set from alternating members and scores.
func (r *reader) zsetFromPairs(items [][]byte) *Object {
	o := &Object{Type: ZSet}
	if len(items)%2 != 0 {
		r.fail()
		return o
	}
	for i := 0; i < len(items); i += 2 {
		score, err := strconv.ParseFloat(string(items[i+1]), 64)
		if err != nil && !errors.Is(err, strconv.ErrRange) {
			r.fail()
		}
		o.Items, o.Scores = append(o.Items, items[i]), append(o.Scores, score)
	}
	return o
}

// scoreText reads a score in the text format that Redis used before 4.0.
func (r *reader) scoreText() float64 {
	switch n := r.u8(); n {
	case 253:
		return math.NaN()
	case 254:
		return math.Inf(1)
	case 255:
		return math.Inf(-1)
	default:
		v, err := strconv.ParseFloat(string(r.take(uint64(n))), 64)
		if err != nil {
			r.fail()
		}
		return v
	}
}

func (r *reader) intset() (items [][]byte) {
	b := r.readString()
	if len(b) < 8 {
		r.fail()
		return nil
	}
	width, n := int(binary.LittleEndian.Uint32(b)), binary.LittleEndian.Uint32(b[4:])
	if b = b[8:]; width != 2 && width != 4 && width != 8 || uint64(len(b)) != uint64(n)*uint64(width) {
		r.fail()
		return nil
	}
	for ; len(b) > 0; b = b[width:] {
		items = append(items, strconv.AppendInt(nil, littleEndianInt(b[:width]), 10))
	}
	return items
}

// littleEndianInt decodes a signed little-endian integer of 1 to 8 bytes.
func littleEndianInt(b []byte) int64 {
	v := uint64(0)
	for i, c := range b {
		v |= uint64(c) << (8 * i)
	}
	unused := 64 - 8*len(b)
	return int64(v<<unused) >> unused
}

func (r *reader) listpackOrZiplist(listpack bool) [][]byte {
	if listpack {
		return r.listpack(r.readString())
	}
	return r.ziplist(r.readString())
}

func (r *reader) quicklist(listpacks bool) *Object {
	o := &Object{Type: List}
	for i := r.elementCount(1); i > 0 && r.err == nil; i-- {
		const plainNode = 1
		if listpacks && r.plainLength() == plainNode {
			o.Items = append(o.Items, r.readString())
		} else {
			o.Items = append(o.Items, r.listpackOrZiplist(listpacks)...)
		}
		r.flushIfFull(o)
	}
	return o
}

package script

import (
	"encoding/binary"
	"math"

	"repld/internal/lua"
)

// packDepth is the maximum nesting of packed tables. Deeper tables are packed as nil.
const packDepth = 16

// maxDataNesting limits the nesting of MessagePack and JSON, regardless of a script's settings.
const maxDataNesting = 4000

// msgpackLibrary builds the cmsgpack library.
func msgpackLibrary(l *lua.Thread) *lua.Table {
	return l.NewLibrary(map[string]lua.Native{
		"pack":         msgpackPack,
		"unpack":       func(l *lua.Thread) int { return msgpackUnpack(l, 0, 0) },
		"unpack_one":   func(l *lua.Thread) int { return msgpackUnpack(l, 1, l.OptInt(2, 0)) },
		"unpack_limit": func(l *lua.Thread) int { return msgpackUnpack(l, l.CheckInt(2), l.OptInt(3, 0)) },
	})
}

// msgpackUnpack returns all values if limit and offset are 0. Otherwise it returns the offset at
// which to continue, or -1 at the end, and up to limit values.
func msgpackUnpack(l *lua.Thread, limit, offset int) int {
	r := unpacker{l: l, b: l.CheckString(1), at: offset}
	if offset < 0 || limit < 0 || offset > len(r.b) {
		panic(l.Errorf("Start offset %d greater than input length %d.", offset, len(r.b)))
	}
	l.Push(lua.Int(-1))
	all, offsetSlot, n := limit == 0 && offset == 0, l.NumArgs(), 0
	for ; r.at < len(r.b) && (all || n < limit); n++ {
		l.Push(r.next(0))
	}
	if all {
		return n
	}
	if r.at < len(r.b) {
		l.SetArg(offsetSlot, lua.Int(r.at))
	}
	return 1 + n
}

func msgpackPack(l *lua.Thread) int {
	if l.NumArgs() == 0 {
		panic(l.ArgError(0, "MessagePack pack needs input."))
	}
	p := packer{l: l, out: l.NewBuffer(64)}
	for i := 1; i <= l.NumArgs(); i++ {
		p.value(l.Arg(i), 0)
	}
	return l.Return(p.out.Value())
}

type packer struct {
	l       *lua.Thread
	out     lua.Buffer
	scratch [9]byte // for a number or a length
}

func (p *packer) value(v lua.Value, depth int) {
	switch kind := v.Type(); {
	case kind == lua.TypeString:
		s, _ := v.AsString()
		p.out.AddBytes(packHeader(p.scratch[:0], len(s), 0xa0, 32, 0xd9)...)
		p.out.Add(s)
	case kind == lua.TypeNumber:
		n, _ := v.AsNumber()
		p.out.AddBytes(packNumber(p.scratch[:0], n)...)
	case kind == lua.TypeBoolean && v.Truthy():
		p.out.AddBytes(0xc3)
	case kind == lua.TypeBoolean:
		p.out.AddBytes(0xc2)
	case kind == lua.TypeTable && depth < packDepth:
		t, _ := v.AsTable()
		p.table(t, depth+1)
	default:
		p.out.AddBytes(0xc0)
	}
}

func (p *packer) table(t *lua.Table, depth int) {
	if longest, n := arrayLength(p.l, t); longest == n {
		p.out.AddBytes(packHeader(p.scratch[:0], n, 0x90, 16, 0xdc-1)...)
		for i := range n {
			p.value(t.Item(i+1), depth)
		}
		return
	}
	p.out.AddBytes(packHeader(p.scratch[:0], countEntries(p.l, t), 0x80, 16, 0xde-1)...)
	for k, v := range p.l.Pairs(t) {
		p.value(k, depth)
		p.value(v, depth)
	}
}

// packHeader appends a type and the length n. A length below limit is stored in the type byte
// small. Larger lengths take 1, 2 or 4 bytes after code, code+1 or code+2. Arrays and maps have no
// 1-byte form.
func packHeader(b []byte, n int, small byte, limit int, code byte) []byte {
	switch {
	case n < limit:
		return append(b, small|byte(n))
	case n < 1<<8 && code == 0xd9:
		return append(b, code, byte(n))
	case n < 1<<16:
		return binary.BigEndian.AppendUint16(append(b, code+1), uint16(n))
	}
	return binary.BigEndian.AppendUint32(append(b, code+2), uint32(n))
}

func packNumber(b []byte, v float64) []byte {
	if v != math.Trunc(v) || v < math.MinInt64 || v >= math.MaxInt64 {
		if short := float32(v); float64(short) == v {
			return binary.BigEndian.AppendUint32(append(b, 0xca), math.Float32bits(short))
		}
		return binary.BigEndian.AppendUint64(append(b, 0xcb), math.Float64bits(v))
	}
	switch n := int64(v); {
	case n >= 0 && n < 1<<7, n < 0 && n >= -32:
		return append(b, byte(n))
	case n >= 0 && n < 1<<8:
		return append(b, 0xcc, byte(n))
	case n >= 0 && n < 1<<16:
		return binary.BigEndian.AppendUint16(append(b, 0xcd), uint16(n))
	case n >= 0 && n < 1<<32:
		return binary.BigEndian.AppendUint32(append(b, 0xce), uint32(n))
	case n >= 0:
		return binary.BigEndian.AppendUint64(append(b, 0xcf), uint64(n))
	case n >= math.MinInt8:
		return append(b, 0xd0, byte(n))
	case n >= math.MinInt16:
		return binary.BigEndian.AppendUint16(append(b, 0xd1), uint16(n))
	case n >= math.MinInt32:
		return binary.BigEndian.AppendUint32(append(b, 0xd2), uint32(n))
	default:
		return binary.BigEndian.AppendUint64(append(b, 0xd3), uint64(n))
	}
}

// unpacker reads consecutive values. Malformed input raises a Lua error.
type unpacker struct {
	l  *lua.Thread
	b  string
	at int
}

func (r *unpacker) take(n int) string {
	if n < 0 || n > len(r.b)-r.at {
		panic(r.l.Errorf("Missing bytes in input."))
	}
	r.at += n
	return r.b[r.at-n : r.at]
}

// uint reads a number of n bytes.
func (r *unpacker) uint(n int) (v uint64) {
	for _, c := range []byte(r.take(n)) {
		v = v<<8 | uint64(c)
	}
	return v
}

func (r *unpacker) next(depth int) lua.Value {
	r.l.ChargeSteps(1)
	r.l.ChargeStack(depth)
	if depth > maxDataNesting {
		panic(r.l.Errorf("Bad data format in input."))
	}
	switch c := r.take(1)[0]; {
	case c < 0x80:
		return lua.Number(float64(c))
	case c >= 0xe0:
		return lua.Number(float64(int8(c)))
	case c < 0x90:
		return r.table(int(c&0x0f), true, depth)
	case c < 0xa0:
		return r.table(int(c&0x0f), false, depth)
	case c < 0xc0:
		return lua.String(r.take(int(c & 0x1f)))
	case c == 0xc2:
		return lua.Bool(false)
	case c == 0xc3:
		return lua.Bool(true)
	case c >= 0xc4 && c <= 0xc6: // bytes
		return lua.String(r.take(int(r.uint(1 << (c - 0xc4)))))
	case c == 0xca:
		return lua.Number(float64(math.Float32frombits(uint32(r.uint(4)))))
	case c == 0xcb:
		return lua.Number(math.Float64frombits(r.uint(8)))
	case c >= 0xcc && c <= 0xcf: // as in Redis, 2^63 and above wrap around
		return lua.Number(float64(int64(r.uint(1 << (c - 0xcc)))))
	case c >= 0xd0 && c <= 0xd3:
		n := 1 << (c - 0xd0)
		shift := 64 - 8*n
		return lua.Number(float64(int64(r.uint(n)<<shift) >> shift))
	case c >= 0xd9 && c <= 0xdb:
		return lua.String(r.take(int(r.uint(1 << (c - 0xd9)))))
	case c == 0xdc || c == 0xdd:
		return r.table(int(r.uint(2<<(c-0xdc))), false, depth)
	case c == 0xde || c == 0xdf:
		return r.table(int(r.uint(2<<(c-0xde))), true, depth)
	case c == 0xc0:
		return lua.Nil()
	}
	panic(r.l.Errorf("Bad data format in input."))
}

func (r *unpacker) table(n int, keys bool, depth int) lua.Value {
	fields := 0 // an array grows as in Redis, which determines its length if it contains nil
	if keys {
		fields = min(n, 32) // n comes from the input and is not trusted
	}
	t := r.l.NewTable(0, fields)
	for i := range n {
		key := lua.Int(i + 1)
		if keys {
			key = r.next(depth + 1)
		}
		r.l.RawSet(t, key, r.next(depth+1))
	}
	return t.Value()
}

package script

import (
	"encoding/binary"
	"math"

	lua "github.com/yuin/gopher-lua"
)

// packDepth is how deep tables are packed; below it nil stands for them.
const packDepth = 16

// msgpackLibrary is cmsgpack.
func msgpackLibrary(l *lua.LState) *lua.LTable {
	unpack := func(l *lua.LState, limit, offset int) int {
		b := []byte(l.CheckString(1))
		if offset < 0 || limit < 0 || offset > len(b) {
			l.RaiseError("Start offset %d greater than input length %d.", offset, len(b))
		}
		r := unpacker{l: l, b: b, at: offset}
		n := 0
		for ; r.at < len(b) && (limit == 0 || n < limit); n++ {
			l.Push(r.next(0))
		}
		if limit > 0 { // where to go on stands before them
			at := lua.LNumber(r.at)
			if r.at == len(b) {
				at = -1
			}
			l.Insert(at, l.GetTop()-n+1)
			n++
		}
		return n
	}
	return l.SetFuncs(l.NewTable(), map[string]lua.LGFunction{
		"pack": func(l *lua.LState) int {
			if l.GetTop() == 0 {
				l.RaiseError("bad argument #0 to 'pack' (MessagePack pack needs input.)")
			}
			var b []byte
			for i := 1; i <= l.GetTop(); i++ {
				b = pack(b, l.Get(i), 0)
			}
			l.Push(lua.LString(b))
			return 1
		},
		"unpack":       func(l *lua.LState) int { return unpack(l, 0, 0) },
		"unpack_one":   func(l *lua.LState) int { return unpack(l, 1, l.OptInt(2, 0)) },
		"unpack_limit": func(l *lua.LState) int { return unpack(l, l.CheckInt(2), l.OptInt(3, 0)) },
	})
}

func pack(b []byte, v lua.LValue, depth int) []byte {
	switch v := v.(type) {
	case lua.LString:
		return append(packHead(b, len(v), 0xa0, 32, 0xd9), v...)
	case lua.LNumber:
		return packNumber(b, float64(v))
	case lua.LBool:
		if v {
			return append(b, 0xc3)
		}
		return append(b, 0xc2)
	case *lua.LTable:
		if depth == packDepth {
			return append(b, 0xc0)
		}
		if longest, n := arrayLength(v); longest == n {
			b = packHead(b, n, 0x90, 16, 0xdc-1)
			for i := range n {
				b = pack(b, v.RawGetInt(i+1), depth+1)
			}
			return b
		}
		b = packHead(b, entries(v), 0x80, 16, 0xde-1)
		for k, e := range each(v) {
			b = pack(pack(b, k, depth+1), e, depth+1)
		}
		return b
	}
	return append(b, 0xc0)
}

// packHead writes a length: in the first byte below a limit, else behind a code, of which there is one each for 1, 2 and 4 bytes. Arrays and maps have none for 1.
func packHead(b []byte, n int, small byte, limit int, code byte) []byte {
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

// unpacker reads values one after the other. Damage raises an error.
type unpacker struct {
	l  *lua.LState
	b  []byte
	at int
}

func (r *unpacker) take(n int) []byte {
	if n < 0 || n > len(r.b)-r.at {
		r.l.RaiseError("Missing bytes in input.")
	}
	r.at += n
	return r.b[r.at-n : r.at]
}

// uint reads a number of n bytes.
func (r *unpacker) uint(n int) (v uint64) {
	for _, c := range r.take(n) {
		v = v<<8 | uint64(c)
	}
	return v
}

func (r *unpacker) next(depth int) lua.LValue {
	if depth > maxNesting {
		r.l.RaiseError("Bad data format in input.")
	}
	switch c := r.take(1)[0]; {
	case c < 0x80:
		return lua.LNumber(c)
	case c >= 0xe0:
		return lua.LNumber(int8(c))
	case c < 0x90:
		return r.table(int(c&0x0f), true, depth)
	case c < 0xa0:
		return r.table(int(c&0x0f), false, depth)
	case c < 0xc0:
		return lua.LString(r.take(int(c & 0x1f)))
	case c == 0xc2:
		return lua.LFalse
	case c == 0xc3:
		return lua.LTrue
	case c >= 0xc4 && c <= 0xc6: // bytes
		return lua.LString(r.take(int(r.uint(1 << (c - 0xc4)))))
	case c == 0xca:
		return lua.LNumber(math.Float32frombits(uint32(r.uint(4))))
	case c == 0xcb:
		return lua.LNumber(math.Float64frombits(r.uint(8)))
	case c >= 0xcc && c <= 0xcf:
		return lua.LNumber(r.uint(1 << (c - 0xcc)))
	case c >= 0xd0 && c <= 0xd3:
		n := 1 << (c - 0xd0)
		shift := 64 - 8*n
		return lua.LNumber(int64(r.uint(n)<<shift) >> shift)
	case c >= 0xd9 && c <= 0xdb:
		return lua.LString(r.take(int(r.uint(1 << (c - 0xd9)))))
	case c == 0xdc || c == 0xdd:
		return r.table(int(r.uint(2<<(c-0xdc))), false, depth)
	case c == 0xde || c == 0xdf:
		return r.table(int(r.uint(2<<(c-0xde))), true, depth)
	case c == 0xc0:
		return lua.LNil
	}
	r.l.RaiseError("Bad data format in input.")
	return lua.LNil
}

func (r *unpacker) table(n int, keys bool, depth int) lua.LValue {
	items, fields := min(n, 32), 0 // n is only what the input says
	if keys {
		items, fields = 0, items
	}
	t := r.l.CreateTable(items, fields)
	for i := range n {
		key := lua.LValue(lua.LNumber(i + 1))
		if keys {
			key = r.next(depth + 1)
		}
		if v := r.next(depth + 1); key != lua.LNil {
			t.RawSet(key, v)
		}
	}
	return t
}

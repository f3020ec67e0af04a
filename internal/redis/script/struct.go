package script

import (
	"bytes"
	"math"

	lua "github.com/yuin/gopher-lua"
)

// layout reads a format of the struct library, a letter at a time.
type layout struct {
	l     *lua.LState
	rest  string
	big   bool
	align int
}

// item is a letter with what belongs to it. Letters that only set something are taken on the way.
func (f *layout) item() (kind byte, size int, ok bool) {
	for len(f.rest) > 0 {
		c := f.rest[0]
		f.rest = f.rest[1:]
		switch c {
		case ' ':
		case '>', '<', '=':
			f.big = c == '>'
		case '!':
			if f.align = f.number(8); f.align&(f.align-1) != 0 || f.align == 0 {
				f.l.RaiseError("alignment is not a power of 2")
			}
		case 'b', 'B', 'x':
			return c, 1, true
		case 'h', 'H':
			return c, 2, true
		case 'l', 'L', 'T', 'd':
			return c, 8, true
		case 'f':
			return c, 4, true
		case 'i', 'I':
			size = f.number(4)
			if size > 32 || size == 0 {
				f.l.RaiseError("integral size %d is larger than limit of %d", size, 32)
			}
			return c, size, true
		case 'c':
			return c, f.number(1), true
		case 's':
			return c, 0, true
		default:
			f.l.RaiseError("invalid format option '%s'", string(c))
		}
	}
	return 0, 0, false
}

// number is the one that follows, or another.
func (f *layout) number(other int) int {
	n, digits := 0, 0
	for len(f.rest) > 0 && f.rest[0] >= '0' && f.rest[0] <= '9' {
		if n = 10*n + int(f.rest[0]-'0'); n > 1<<30 {
			f.l.RaiseError("integral size overflow")
		}
		f.rest = f.rest[1:]
		digits++
	}
	if digits == 0 {
		return other
	}
	return n
}

// padding is how many bytes an item needs before it at offset at.
func (f *layout) padding(kind byte, size, at int) int {
	if size == 0 || kind == 'c' || kind == 'x' {
		return 0
	}
	size = min(size, f.align)
	return (size - at%size) % size
}

func putInt(b []byte, v uint64, size int, big bool) []byte {
	at := len(b)
	for i := range size {
		c := byte(0)
		if i < 8 {
			c = byte(v >> (8 * i))
		} else if int64(v) < 0 {
			c = 0xff
		}
		b = append(b, c)
	}
	if big {
		for i, j := at, len(b)-1; i < j; i, j = i+1, j-1 {
			b[i], b[j] = b[j], b[i]
		}
	}
	return b
}

func takeInt(b []byte, big bool) (v uint64) {
	for i := range min(len(b), 8) {
		at := i
		if big {
			at = len(b) - 1 - i
		}
		v |= uint64(b[at]) << (8 * i)
	}
	return v
}

// structLibrary packs and unpacks binary records.
func structLibrary(l *lua.LState) *lua.LTable {
	return l.SetFuncs(l.NewTable(), map[string]lua.LGFunction{"pack": structPack, "unpack": structUnpack, "size": func(l *lua.LState) int {
		f := layout{l: l, rest: l.CheckString(1), align: 1}
		total := 0
		for kind, size, ok := f.item(); ok; kind, size, ok = f.item() {
			if kind == 's' || kind == 'c' && size == 0 {
				l.RaiseError("variable-size format in 'struct.size'")
			}
			total += f.padding(kind, size, total) + size
		}
		l.Push(lua.LNumber(total))
		return 1
	}})
}

func structPack(l *lua.LState) int {
	f := layout{l: l, rest: l.CheckString(1), align: 1}
	var b []byte
	arg := 2
	for kind, size, ok := f.item(); ok; kind, size, ok = f.item() {
		b = append(b, make([]byte, f.padding(kind, size, len(b)))...)
		switch kind {
		case 'x':
			b = append(b, 0)
			continue
		case 's':
			b = append(append(b, l.CheckString(arg)...), 0)
		case 'c':
			s := l.CheckString(arg)
			if size == 0 {
				size = len(s)
			}
			if len(s) < size {
				l.ArgError(arg, "string too short")
			}
			b = append(b, s[:size]...)
		case 'f':
			b = putInt(b, uint64(math.Float32bits(float32(l.CheckNumber(arg)))), size, f.big)
		case 'd':
			b = putInt(b, math.Float64bits(float64(l.CheckNumber(arg))), size, f.big)
		default:
			v := float64(l.CheckNumber(arg))
			n := uint64(int64(v))
			if v >= math.MaxInt64 {
				n = uint64(v)
			}
			b = putInt(b, n, size, f.big)
		}
		arg++
	}
	l.Push(lua.LString(b))
	return 1
}

func structUnpack(l *lua.LState) int {
	f := layout{l: l, rest: l.CheckString(1), align: 1}
	b, at := []byte(l.CheckString(2)), l.OptInt(3, 1)-1
	if at < 0 {
		l.ArgError(3, "offset must be 1 or greater")
	}
	n := 0
	last := lua.LValue(lua.LNil) // 'c0' takes its length from the number before it
	for kind, size, ok := f.item(); ok; kind, size, ok = f.item() {
		at += f.padding(kind, size, at)
		if kind == 'c' && size == 0 {
			length, is := last.(lua.LNumber)
			if !is || n == 0 {
				l.RaiseError("format 'c0' needs a previous size")
			}
			size = int(length)
			l.Pop(1)
			n--
		}
		if at > len(b) || size < 0 || size > len(b)-at {
			l.ArgError(2, "data string too short")
		}
		piece := b[at : at+size]
		switch kind {
		case 'x':
			at++
			continue
		case 's':
			end := bytes.IndexByte(b[at:], 0)
			if end < 0 {
				l.ArgError(2, "unfinished string in data")
			}
			last, size = lua.LString(b[at:at+end]), end+1
		case 'c':
			last = lua.LString(piece)
		case 'f':
			last = lua.LNumber(math.Float32frombits(uint32(takeInt(piece, f.big))))
		case 'd':
			last = lua.LNumber(math.Float64frombits(takeInt(piece, f.big)))
		case 'b', 'h', 'l', 'i':
			shift := 64 - 8*min(size, 8)
			last = lua.LNumber(int64(takeInt(piece, f.big)<<shift) >> shift)
		default:
			last = lua.LNumber(takeInt(piece, f.big))
		}
		l.Push(last)
		at += size
		n++
	}
	l.Push(lua.LNumber(at + 1))
	return n + 1
}

package script

import (
	"math"
	"strings"

	"repld/internal/lua"
)

// formatParser parses a format string of the struct library, one option at a time.
type formatParser struct {
	l         *lua.Thread
	rest      string
	bigEndian bool
	align     int
}

// nextOption returns the next data option and its size. It applies any byte order and alignment
// options that precede it.
func (f *formatParser) nextOption() (kind byte, size int, ok bool) {
	for len(f.rest) > 0 {
		f.l.ChargeSteps(1)
		c := f.rest[0]
		f.rest = f.rest[1:]
		switch c {
		case ' ':
		case '>', '<', '=':
			f.bigEndian = c == '>'
		case '!':
			if f.align = f.number(8); f.align&(f.align-1) != 0 || f.align == 0 {
				panic(f.l.Errorf("alignment %d is not a power of 2", f.align))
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
				panic(f.l.Errorf("integral size %d is larger than limit of %d", size, 32))
			}
			return c, size, true
		case 'c':
			return c, f.number(1), true
		case 's':
			return c, 0, true
		default:
			panic(f.l.ArgError(1, "invalid format option '"+string(rune(c))+"'"))
		}
	}
	return 0, 0, false
}

// number parses the decimal number that follows, or returns fallback if there is none.
func (f *formatParser) number(fallback int) int {
	n, digits := 0, 0
	for len(f.rest) > 0 && f.rest[0] >= '0' && f.rest[0] <= '9' {
		if n = 10*n + int(f.rest[0]-'0'); n > 1<<30 {
			panic(f.l.Errorf("integral size overflow"))
		}
		f.rest = f.rest[1:]
		f.l.ChargeSteps(1)
		digits++
	}
	if digits == 0 {
		return fallback
	}
	return n
}

// padding returns the number of alignment bytes that an item at offset at needs.
func (f *formatParser) padding(kind byte, size, at int) int {
	if size == 0 || kind == 'c' || kind == 'x' {
		return 0
	}
	mask := min(size, f.align) - 1 // as in Redis, even if size is not a power of two
	return (mask + 1 - at&mask) & mask
}

// putInt appends the low bytes of v. Beyond 8 bytes it pads with zeros, whatever the sign.
func putInt(b *lua.Buffer, v uint64, size int, big bool) {
	for i := range size {
		shift := 8 * i
		if big {
			shift = 8 * (size - 1 - i)
		}
		b.AddBytes(byte(v >> shift))
	}
}

func takeInt(b string, big bool) (v uint64) {
	for i := range min(len(b), 8) {
		at := i
		if big {
			at = len(b) - 1 - i
		}
		v |= uint64(b[at]) << (8 * i)
	}
	return v
}

// structLibrary builds the struct library, which packs and unpacks binary records.
func structLibrary(l *lua.Thread) *lua.Table {
	return l.NewLibrary(map[string]lua.Native{"pack": structPack, "unpack": structUnpack, "size": func(l *lua.Thread) int {
		f := formatParser{l: l, rest: l.CheckString(1), align: 1}
		total := 0
		for kind, size, ok := f.nextOption(); ok; kind, size, ok = f.nextOption() {
			if kind == 's' {
				panic(l.ArgError(1, "option 's' has no fixed size"))
			}
			if kind == 'c' && size == 0 {
				panic(l.ArgError(1, "option 'c0' has no fixed size"))
			}
			total += f.padding(kind, size, total) + size
		}
		return l.Return(lua.Int(total))
	}})
}

func structPack(l *lua.Thread) int {
	f := formatParser{l: l, rest: l.CheckString(1), align: 1}
	l.Push(lua.Nil()) // Redis reports a missing argument as nil
	b := l.NewBuffer(0)
	arg := 2
	for kind, size, ok := f.nextOption(); ok; kind, size, ok = f.nextOption() {
		putInt(&b, 0, f.padding(kind, size, b.Len()), f.bigEndian)
		switch kind {
		case 'x':
			b.AddBytes(0)
			continue
		case 's':
			b.Add(l.CheckString(arg))
			b.AddBytes(0)
		case 'c':
			s := l.CheckString(arg)
			if size == 0 {
				size = len(s)
			}
			if len(s) < size {
				panic(l.ArgError(arg, "string too short"))
			}
			b.Add(s[:size])
		case 'f':
			putInt(&b, uint64(math.Float32bits(float32(l.CheckNumber(arg)))), size, f.bigEndian)
		case 'd':
			putInt(&b, math.Float64bits(l.CheckNumber(arg)), size, f.bigEndian)
		default:
			putInt(&b, lua.ToUint64(l.CheckNumber(arg)), size, f.bigEndian)
		}
		arg++
	}
	return l.Return(b.Value())
}

func structUnpack(l *lua.Thread) int {
	f := formatParser{l: l, rest: l.CheckString(1), align: 1}
	b, at := l.CheckString(2), l.OptInt(3, 1)-1
	if at < 0 {
		panic(l.ArgError(3, "offset must be 1 or greater"))
	}
	n := 0
	for kind, size, ok := f.nextOption(); ok; kind, size, ok = f.nextOption() {
		at += f.padding(kind, size, at)
		if kind == 'c' && size == 0 {
			length, is := l.ToNumber(l.Pop())
			if !is || n == 0 {
				panic(l.Errorf("format 'c0' needs a previous size"))
			}
			size = int(lua.ToInt64(length))
			n--
		}
		if at > len(b) || size < 0 || size > len(b)-at {
			panic(l.ArgError(2, "data string too short"))
		}
		piece := b[at : at+size]
		var v lua.Value
		switch kind {
		case 'x':
			at++
			continue
		case 's':
			end := strings.IndexByte(b[at:], 0)
			if end < 0 {
				panic(l.Errorf("unfinished string in data"))
			}
			l.ChargeSteps(end)
			v, size = lua.String(b[at:at+end]), end+1
		case 'c':
			v = lua.String(piece)
		case 'f':
			v = lua.Number(float64(math.Float32frombits(uint32(takeInt(piece, f.bigEndian)))))
		case 'd':
			v = lua.Number(math.Float64frombits(takeInt(piece, f.bigEndian)))
		case 'b', 'h', 'l', 'i':
			shift := 64 - 8*min(size, 8)
			v = lua.Number(float64(int64(takeInt(piece, f.bigEndian)<<shift) >> shift))
		default:
			v = lua.Number(float64(takeInt(piece, f.bigEndian)))
		}
		l.Push(v)
		at += size
		n++
	}
	l.Push(lua.Int(at + 1))
	return n + 1
}

package script

import (
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// mostResults is how many values a function may return, or be given, at once.
const mostResults = 8000

// unpack is that of Lua, which returns no more than mostResults.
func unpack(l *lua.LState) int {
	t := l.CheckTable(1)
	from := l.OptInt(2, 1)
	to := l.OptInt(3, t.Len())
	if from > to {
		return 0
	}
	if to-from >= mostResults || to-from < 0 {
		l.RaiseError("too many results to unpack")
	}
	for i := from; i <= to; i++ {
		l.Push(t.RawGetInt(i))
	}
	return to - from + 1
}

// stringByte is string.byte, bounded as unpack is.
func stringByte(l *lua.LState) int {
	s := l.CheckString(1)
	from := place(l.OptInt(2, 1), len(s))
	to := min(place(l.OptInt(3, from), len(s)), len(s))
	from = max(from, 1)
	if to-from >= mostResults {
		l.RaiseError("string slice too long")
	}
	for i := from; i <= to; i++ {
		l.Push(lua.LNumber(s[i-1]))
	}
	return max(to-from+1, 0)
}

// place counts from the end if i is negative.
func place(i, n int) int {
	if i < 0 {
		return max(n+i+1, 0)
	}
	return i
}

// concat is table.concat.
func concat(l *lua.LState) int {
	t, between := l.CheckTable(1), l.OptString(2, "")
	from, to := l.OptInt(3, 1), 0
	if l.Get(4) == lua.LNil {
		to = t.Len()
	} else {
		to = l.CheckInt(4)
	}
	var b strings.Builder
	for i := from; i <= to; i++ {
		v := t.RawGetInt(i)
		text, ok := stringOf(v)
		if !ok {
			l.RaiseError("invalid value (%s) at index %d in table for 'concat'", v.Type(), i)
		}
		b.WriteString(text)
		if i < to {
			b.WriteString(between)
		}
	}
	l.Push(lua.LString(b.String()))
	return 1
}

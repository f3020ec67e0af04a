package script

import (
	"bytes"
	"iter"
	"math"
	"strconv"
	"strings"

	lua "github.com/yuin/gopher-lua"

	"repld/internal/redis/resp"
)

// number is v with so many digits, as C's %g writes it.
func number(v float64, digits int) string {
	if v == math.Trunc(v) && math.Abs(v) < 1e15 {
		return strconv.FormatInt(int64(v), 10)
	}
	switch {
	case math.IsInf(v, 1):
		return "inf"
	case math.IsInf(v, -1):
		return "-inf"
	case math.IsNaN(v):
		return "nan"
	}
	text := strconv.FormatFloat(v, 'g', digits, 64)
	mantissa, exponent, ok := strings.Cut(text, "e")
	if strings.Contains(mantissa, ".") {
		mantissa = strings.TrimRight(strings.TrimRight(mantissa, "0"), ".")
	}
	if ok {
		return mantissa + "e" + exponent
	}
	return mantissa
}

// maxNesting bounds how deep a reply may be.
const maxNesting = 100

// answer writes a value as Redis' conversion table has it: numbers lose their fraction, a table ends with its first nil.
func (e *Engine) answer(w *resp.Writer, v lua.LValue, depth int) {
	switch v := v.(type) {
	case lua.LString:
		w.Bulk([]byte(v))
	case lua.LNumber:
		w.Int(int64(v))
	case lua.LBool:
		switch {
		case e.version == 3:
			w.Bool(bool(v))
		case bool(v):
			w.Int(1)
		default:
			w.Null()
		}
	case *lua.LTable:
		e.answerTable(w, v, depth)
	default:
		w.Null()
	}
}

func (e *Engine) answerTable(w *resp.Writer, t *lua.LTable, depth int) {
	if depth > maxNesting {
		w.Error("ERR reached lua stack limit")
		return
	}
	if answerTyped(w, t) {
		return
	}
	if m, ok := t.RawGetString("map").(*lua.LTable); ok {
		w.Map(entries(m))
		for k, v := range each(m) {
			e.answer(w, k, depth+1)
			e.answer(w, v, depth+1)
		}
		return
	}
	if m, ok := t.RawGetString("set").(*lua.LTable); ok {
		w.Set(entries(m))
		for k := range each(m) {
			e.answer(w, k, depth+1)
		}
		return
	}
	n := 0
	for t.RawGetInt(n+1) != lua.LNil {
		n++
	}
	w.Array(n)
	for i := range n {
		e.answer(w, t.RawGetInt(i+1), depth+1)
	}
}

// answerTyped writes a table whose one field tells the type of a reply without parts.
func answerTyped(w *resp.Writer, t *lua.LTable) bool {
	if text, ok := t.RawGetString("err").(lua.LString); ok {
		w.Error(oneLine(strings.TrimPrefix(string(text), "-")))
		return true
	}
	if text, ok := t.RawGetString("ok").(lua.LString); ok {
		w.Simple(oneLine(string(text)))
		return true
	}
	if v, ok := t.RawGetString("double").(lua.LNumber); ok {
		w.Double(float64(v))
		return true
	}
	if digits, ok := t.RawGetString("big_number").(lua.LString); ok {
		if w.Proto() == 3 {
			w.Raw([]byte("(" + oneLine(string(digits)) + "\r\n"))
		} else {
			w.BulkString(oneLine(string(digits)))
		}
		return true
	}
	if v, ok := t.RawGetString("verbatim_string").(*lua.LTable); ok {
		format, known := v.RawGetString("format").(lua.LString)
		text, ok := v.RawGetString("string").(lua.LString)
		if known && ok {
			w.Verbatim((string(format) + "   ")[:3], string(text))
			return true
		}
	}
	return false
}

func entries(t *lua.LTable) (n int) {
	for range each(t) {
		n++
	}
	return n
}

// each walks a table in the order that next has: that of LTable.ForEach is another one each time.
func each(t *lua.LTable) iter.Seq2[lua.LValue, lua.LValue] {
	return func(yield func(k, v lua.LValue) bool) {
		for k, v := t.Next(lua.LNil); k != lua.LNil; k, v = t.Next(k) {
			if !yield(k, v) {
				return
			}
		}
	}
}

// value turns a reply into what scripts see: in RESP2 nil is false, a status or an error a table with one field. What only RESP3 has is a table that names the type.
func value(l *lua.LState, reply []byte) (v lua.LValue, rest []byte) {
	line, rest, _ := bytes.Cut(reply, []byte("\r\n"))
	if len(line) == 0 {
		return lua.LNil, nil
	}
	body := line[1:]
	switch line[0] {
	case '+':
		return field(l, "ok", string(body)), rest
	case '-':
		return field(l, "err", string(body)), rest
	case '(':
		return field(l, "big_number", string(body)), rest
	case '_':
		return lua.LNil, rest
	case '#':
		return lua.LBool(string(body) == "t"), rest
	case ',':
		n, _ := strconv.ParseFloat(string(body), 64) // written by us, as are the others
		return table(l, "double", lua.LNumber(n)), rest
	case ':':
		n, _ := resp.ParseInt(body)
		return lua.LNumber(n), rest
	}
	n, _ := strconv.Atoi(string(body))
	switch {
	case n < 0:
		return lua.LFalse, rest
	case line[0] == '$':
		return lua.LString(rest[:n]), rest[n+2:]
	case line[0] == '=':
		text := field(l, "format", string(rest[:3]))
		text.RawSetString("string", lua.LString(rest[4:n]))
		return table(l, "verbatim_string", text), rest[n+2:]
	case line[0] == '%':
		return pairs(l, n, rest)
	}
	return elements(l, n, rest, line[0] == '~')
}

func pairs(l *lua.LState, n int, rest []byte) (lua.LValue, []byte) {
	t := l.CreateTable(0, n)
	for range n {
		var k, v lua.LValue
		k, rest = value(l, rest)
		v, rest = value(l, rest)
		t.RawSet(k, v)
	}
	return table(l, "map", t), rest
}

func elements(l *lua.LState, n int, rest []byte, set bool) (v lua.LValue, _ []byte) {
	t := l.CreateTable(n, 0)
	for i := range n {
		if v, rest = value(l, rest); set {
			t.RawSet(v, lua.LTrue)
		} else {
			t.RawSetInt(i+1, v) // not Append: an element may be nil
		}
	}
	if set {
		return table(l, "set", t), rest
	}
	return t, rest
}

func field(l *lua.LState, name, text string) *lua.LTable { return table(l, name, lua.LString(text)) }

// table makes one with a single field.
func table(l *lua.LState, name string, v lua.LValue) *lua.LTable {
	t := l.CreateTable(0, 1)
	t.RawSetString(name, v)
	return t
}

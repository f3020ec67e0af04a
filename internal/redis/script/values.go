package script

import (
	"bytes"
	"strconv"
	"strings"

	"repld/internal/base/largevalue"
	"repld/internal/lua"
	"repld/internal/redis/resp"
)

// maxNesting bounds how deep a reply may be.
const maxNesting = 100

// bulkOverhead bounds what RESP adds to a string.
const bulkOverhead = 14

// writeValue converts a Lua value to a reply by the Redis rules: numbers are truncated to integers,
// and an array ends at its first nil.
func (e *Engine) writeValue(w *resp.Writer, v lua.Value, depth int) {
	if w.Overflow() { // the reply will be dropped, and a cyclic table could take forever
		return
	}
	e.l.ChargeSteps(1)
	switch v.Type() {
	case lua.TypeString:
		s, _ := v.AsString()
		e.writeString(w, s)
	case lua.TypeNumber:
		n, _ := v.AsNumber()
		w.Int(lua.ToInt64(n))
	case lua.TypeBoolean:
		switch {
		case e.version == 3:
			w.Bool(v.Truthy())
		case v.Truthy():
			w.Int(1)
		default:
			w.Null()
		}
	case lua.TypeTable:
		t, _ := v.AsTable()
		e.writeTable(w, t, depth)
	default:
		w.Null()
	}
}

func (e *Engine) writeString(w *resp.Writer, s string) {
	if len(s) < largevalue.Threshold || len(s) > w.Limit() {
		e.l.ChargeSteps(len(s))
		w.BulkString(s)
		return
	}
	w.BulkHead(len(s))
	w.Grow(len(s) + 2)
	for piece := range e.l.ChargedSegments(s) {
		w.Raw([]byte(piece))
	}
	w.Raw([]byte("\r\n"))
}

func (e *Engine) writeTable(w *resp.Writer, t *lua.Table, depth int) {
	if depth > maxNesting {
		w.Error("ERR reached lua stack limit")
		return
	}
	if start := w.Len(); e.writeTypedScalar(w, t) {
		e.l.ChargeSteps(w.Len() - start)
		return
	}
	if m, ok := t.Field("map").AsTable(); ok {
		w.Map(countEntries(e.l, m))
		for k, v := range e.l.Pairs(m) {
			e.writeValue(w, k, depth+1)
			e.writeValue(w, v, depth+1)
		}
		return
	}
	if m, ok := t.Field("set").AsTable(); ok {
		w.Set(countEntries(e.l, m))
		for k := range e.l.Pairs(m) {
			e.writeValue(w, k, depth+1)
		}
		return
	}
	n, size := 0, 0
	for item := t.Item(1); !item.IsNil(); item = t.Item(n + 1) {
		e.l.ChargeSteps(1)
		n++
		if item.Type() == lua.TypeString {
			s, _ := item.AsString()
			size += len(s) + bulkOverhead
		}
	}
	w.Array(n)
	if size >= largevalue.Threshold && size <= w.Limit() {
		w.Grow(size) // growing in steps takes up to two and a half times as much
	}
	for i := 0; i < n && !w.Overflow(); i++ {
		e.writeValue(w, t.Item(i+1), depth+1)
	}
}

// writeTypedScalar writes a table that represents a scalar reply, such as {ok=…} or {double=…}. It
// returns false for other tables.
func (e *Engine) writeTypedScalar(w *resp.Writer, t *lua.Table) bool {
	if text, ok := t.Field("err").AsString(); ok {
		w.Error(oneLine(strings.TrimPrefix(text, "-")))
		return true
	}
	if text, ok := t.Field("ok").AsString(); ok {
		w.Simple(oneLine(text))
		return true
	}
	if v, ok := t.Field("double").AsNumber(); ok {
		w.Double(v, e.reported)
		return true
	}
	if digits, ok := t.Field("big_number").AsString(); ok {
		if w.Proto() == 3 {
			w.Raw([]byte("(" + oneLine(digits) + "\r\n"))
		} else {
			w.BulkString(oneLine(digits))
		}
		return true
	}
	if v, ok := t.Field("verbatim_string").AsTable(); ok {
		format, known := v.Field("format").AsString()
		text, ok := v.Field("string").AsString()
		if known && ok {
			w.Verbatim((format[:min(len(format), 3)] + "   ")[:3], text)
			return true
		}
	}
	return false
}

func countEntries(l *lua.Thread, t *lua.Table) (n int) {
	for range l.Pairs(t) {
		n++
	}
	return n
}

func stringList(l *lua.Thread, list [][]byte) lua.Value {
	t := l.NewTable(len(list), 0)
	for i, s := range list {
		l.RawSet(t, lua.Int(i+1), l.NewString(s))
	}
	return t.Value()
}

// replyToLua converts the first RESP value in reply to a Lua value. A RESP2 null becomes false, and
// a status or error becomes a table with one field. Most RESP3 types become a table whose field
// names the type.
func replyToLua(l *lua.Thread, reply []byte) (v lua.Value, rest []byte) {
	line, rest, _ := bytes.Cut(reply, []byte("\r\n"))
	if len(line) == 0 {
		return lua.Nil(), nil
	}
	body := line[1:]
	switch line[0] {
	case '+':
		return stringFieldTable(l, "ok", string(body)), rest
	case '-':
		return stringFieldTable(l, "err", string(body)), rest
	case '(':
		return stringFieldTable(l, "big_number", string(body)), rest
	case '_':
		return lua.Nil(), rest
	case '#':
		return lua.Bool(string(body) == "t"), rest
	case ',':
		// The reply comes from this server, so it is well-formed.
		n, _ := strconv.ParseFloat(string(body), 64)
		return singleFieldTable(l, "double", lua.Number(n)), rest
	case ':':
		n, _ := resp.ParseInt(body)
		return lua.Number(float64(n)), rest
	}
	n, _ := strconv.Atoi(string(body))
	switch {
	case n < 0:
		return lua.Bool(false), rest
	case line[0] == '$':
		return l.NewString(rest[:n]), rest[n+2:]
	case line[0] == '=':
		t := l.NewTable(0, 2)
		l.RawSetField(t, "format", l.NewString(rest[:3]))
		l.RawSetField(t, "string", l.NewString(rest[4:n]))
		return singleFieldTable(l, "verbatim_string", t.Value()), rest[n+2:]
	case line[0] == '%':
		return mapToLua(l, n, rest)
	}
	return arrayToLua(l, n, rest, line[0] == '~')
}

func mapToLua(l *lua.Thread, n int, rest []byte) (lua.Value, []byte) {
	t := l.NewTable(0, n)
	for range n {
		var k, v lua.Value
		k, rest = replyToLua(l, rest)
		v, rest = replyToLua(l, rest)
		l.RawSet(t, k, v)
	}
	return singleFieldTable(l, "map", t.Value()), rest
}

func arrayToLua(l *lua.Thread, n int, rest []byte, set bool) (v lua.Value, _ []byte) {
	t := l.NewTable(n, 0)
	for i := range n {
		if v, rest = replyToLua(l, rest); set {
			l.RawSet(t, v, lua.Bool(true))
		} else {
			l.RawSet(t, lua.Int(i+1), v)
		}
	}
	if set {
		return singleFieldTable(l, "set", t.Value()), rest
	}
	return t.Value(), rest
}

func stringFieldTable(l *lua.Thread, name, text string) lua.Value {
	return singleFieldTable(l, name, lua.String(text))
}

// singleFieldTable returns the table {[name] = v}.
func singleFieldTable(l *lua.Thread, name string, v lua.Value) lua.Value {
	t := l.NewTable(0, 1)
	l.RawSetField(t, name, v)
	return t.Value()
}

package script

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"

	lua "github.com/yuin/gopher-lua"
)

// cjson is the library of that name. What a script sets is forgotten when it ends.
type cjson struct {
	jsonSettings
	null *lua.LUserData
}

type jsonSettings struct {
	encodeDepth, decodeDepth int
	digits                   int    // of numbers
	safe, ratio              int    // an array with holes is refused above this length if it is so many times as long as it has elements …
	convert                  string // … or written as an object, if this is "on"
	invalid                  string // what becomes of numbers that JSON does not have: "off" refuses them, "on" writes them, "null"
}

var jsonDefaults = jsonSettings{encodeDepth: 1000, decodeDepth: 1000, digits: 14, safe: 10, ratio: 2, convert: "off", invalid: "off"}

// open makes the table that scripts see.
func (c *cjson) open(l *lua.LState) *lua.LTable {
	c.null = l.NewUserData()
	t := l.SetFuncs(l.NewTable(), map[string]lua.LGFunction{
		"encode":                  c.encode,
		"decode":                  c.decode,
		"encode_max_depth":        func(l *lua.LState) int { return setNumber(l, 1, &c.encodeDepth, 1, math.MaxInt32) },
		"decode_max_depth":        func(l *lua.LState) int { return setNumber(l, 1, &c.decodeDepth, 1, math.MaxInt32) },
		"encode_number_precision": func(l *lua.LState) int { return setNumber(l, 1, &c.digits, 1, 14) },
		"encode_invalid_numbers":  func(l *lua.LState) int { return setWord(l, 1, &c.invalid, "null") },
		"encode_sparse_array": func(l *lua.LState) int {
			l.SetTop(3) // results are put behind the arguments
			return setWord(l, 1, &c.convert) + setNumber(l, 2, &c.ratio, 0, math.MaxInt32) + setNumber(l, 3, &c.safe, 0, math.MaxInt32)
		},
		// No buffer is kept, and what is not JSON is not read.
		"encode_keep_buffer":     func(l *lua.LState) int { l.Push(lua.LFalse); return 1 },
		"decode_invalid_numbers": func(l *lua.LState) int { l.Push(lua.LFalse); return 1 },
	})
	t.RawSetString("null", c.null)
	return t
}

// setNumber takes argument i as a setting, if it is given, and returns the setting.
func setNumber(l *lua.LState, i int, setting *int, lo, hi int) int {
	if l.Get(i) != lua.LNil {
		v := l.CheckInt(i)
		if v < lo || v > hi {
			l.ArgError(i, fmt.Sprintf("expected integer between %d and %d", lo, hi))
		}
		*setting = v
	}
	l.Push(lua.LNumber(*setting))
	return 1
}

// setWord is setNumber for "on" and "off", which may be given as booleans, and others.
func setWord(l *lua.LState, i int, setting *string, others ...string) int {
	switch v := l.Get(i).(type) {
	case *lua.LNilType:
	case lua.LBool:
		if *setting = "off"; v {
			*setting = "on"
		}
	default:
		word := l.CheckString(i)
		if word != "on" && word != "off" && !slices.Contains(others, word) {
			l.ArgError(i, "invalid option '"+word+"'")
		}
		*setting = word
	}
	if *setting == "on" || *setting == "off" {
		l.Push(lua.LBool(*setting == "on"))
	} else {
		l.Push(lua.LString(*setting))
	}
	return 1
}

func (c *cjson) encode(l *lua.LState) int {
	if l.GetTop() != 1 {
		l.RaiseError("expected 1 argument")
	}
	b, err := c.append(nil, l.Get(1), 0)
	if err != nil {
		l.RaiseError("%s", err.Error())
	}
	l.Push(lua.LString(b))
	return 1
}

func (c *cjson) decode(l *lua.LState) int {
	text := l.CheckString(1)
	d := json.NewDecoder(bytes.NewReader([]byte(text)))
	d.UseNumber()
	v, err := c.read(l, d, 0)
	if err == nil {
		if _, more := d.Token(); !errors.Is(more, io.EOF) {
			err = problem("Expected the end but found more")
		}
	}
	if err != nil {
		l.RaiseError("%s", err.Error())
	}
	l.Push(v)
	return 1
}

func (c *cjson) append(b []byte, v lua.LValue, depth int) ([]byte, error) {
	switch v := v.(type) {
	case lua.LString:
		return appendText(b, string(v)), nil
	case lua.LNumber:
		if math.IsNaN(float64(v)) || math.IsInf(float64(v), 0) {
			switch c.invalid {
			case "off":
				return b, problem("Cannot serialise number: must not be NaN or Inf")
			case "null":
				return append(b, "null"...), nil
			}
		}
		return append(b, number(float64(v), c.digits)...), nil
	case lua.LBool:
		return strconv.AppendBool(b, bool(v)), nil
	case *lua.LTable:
		return c.appendTable(b, v, depth+1)
	case *lua.LUserData:
		if v == c.null {
			return append(b, "null"...), nil
		}
	}
	if v == lua.LNil {
		return append(b, "null"...), nil
	}
	return b, problemf("Cannot serialise %s: type not supported", v.Type())
}

// arrayLength is how long a table is as an array, -1 if it is none.
func arrayLength(t *lua.LTable) (longest, n int) {
	for k := range each(t) {
		i, ok := k.(lua.LNumber)
		if !ok || i < 1 || i != lua.LNumber(math.Trunc(float64(i))) {
			return -1, n
		}
		longest = max(longest, int(i))
		n++
	}
	return longest, n
}

func (c *cjson) appendTable(b []byte, t *lua.LTable, depth int) (_ []byte, err error) {
	if depth > c.encodeDepth {
		return b, problemf("Cannot serialise, excessive nesting (%d)", depth)
	}
	longest, n := arrayLength(t)
	if c.ratio > 0 && longest > c.safe && longest > n*c.ratio {
		if c.convert == "off" {
			return b, problem("Cannot serialise table: excessively sparse array")
		}
		longest = -1
	}
	if longest > 0 {
		b = append(b, '[')
		for i := 1; i <= longest && err == nil; i++ {
			if i > 1 {
				b = append(b, ',')
			}
			b, err = c.append(b, t.RawGetInt(i), depth)
		}
		return append(b, ']'), err
	}
	return c.appendObject(b, t, depth)
}

func (c *cjson) appendObject(b []byte, t *lua.LTable, depth int) (_ []byte, err error) {
	b = append(b, '{')
	first := true
	for k, v := range each(t) {
		if !first {
			b = append(b, ',')
		}
		first = false
		switch k := k.(type) {
		case lua.LString:
			b = appendText(b, string(k))
		case lua.LNumber:
			b = append(append(append(b, '"'), number(float64(k), c.digits)...), '"')
		default:
			return b, problem("Cannot serialise table: table key must be a number or string")
		}
		if b, err = c.append(append(b, ':'), v, depth); err != nil {
			return b, err
		}
	}
	return append(b, '}'), nil
}

// appendText quotes a string as cjson does: bytes that are no UTF-8 stay what they are.
func appendText(b []byte, s string) []byte {
	b = append(b, '"')
	for i := range len(s) {
		switch c := s[i]; {
		case c == '"' || c == '\\' || c == '/':
			b = append(b, '\\', c)
		case c == '\b':
			b = append(b, `\b`...)
		case c == '\t':
			b = append(b, `\t`...)
		case c == '\n':
			b = append(b, `\n`...)
		case c == '\f':
			b = append(b, `\f`...)
		case c == '\r':
			b = append(b, `\r`...)
		case c < 0x20 || c == 0x7f:
			b = fmt.Appendf(b, `\u%04x`, c)
		default:
			b = append(b, c)
		}
	}
	return append(b, '"')
}

func (c *cjson) read(l *lua.LState, d *json.Decoder, depth int) (lua.LValue, error) {
	token, err := d.Token()
	if err != nil {
		return nil, problemf("Expected value but found invalid token: %v", err)
	}
	if _, deeper := token.(json.Delim); deeper && depth >= c.decodeDepth {
		return nil, problemf("Found too many nested data structures (%d)", depth+1)
	}
	switch v := token.(type) {
	case string:
		return lua.LString(v), nil
	case json.Number:
		n, err := strconv.ParseFloat(string(v), 64)
		return lua.LNumber(n), err
	case bool:
		return lua.LBool(v), nil
	case json.Delim:
		t := l.CreateTable(1, 1) // NewTable makes room for 32 of each
		for i := 1; d.More(); i++ {
			key := lua.LValue(lua.LNumber(i))
			if v == '{' {
				if key, err = c.read(l, d, depth+1); err != nil {
					return nil, err
				}
			}
			element, err := c.read(l, d, depth+1)
			if err != nil {
				return nil, err
			}
			t.RawSet(key, element)
		}
		_, err := d.Token()
		return t, err
	}
	return c.null, nil
}

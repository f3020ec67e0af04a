package script

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"repld/internal/lua"
)

func (c *cjson) encode(l *lua.Thread) int {
	checkOneArgument(l)
	e := jsonEncoder{c, l, l.NewBuffer(64)}
	e.value(l.Arg(1), 0)
	return l.Return(e.out.Value())
}

type jsonEncoder struct {
	*cjson
	l   *lua.Thread
	out lua.Buffer
}

func (e *jsonEncoder) value(v lua.Value, depth int) {
	switch v.Type() {
	case lua.TypeString:
		s, _ := v.AsString()
		e.text(s)
	case lua.TypeNumber:
		n, _ := v.AsNumber()
		e.number(n)
	case lua.TypeBoolean:
		e.out.Add(strconv.FormatBool(v.Truthy()))
	case lua.TypeTable:
		t, _ := v.AsTable()
		e.table(t, depth+1)
	case lua.TypeNil, lua.TypeUserdata:
		e.out.Add("null")
	default:
		panic(e.l.Errorf("Cannot serialise %s: type not supported", v.Type()))
	}
}

func (e *jsonEncoder) number(n float64) {
	switch invalid := math.IsNaN(n) || math.IsInf(n, 0); {
	case invalid && e.encodeInvalid == "off":
		panic(e.l.Errorf("Cannot serialise number: must not be NaN or Inf"))
	case invalid && e.encodeInvalid == "null":
		e.out.Add("null")
	case math.IsNaN(n):
		e.out.Add("nan")
	default:
		e.out.AddNumber(n, e.digits)
	}
}

// arrayLength returns the largest key of a table and the number of its keys. longest is -1 unless
// all keys are positive integers.
func arrayLength(l *lua.Thread, t *lua.Table) (longest, n int) {
	for k := range l.Pairs(t) {
		i, ok := k.AsNumber()
		if !ok || i < 1 || i > math.MaxInt32 || i != math.Trunc(i) {
			return -1, n
		}
		longest = max(longest, int(i))
		n++
	}
	return longest, n
}

func (e *jsonEncoder) table(t *lua.Table, depth int) {
	if depth > min(e.encodeDepth, maxDataNesting) {
		panic(e.l.Errorf("Cannot serialise, excessive nesting (%d)", depth))
	}
	e.l.ChargeStack(depth)
	if t.Meta != nil && t.Meta.Field(arrayMark).Truthy() {
		n := 0
		for ; !t.Item(n + 1).IsNil(); n++ {
			e.l.ChargeSteps(1)
		}
		e.array(t, n, depth)
		return
	}
	longest, n := arrayLength(e.l, t)
	sparse := e.ratio > 0 && longest > e.safe && longest > n*e.ratio
	if sparse && e.convert == "off" {
		panic(e.l.Errorf("Cannot serialise table: excessively sparse array"))
	}
	if sparse || longest <= 0 {
		e.object(t, depth)
		return
	}
	e.array(t, longest, depth)
}

func (e *jsonEncoder) array(t *lua.Table, length, depth int) {
	e.out.AddByte('[')
	for i := range length {
		if i > 0 {
			e.out.AddByte(',')
		}
		e.value(t.Item(i+1), depth)
	}
	e.out.AddByte(']')
}

func (e *jsonEncoder) object(t *lua.Table, depth int) {
	e.out.AddByte('{')
	start := e.out.Len()
	for k, v := range e.l.Pairs(t) {
		if e.out.Len() > start {
			e.out.AddByte(',')
		}
		if s, ok := k.AsString(); ok {
			e.text(s)
		} else if n, ok := k.AsNumber(); ok {
			e.out.AddByte('"')
			e.number(n)
			e.out.AddByte('"')
		} else {
			panic(e.l.Errorf("Cannot serialise %s: table key must be a number or string", k.Type()))
		}
		e.out.AddByte(':')
		e.value(v, depth)
	}
	e.out.AddByte('}')
}

// text quotes a string. Bytes that are not UTF-8 are copied unchanged.
func (e *jsonEncoder) text(s string) {
	e.out.AddByte('"')
	copied := 0
	for i := range len(s) {
		e.l.ChargeSteps(1)
		c := s[i]
		if c >= ' ' && c != '"' && c != '\\' && c != '/' && c != 0x7f {
			continue
		}
		e.out.Add(s[copied:i])
		copied = i + 1
		if at := strings.IndexByte(jsonEscaped, c); at >= 0 {
			e.out.AddBytes('\\', jsonEscapes[at])
		} else {
			e.out.Add(fmt.Sprintf(`\u%04x`, c))
		}
	}
	e.out.Add(s[copied:])
	e.out.AddByte('"')
}

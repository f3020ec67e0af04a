package script

import (
	"errors"
	"math"
	"strconv"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// open makes the globals that scripts see.
func (e *Engine) open() {
	l := e.l
	for _, lib := range []struct {
		name string
		open lua.LGFunction
	}{{lua.BaseLibName, lua.OpenBase}, {lua.TabLibName, lua.OpenTable}, {lua.StringLibName, lua.OpenString}, {lua.MathLibName, lua.OpenMath}, {lua.CoroutineLibName, lua.OpenCoroutine}} {
		l.Push(l.NewFunction(lib.open))
		l.Push(lua.LString(lib.name))
		l.Call(1, 0)
	}
	all := l.Get(lua.GlobalsIndex).(*lua.LTable)
	e.shut = l.NewTable()
	e.shut.Metatable = e.guard(l.NewTable())
	seen := l.NewTable()
	keep := func(names ...string) {
		for _, n := range names {
			seen.RawSetString(n, all.RawGetString(n))
		}
	}
	keep("assert", "error", "ipairs", "next", "pairs", "rawequal", "rawget", "select", "type", "xpcall", "_VERSION")
	seen.RawSetString("pcall", l.NewFunction(protected(all.RawGetString("pcall").(*lua.LFunction).GFunction)))
	seen.RawSetString("unpack", l.NewFunction(unpack))
	seen.RawSetString("tostring", l.NewFunction(toString))
	seen.RawSetString("tonumber", l.NewFunction(toNumber))
	seen.RawSetString("getmetatable", l.NewFunction(getMetatable))
	seen.RawSetString("setmetatable", l.NewFunction(e.unlessShut(setMetatable)))
	seen.RawSetString("rawset", l.NewFunction(e.unlessShut(rawSet)))
	seen.RawSetString("loadstring", l.NewFunction(e.loadString))
	seen.RawSetString("load", l.NewFunction(e.loadString))
	for _, name := range []string{"collectgarbage", "gcinfo"} { // they answer only
		seen.RawSetString(name, l.NewFunction(func(l *lua.LState) int { l.Push(lua.LNumber(0)); return 1 }))
	}
	library := func(name string, table *lua.LTable) { seen.RawSetString(name, e.sealed(table)) }
	text := all.RawGetString(lua.StringLibName).(*lua.LTable)
	e.patterns(text)
	text.RawSetString("byte", l.NewFunction(stringByte))
	text.RawSetString("dump", lua.LNil)
	text.RawSetString("__index", lua.LNil) // the interpreter has made it the metatable of strings, which would show it unguarded
	l.SetMetatable(lua.LString(""), e.guard(text))
	library("string", text)
	tables := all.RawGetString(lua.TabLibName).(*lua.LTable)
	tables.RawSetString("concat", l.NewFunction(concat))
	tables.RawSetString("insert", l.NewFunction(e.unlessShut(tables.RawGetString("insert").(*lua.LFunction).GFunction)))
	library("table", tables)
	numbers := all.RawGetString(lua.MathLibName).(*lua.LTable)
	numbers.RawSetString("huge", lua.LNumber(math.Inf(1)))
	numbers.RawSetString("random", l.NewFunction(e.random))
	numbers.RawSetString("randomseed", l.NewFunction(e.seed))
	library("math", numbers)
	library("coroutine", all.RawGetString(lua.CoroutineLibName).(*lua.LTable))
	library("redis", e.redis())
	library("cjson", e.json.open(l))
	library("cmsgpack", msgpackLibrary(l))
	library("struct", structLibrary(l))
	library("bit", bitLibrary(l))
	for _, v := range []lua.LValue{lua.LNil, lua.LFalse, lua.LNumber(0)} { // the interpreter's own words do not say what was called
		l.SetMetatable(v, uncallable(l, v.Type()))
	}
	strict := l.NewTable()
	strict.RawSetString("__index", l.NewFunction(e.missing))
	l.SetMetatable(seen, strict)
	e.env = e.guard(seen)
	e.scripts = l.NewTable()
	e.scripts.Metatable = e.env
	registers := e.registers()
	l.SetMetatable(registers, strict)
	loads := l.NewTable()
	loads.RawSetString("redis", e.sealed(registers))
	l.SetMetatable(loads, strict)
	e.loads = e.guard(loads)
}

func uncallable(l *lua.LState, t lua.LValueType) *lua.LTable {
	meta := l.NewTable()
	meta.RawSetString("__call", l.NewFunction(func(l *lua.LState) int {
		l.RaiseError("attempt to call a %s value", t)
		return 0
	}))
	return meta
}

// missing is asked for globals that there are not.
func (e *Engine) missing(l *lua.LState) int {
	if l.Get(2) == lua.LString("_G") && e.registered == nil {
		l.Push(e.globals)
		return 1
	}
	l.RaiseError("Script attempted to access nonexistent global variable '%s'", l.Get(2).String())
	return 0
}

// guard is the metatable of a table that shows another one and cannot be changed: a later script must not find what an earlier one left.
func (e *Engine) guard(shown *lua.LTable) *lua.LTable {
	meta := e.l.NewTable()
	meta.RawSetString("__index", shown)
	meta.RawSetString("__metatable", e.shut)
	meta.RawSetString("__newindex", e.l.NewFunction(readOnly))
	return meta
}

func (e *Engine) sealed(library *lua.LTable) *lua.LTable {
	front := e.l.NewTable()
	front.Metatable = e.guard(library)
	return front
}

func readOnly(l *lua.LState) int {
	l.RaiseError("%s", errReadOnly)
	return 0
}

const errReadOnly = "Attempt to modify a readonly table"

// isShut reports whether a table has a guard.
func (e *Engine) isShut(t *lua.LTable) bool {
	m, ok := t.Metatable.(*lua.LTable)
	return ok && m.RawGetString("__metatable") == e.shut
}

// protected is pcall, which tells the text of an error that is a table, as those of commands are.
func protected(call lua.LGFunction) lua.LGFunction {
	return func(l *lua.LState) int {
		n := call(l)
		if n == 2 && l.Get(-2) == lua.LFalse {
			if t, ok := l.Get(-1).(*lua.LTable); ok {
				if text, ok := t.RawGetString("err").(lua.LString); ok {
					l.Pop(1)
					l.Push(text)
				}
			}
		}
		return n
	}
}

// unlessShut is a function that changes its first argument past any guard, for tables that have none.
func (e *Engine) unlessShut(change lua.LGFunction) lua.LGFunction {
	return func(l *lua.LState) int {
		if e.isShut(l.CheckTable(1)) {
			l.Error(lua.LString(errReadOnly), 0)
		}
		return change(l)
	}
}

// getMetatable keeps to itself those of uncallable, which all scripts share.
func getMetatable(l *lua.LState) int {
	switch v := l.CheckAny(1).(type) {
	case *lua.LTable, lua.LString:
		l.Push(l.GetMetatable(v))
	default:
		l.Push(lua.LNil)
	}
	return 1
}

func setMetatable(l *lua.LState) int {
	t := l.CheckTable(1)
	l.CheckTypes(2, lua.LTNil, lua.LTTable)
	if m, ok := t.Metatable.(*lua.LTable); ok && m.RawGetString("__metatable") != lua.LNil {
		l.RaiseError("cannot change a protected metatable")
	}
	t.Metatable = l.Get(2)
	l.SetTop(1)
	return 1
}

func rawSet(l *lua.LState) int {
	t := l.CheckTable(1)
	l.RawSet(t, l.CheckAny(2), l.CheckAny(3))
	l.SetTop(1)
	return 1
}

// loadString compiles text with the globals of the script.
func (e *Engine) loadString(l *lua.LState) int {
	proto, _, err := compile(l.CheckString(1), l.OptString(2, "string"))
	if err != nil {
		l.Push(lua.LNil)
		l.Push(lua.LString(err.Error()))
		return 2
	}
	fn := l.NewFunctionFromProto(proto)
	fn.Env = e.globals
	l.Push(fn)
	return 1
}

// toNumber is tonumber.
func toNumber(l *lua.LState) int {
	v, ok := 0.0, false
	if base := l.OptInt(2, 10); base == 10 {
		v, ok = numberOf(l.CheckAny(1))
	} else {
		digits := strings.TrimPrefix(strings.ToLower(strings.TrimSpace(l.CheckString(1))), "0x")
		n, err := strconv.ParseUint(digits, base, 64)
		v, ok = float64(n), !errors.Is(err, strconv.ErrSyntax)
	}
	if ok {
		l.Push(lua.LNumber(v))
	} else {
		l.Push(lua.LNil)
	}
	return 1
}

// numberOf is a value that Lua takes for a number; texts are read as C does.
func numberOf(v lua.LValue) (float64, bool) {
	if n, ok := v.(lua.LNumber); ok {
		return float64(n), true
	}
	s, ok := v.(lua.LString)
	if !ok {
		return 0, false
	}
	text := strings.TrimSpace(string(s))
	if strings.HasPrefix(strings.ToLower(text), "0x") && !strings.ContainsAny(text, "pP") {
		text += "p0" // Go wants the exponent
	}
	n, err := strconv.ParseFloat(text, 64)
	return n, !errors.Is(err, strconv.ErrSyntax) && !strings.Contains(text, "_")
}

// toString writes numbers as Lua does, with 14 digits.
func toString(l *lua.LState) int {
	if n, ok := l.CheckAny(1).(lua.LNumber); ok {
		l.Push(lua.LString(number(float64(n), 14)))
		return 1
	}
	l.Push(l.ToStringMeta(l.Get(1)))
	return 1
}

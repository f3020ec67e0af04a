package lua

import (
	"fmt"
	"strconv"
	"strings"
)

func (t *Thread) openLibraries() {
	t.nextPair, t.nextItem = &Function{native: baseNext}, &Function{native: ipairsNext}
	t.globals = t.NewLibrary(map[string]Native{
		"assert":         baseAssert,
		"collectgarbage": baseCollectGarbage,
		"error":          baseError,
		"gcinfo":         baseCollectGarbage,
		"getmetatable":   baseGetMetatable,
		"ipairs":         baseIpairs,
		"load":           baseLoad,
		"loadstring":     baseLoadString,
		"next":           baseNext,
		"pairs":          basePairs,
		"pcall":          PCall,
		"rawequal":       baseRawEqual,
		"rawget":         baseRawGet,
		"rawset":         baseRawSet,
		"select":         baseSelect,
		"setmetatable":   baseSetMetatable,
		"tonumber":       baseToNumber,
		"tostring":       baseToString,
		"type":           baseType,
		"unpack":         baseUnpack,
		"xpcall":         baseXPCall,
	})
	t.RawSetField(t.globals, "_G", t.globals.Value())
	t.RawSetField(t.globals, "_VERSION", String("Lua 5.1"))
	t.RawSetField(t.globals, "coroutine", coroutineLibrary(t).Value())
	t.RawSetField(t.globals, "math", mathLibrary(t).Value())
	t.RawSetField(t.globals, "string", stringLibrary(t).Value())
	t.RawSetField(t.globals, "table", tableLibrary(t).Value())
	t.stringMeta = t.NewTable(0, 1)
	t.RawSetField(t.stringMeta, "__index", t.globals.Field("string"))
	t.stringMeta.ReadOnly = true
}

func baseAssert(t *Thread) int {
	if !t.checkAny(1).Truthy() {
		panic(t.errorAt(1, String(t.optString(2, "assertion failed!"))))
	}
	return t.NumArgs()
}

// baseCollectGarbage does nothing: the collector belongs to the whole process.
func baseCollectGarbage(t *Thread) int { return t.Return(Int(0)) }

func baseError(t *Thread) int {
	if level := t.OptInt(2, 1); level > 0 {
		panic(t.errorAt(level, t.Arg(1)))
	}
	panic(t.NewError(t.Arg(1)))
}

// PCall is Lua's pcall. Its results replace its arguments.
func PCall(t *Thread) int {
	f, base := t.checkAny(1), t.base
	if raised := t.try(base, func() { t.callNested(f, base+1) }); raised != nil {
		return t.Return(Bool(false), raised.Value)
	}
	t.stack[base] = Bool(true)
	return t.NumArgs()
}

// baseXPCall calls the handler after unwinding. Only the debug library could tell the difference.
func baseXPCall(t *Thread) int {
	handler := t.checkAny(2)
	t.setTop(t.base + 1)
	if n := PCall(t); t.Arg(1).Truthy() {
		return n
	}
	v := t.Arg(2)
	for range maxNested { // the handler also handles its own errors
		raised := t.try(t.base, func() { v = t.Call(handler, v) })
		if raised == nil {
			return t.Return(Bool(false), v)
		}
		v = raised.Value
	}
	return t.Return(Bool(false), String("error in error handling"))
}

func baseGetMetatable(t *Thread) int {
	meta := t.metatable(t.checkAny(1))
	if meta == nil {
		return t.Return(Nil())
	}
	if substitute := meta.Field("__metatable"); !substitute.IsNil() {
		return t.Return(substitute)
	}
	return t.Return(meta.Value())
}

func baseSetMetatable(t *Thread) int {
	tab := t.checkTable(1)
	meta, ok := t.Arg(2).AsTable()
	switch {
	case t.NumArgs() < 2 || !ok && !t.Arg(2).IsNil():
		panic(t.ArgError(2, "nil or table expected"))
	case !t.metamethod(tab.Value(), "__metatable").IsNil():
		panic(t.Errorf("cannot change a protected metatable"))
	case tab.ReadOnly:
		panic(t.runtimeError(readOnlyMessage))
	}
	t.beforeChange(tab)
	tab.Meta = meta
	return t.Return(tab.Value())
}

func baseNext(t *Thread) int { return t.pushPairAfter(t.checkTable(1), t.Arg(2)) }

func basePairs(t *Thread) int {
	return t.Return(t.nextPair.Value(), t.checkTable(1).Value(), Nil())
}

func ipairsNext(t *Thread) int { return t.pushItemAfter(t.checkTable(1), t.CheckInt(2)) }

func baseIpairs(t *Thread) int {
	return t.Return(t.nextItem.Value(), t.checkTable(1).Value(), Int(0))
}

func baseRawEqual(t *Thread) int { return t.Return(Bool(t.rawEqual(t.checkAny(1), t.checkAny(2)))) }

func baseRawGet(t *Thread) int {
	tab, key := t.checkTable(1), t.checkAny(2)
	t.chargeString(key)
	return t.Return(tab.get(key))
}

func baseRawSet(t *Thread) int {
	t.RawSet(t.checkTable(1), t.checkAny(2), t.checkAny(3))
	return t.Return(t.Arg(1))
}

func baseSelect(t *Thread) int {
	n := t.NumArgs()
	if s, _ := t.Arg(1).AsString(); strings.HasPrefix(s, "#") {
		return t.Return(Int(n - 1))
	}
	first := t.CheckInt(1)
	if first < 0 {
		first += n
	}
	if first < 1 {
		panic(t.ArgError(1, "index out of range"))
	}
	return max(n-first, 0)
}

func baseUnpack(t *Thread) int {
	tab := t.checkTable(1)
	from, to := t.OptInt(2, 1), t.OptInt(3, t.tableLength(tab))
	if to-from >= maxResults {
		panic(t.Errorf("too many results to unpack"))
	}
	for i := from; i <= to; i++ {
		t.Push(tab.Item(i))
	}
	return max(to-from+1, 0)
}

func baseType(t *Thread) int { return t.Return(String(string(t.checkAny(1).Type()))) }

func baseToNumber(t *Thread) int {
	var n float64
	var ok bool
	if base := t.OptInt(2, 10); base == 10 {
		n, ok = t.ToNumber(t.checkAny(1))
	} else {
		digits := t.trimNumeral(t.CheckString(1))
		if base < 2 || base > 36 {
			panic(t.ArgError(2, "base out of range"))
		}
		n, ok = parseUnsigned(digits, base)
	}
	if !ok {
		return t.Return(Nil())
	}
	return t.Return(Number(n))
}

func baseToString(t *Thread) int {
	v := t.checkAny(1)
	if handler := t.metamethod(v, "__tostring"); !handler.IsNil() {
		return t.Return(t.Call(handler, v))
	}
	return t.Return(String(rawToString(v)))
}

// rawToString is tostring without metamethods.
func rawToString(v Value) string {
	if s, ok := v.ToString(); ok {
		return s
	}
	switch ref := v.ref.(type) {
	case nil:
		return "nil"
	case bool:
		return strconv.FormatBool(ref)
	case nullTag:
		return "userdata: (nil)"
	default:
		return fmt.Sprintf("%s: %p", v.Type(), ref)
	}
}

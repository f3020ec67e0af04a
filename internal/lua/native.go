package lua

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// NewLibrary returns a table of native functions.
func (t *Thread) NewLibrary(functions map[string]Native) *Table {
	tab := t.NewTable(0, len(functions))
	for _, name := range slices.Sorted(maps.Keys(functions)) {
		fn := &Function{native: functions[name], library: true}
		t.RawSetField(tab, name, fn.Value())
	}
	return tab
}

// Return pushes the results of a native function and returns their number.
func (t *Thread) Return(results ...Value) int {
	for _, v := range results {
		t.Push(v)
	}
	t.ChargeSteps(len(results))
	return len(results)
}

// NumArgs returns the number of arguments of the running native function. Values that the function
// has pushed count as further arguments.
func (t *Thread) NumArgs() int { return len(t.stack) - t.base }

// Arg returns argument i, counted from 1, or nil if there is none.
func (t *Thread) Arg(i int) Value {
	if i > t.NumArgs() {
		return Nil()
	}
	return t.stack[t.base+i-1]
}

// SetArg replaces argument i, which must exist.
func (t *Thread) SetArg(i int, v Value) { t.stack[t.base+i-1] = v }

// ArgError returns an error about argument i. It names the function as the caller did.
func (t *Thread) ArgError(i int, problem string) *Error {
	var callee varOrigin
	if n := len(t.frames); n >= 2 && t.frames[n-2].site != nil {
		callee = t.frames[n-2].site.callee
	}
	if callee.kind == "method" {
		if i--; i == 0 {
			return t.Errorf("calling '%s' on bad self (%s)", callee.name, problem)
		}
	}
	return t.Errorf("bad argument #%d to '%s' (%s)", i, cmp.Or(callee.name, "?"), problem)
}

func (t *Thread) argTypeError(i int, want Type) *Error {
	got := "no value"
	if i <= t.NumArgs() {
		got = string(t.Arg(i).Type())
	}
	return t.ArgError(i, fmt.Sprintf("%s expected, got %s", want, got))
}

func (t *Thread) checkAny(i int) Value {
	if i > t.NumArgs() {
		panic(t.ArgError(i, "value expected"))
	}
	return t.Arg(i)
}

func (t *Thread) checkTable(i int) *Table {
	tab, ok := t.Arg(i).AsTable()
	if !ok {
		panic(t.argTypeError(i, TypeTable))
	}
	return tab
}

func (t *Thread) checkFunction(i int) Value {
	if t.Arg(i).Type() != TypeFunction {
		panic(t.argTypeError(i, TypeFunction))
	}
	return t.Arg(i)
}

// CheckString converts argument i to a string, or raises an error.
func (t *Thread) CheckString(i int) string {
	s, ok := t.Arg(i).ToString()
	if !ok {
		panic(t.argTypeError(i, TypeString))
	}
	return s
}

func (t *Thread) optString(i int, fallback string) string {
	if t.Arg(i).IsNil() {
		return fallback
	}
	return t.CheckString(i)
}

// CheckNumber converts argument i to a number, or raises an error.
func (t *Thread) CheckNumber(i int) float64 {
	n, ok := t.ToNumber(t.Arg(i))
	if !ok {
		panic(t.argTypeError(i, TypeNumber))
	}
	return n
}

// CheckInt is CheckNumber, truncated to the 32 bits of a C int.
func (t *Thread) CheckInt(i int) int { return int(int32(ToInt64(t.CheckNumber(i)))) }

// OptInt is CheckInt for an argument that may be nil or absent.
func (t *Thread) OptInt(i, fallback int) int {
	if t.Arg(i).IsNil() {
		return fallback
	}
	return t.CheckInt(i)
}

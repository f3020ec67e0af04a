package lua

import "unsafe"

// Value is a Lua value. The zero Value is nil. Making a Value never allocates.
type Value struct {
	_ [0]func() // forbids ==, which would compare strings by address

	// ref is nil, bool, numberTag, nullTag, *byte (the data of a string), *Table, *Function or
	// *Thread. The slot of a boxed variable holds a *Value, which scripts never see.
	ref any
	n   float64 // the number, or the length of the string
}

type (
	numberTag struct{}
	nullTag   struct{}
)

// Nil returns nil.
func Nil() Value { return Value{} }

// Null returns the only userdata value, which libraries use as a nil that tables can hold.
func Null() Value { return Value{ref: nullTag{}} }

// Bool returns a boolean.
func Bool(b bool) Value { return Value{ref: b} }

// Number returns a number.
func Number(n float64) Value { return Value{ref: numberTag{}, n: n} }

// Int returns a number.
func Int(n int) Value { return Number(float64(n)) }

// String returns a string.
func String(s string) Value { return Value{ref: unsafe.StringData(s), n: float64(len(s))} }

// ownedString returns b as a string without copying it. b must not change afterwards.
func ownedString(b []byte) Value { return Value{ref: unsafe.SliceData(b), n: float64(len(b))} }

// IsNil reports whether v is nil.
func (v Value) IsNil() bool { return v.ref == nil }

// Truthy reports whether v is neither nil nor false.
func (v Value) Truthy() bool {
	if b, ok := v.ref.(bool); ok {
		return b
	}
	return v.ref != nil
}

func (v Value) isNumber() bool {
	_, ok := v.ref.(numberTag)
	return ok
}

func (v Value) isString() bool {
	_, ok := v.ref.(*byte)
	return ok
}

// isStringOrNumber reports whether ToString accepts v.
func (v Value) isStringOrNumber() bool { return v.isString() || v.isNumber() }

// AsNumber returns v if it is a number.
func (v Value) AsNumber() (float64, bool) {
	if v.isNumber() {
		return v.n, true
	}
	return 0, false
}

// AsString returns v if it is a string.
func (v Value) AsString() (string, bool) {
	if data, ok := v.ref.(*byte); ok {
		return unsafe.String(data, int(v.n)), true
	}
	return "", false
}

// AsTable returns v if it is a table.
func (v Value) AsTable() (*Table, bool) {
	tab, ok := v.ref.(*Table)
	return tab, ok
}

// AsFunction returns v if it is a function.
func (v Value) AsFunction() (*Function, bool) {
	fn, ok := v.ref.(*Function)
	return fn, ok
}

// ToString returns v if it is a string, and formats it if it is a number.
func (v Value) ToString() (string, bool) {
	if v.isNumber() {
		var scratch [MaxNumberLen]byte
		return string(AppendNumber(scratch[:0], v.n, numberDigits)), true
	}
	return v.AsString()
}

// rawEqual is equality without metamethods.
func (v Value) rawEqual(other Value) bool {
	if v.n != other.n {
		return false
	}
	if a, ok := v.AsString(); ok {
		b, ok := other.AsString()
		return ok && a == b
	}
	return v.ref == other.ref
}

// Type is the type of a value, by its name in Lua.
type Type string

// The types of values.
const (
	TypeNil      Type = "nil"
	TypeBoolean  Type = "boolean"
	TypeNumber   Type = "number"
	TypeString   Type = "string"
	TypeTable    Type = "table"
	TypeFunction Type = "function"
	TypeThread   Type = "thread"
	TypeUserdata Type = "userdata"
)

// Type returns the type of v.
func (v Value) Type() Type {
	switch v.ref.(type) {
	case nil:
		return TypeNil
	case bool:
		return TypeBoolean
	case numberTag:
		return TypeNumber
	case *byte:
		return TypeString
	case *Table:
		return TypeTable
	case *Function:
		return TypeFunction
	case *Thread:
		return TypeThread
	}
	return TypeUserdata
}

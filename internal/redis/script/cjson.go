package script

import (
	"fmt"
	"math"
	"slices"

	"repld/internal/lua"
)

// cjson holds the settings of the library of that name. They are reset for each script.
type cjson struct {
	encodeDepth, decodeDepth int
	digits                   int // precision of encoded numbers

	// An array is too sparse if it is longer than safe, and longer than ratio times the number of
	// its elements. It is then written as an object if convert is "on", and refused otherwise.
	safe, ratio int
	convert     string

	// How NaN and infinities are treated: "on" allows them, "off" rejects them, and "null" writes
	// null.
	encodeInvalid, decodeInvalid string

	markArrays string // "on": decoded arrays get a metatable with arrayMark
	keepBuffer string // has no effect
}

var jsonDefaults = cjson{
	encodeDepth: 1000, decodeDepth: 1000, digits: 14, safe: 10, ratio: 2, convert: "off",
	encodeInvalid: "off", decodeInvalid: "on", markArrays: "off", keepBuffer: "on",
}

// arrayMark is the field of a metatable that makes its tables encode as arrays, even if empty.
const arrayMark = "__is_cjson_array"

// newLibrary builds the cjson table that scripts use.
func (c *cjson) newLibrary(l *lua.Thread) *lua.Table {
	number := func(setting *int, hi int) lua.Native {
		return func(l *lua.Thread) int { return l.Return(updateIntSetting(l, 1, setting, 1, hi)) }
	}
	word := func(setting *string, others ...string) lua.Native {
		return func(l *lua.Thread) int { return l.Return(updateEnumSetting(l, 1, setting, others...)) }
	}
	t := l.NewLibrary(map[string]lua.Native{
		"encode":                  c.encode,
		"decode":                  c.decode,
		"encode_max_depth":        number(&c.encodeDepth, math.MaxInt32),
		"decode_max_depth":        number(&c.decodeDepth, math.MaxInt32),
		"encode_number_precision": number(&c.digits, 14),
		"encode_invalid_numbers":  word(&c.encodeInvalid, "null"),
		"decode_invalid_numbers":  word(&c.decodeInvalid),
		"encode_keep_buffer":      word(&c.keepBuffer),
		"encode_sparse_array": func(l *lua.Thread) int {
			return l.Return(updateEnumSetting(l, 1, &c.convert),
				updateIntSetting(l, 2, &c.ratio, 0, math.MaxInt32), updateIntSetting(l, 3, &c.safe, 0, math.MaxInt32))
		},
		"decode_array_with_array_mt": word(&c.markArrays),
		"new": func(l *lua.Thread) int {
			settings := jsonDefaults
			return l.Return(settings.newLibrary(l).Value())
		},
	})
	l.RawSetField(t, "null", lua.Null())
	return t
}

// updateIntSetting stores argument i in *setting, if it is given, and returns the current value.
func updateIntSetting(l *lua.Thread, i int, setting *int, lo, hi int) lua.Value {
	v := l.OptInt(i, *setting)
	if v < lo || v > hi {
		panic(l.ArgError(i, fmt.Sprintf("expected integer between %d and %d", lo, hi)))
	}
	*setting = v
	return lua.Int(v)
}

// updateEnumSetting is like updateIntSetting for a setting that is "on", "off" or one of others.
// Booleans are accepted for "on" and "off".
func updateEnumSetting(l *lua.Thread, i int, setting *string, others ...string) lua.Value {
	switch v := l.Arg(i); v.Type() {
	case lua.TypeNil:
	case lua.TypeBoolean:
		if *setting = "off"; v.Truthy() {
			*setting = "on"
		}
	default:
		word := l.CheckString(i)
		if word != "on" && word != "off" && !slices.Contains(others, word) {
			panic(l.ArgError(i, fmt.Sprintf("invalid option '%.200s'", word)))
		}
		*setting = word
	}
	if *setting == "on" || *setting == "off" {
		return lua.Bool(*setting == "on")
	}
	return lua.String(*setting)
}

func checkOneArgument(l *lua.Thread) {
	if l.NumArgs() != 1 {
		panic(l.ArgError(1, "expected 1 argument"))
	}
}

// In a JSON string, a backslash followed by jsonEscapes[i] represents jsonEscaped[i].
const (
	jsonEscapes = `"\/bfnrt`
	jsonEscaped = "\"\\/\b\f\n\r\t"
)

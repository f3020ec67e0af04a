package script

import (
	"regexp"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"repld/internal/lua"
)

// decode does not use encoding/json, which cannot be interrupted and replaces invalid UTF-8.
func (c *cjson) decode(l *lua.Thread) int {
	checkOneArgument(l)
	d := jsonDecoder{cjson: c, l: l, input: l.CheckString(1)}
	if len(d.input) >= 2 && (d.input[0] == 0 || d.input[1] == 0) {
		panic(l.Errorf("JSON parser does not support UTF-16 or UTF-32"))
	}
	d.next()
	v := d.value(0)
	d.expect(jsonEnd, "the end")
	return l.Return(v)
}

// jsonToken is a kind of token, or a lexical error.
type jsonToken uint8

const (
	jsonObjectBegin jsonToken = iota + 1
	jsonObjectEnd
	jsonArrayBegin
	jsonArrayEnd
	jsonColon
	jsonComma
	jsonString
	jsonNumber
	jsonBoolean
	jsonNull
	jsonEnd
	jsonBadToken
	jsonBadNumber
	jsonBadEscape
	jsonBadUnicode
	jsonUnfinished
)

// jsonTokenNames has the names that Redis uses in error messages.
var jsonTokenNames = [...]string{
	jsonObjectBegin: "T_OBJ_BEGIN",
	jsonObjectEnd:   "T_OBJ_END",
	jsonArrayBegin:  "T_ARR_BEGIN",
	jsonArrayEnd:    "T_ARR_END",
	jsonColon:       "T_COLON",
	jsonComma:       "T_COMMA",
	jsonString:      "T_STRING",
	jsonNumber:      "T_NUMBER",
	jsonBoolean:     "T_BOOLEAN",
	jsonNull:        "T_NULL",
	jsonEnd:         "T_END",
	jsonBadToken:    "invalid token",
	jsonBadNumber:   "invalid number",
	jsonBadEscape:   "invalid escape code",
	jsonBadUnicode:  "invalid unicode escape code",
	jsonUnfinished:  "unexpected end of string",
}

var jsonPunctuation = [256]jsonToken{
	'{': jsonObjectBegin, '}': jsonObjectEnd, '[': jsonArrayBegin, ']': jsonArrayEnd,
	':': jsonColon, ',': jsonComma,
}

// nonstandardNumber matches the beginning of a number that C accepts and JSON does not.
var nonstandardNumber = regexp.MustCompile(`(?i)^(\+|-?(0[x0-9]|inf|nan))`)

type jsonDecoder struct {
	*cjson
	l     *lua.Thread
	input string
	pos   int

	token   jsonToken
	start   int       // offset of the token, or of the error in it
	literal lua.Value // the value of the token
}

func (d *jsonDecoder) value(depth int) lua.Value {
	switch d.token {
	case jsonString, jsonNumber, jsonBoolean, jsonNull:
		v := d.literal
		d.next()
		return v
	case jsonArrayBegin:
		return d.table(jsonArrayEnd, "comma or array end", depth+1)
	case jsonObjectBegin:
		return d.table(jsonObjectEnd, "comma or object end", depth+1)
	default:
		panic(d.unexpected("value"))
	}
}

// maxCollected is how many elements are read before their table is made. Most tables then never
// have to grow.
const maxCollected = 32

// table reads an array or an object. separator describes what may follow an element.
func (d *jsonDecoder) table(end jsonToken, separator string, depth int) lua.Value {
	if depth > min(d.decodeDepth, maxDataNesting) {
		panic(d.l.Errorf("Found too many nested data structures (%d) at character %d", depth, d.pos))
	}
	d.l.ChargeStack(depth)
	d.next()
	n := 0
	for ; d.token != end && n < maxCollected; n++ {
		key, v := d.element(end, separator, n, depth)
		d.l.Push(key)
		d.l.Push(v)
	}
	t := d.l.PopTable(n)
	for ; d.token != end; n++ {
		key, v := d.element(end, separator, n, depth)
		d.l.RawSet(t, key, v)
	}
	d.next()
	if end == jsonArrayEnd && d.markArrays == "on" {
		t.Meta = d.l.NewTable(0, 1)
		d.l.RawSetField(t.Meta, arrayMark, lua.Bool(true))
		t.Meta.ReadOnly = true
	}
	return t.Value()
}

// element reads the element with index i of an array or an object.
func (d *jsonDecoder) element(end jsonToken, separator string, i, depth int) (key, v lua.Value) {
	if i > 0 {
		d.expect(jsonComma, separator)
	}
	key = lua.Int(i + 1)
	if end == jsonObjectEnd {
		key = d.literal
		d.expect(jsonString, "object key string")
		d.expect(jsonColon, "colon")
	}
	return key, d.value(depth)
}

func (d *jsonDecoder) expect(token jsonToken, description string) {
	if d.token != token {
		panic(d.unexpected(description))
	}
	d.next()
}

func (d *jsonDecoder) unexpected(want string) *lua.Error {
	found := jsonTokenNames[d.token]
	return d.l.Errorf("Expected %s but found %s at character %d", want, found, d.start+1)
}

// peek returns the byte at the position, or 0 at the end. As in Redis, a zero byte ends the input.
func (d *jsonDecoder) peek() byte {
	if d.pos == len(d.input) {
		return 0
	}
	return d.input[d.pos]
}

func (d *jsonDecoder) skip(prefix string) bool {
	if !strings.HasPrefix(d.input[d.pos:], prefix) {
		return false
	}
	d.pos += len(prefix)
	return true
}

// next reads a token.
func (d *jsonDecoder) next() {
	d.l.ChargeSteps(1)
	c := d.peek()
	for ; c == ' ' || c == '\t' || c == '\n' || c == '\r'; c = d.peek() {
		d.l.ChargeSteps(1)
		d.pos++
	}
	switch d.start = d.pos; {
	case c == 0:
		d.token = jsonEnd
	case jsonPunctuation[c] != 0:
		d.token = jsonPunctuation[c]
		d.pos++
	case c == '"':
		d.pos++
		if d.token = d.scanString(); d.token != jsonString {
			d.start = d.pos
		}
	case c >= '0' && c <= '9':
		d.token = d.scanNumber()
	case d.skip("true"), d.skip("false"):
		d.token, d.literal = jsonBoolean, lua.Bool(c == 't')
	case d.skip("null"):
		d.token, d.literal = jsonNull, lua.Null()
	default:
		d.token = d.scanNumber()
	}
}

func (d *jsonDecoder) scanNumber() jsonToken {
	rest, lenient := d.input[d.pos:], d.decodeInvalid == "on"
	if rest[0] == '-' || rest[0] >= '0' && rest[0] <= '9' {
		if !lenient && nonstandardNumber.MatchString(rest) {
			return jsonBadNumber
		}
	} else if !lenient || !nonstandardNumber.MatchString(rest) {
		return jsonBadToken
	}
	n, length := lua.ScanNumber(rest)
	if length == 0 {
		return jsonBadNumber
	}
	d.l.ChargeSteps(length)
	d.pos, d.literal = d.pos+length, lua.Number(n)
	return jsonNumber
}

// scanString reads a string after its opening quote. After an error, the position is that of the
// error.
func (d *jsonDecoder) scanString() jsonToken {
	if d.scanPlainString() {
		return jsonString
	}
	out := d.l.NewBuffer(0)
	for {
		from, c := d.pos, d.peek()
		for ; c != '"' && c != '\\' && c != 0; c = d.peek() {
			d.l.ChargeSteps(1)
			d.pos++
		}
		out.Add(d.input[from:d.pos])
		switch rest := d.input[d.pos:]; {
		case c == 0:
			return jsonUnfinished
		case d.skip(`"`):
			d.literal = out.Value()
			return jsonString
		case strings.HasPrefix(rest, `\u`):
			r, length := unicodeEscape(rest)
			if length == 0 {
				return jsonBadUnicode
			}
			out.Add(string(r))
			d.pos += length
		case len(rest) > 1 && strings.Contains(jsonEscapes, rest[1:2]):
			out.AddBytes(jsonEscaped[strings.IndexByte(jsonEscapes, rest[1])])
			d.pos += 2
		default:
			return jsonBadEscape
		}
	}
}

// scanPlainString is like scanString for a short string without escapes. It reads nothing of any
// other. The string is copied, so that a script that keeps it does not keep the whole input.
func (d *jsonDecoder) scanPlainString() bool {
	const maxPlain = 256
	rest := d.input[d.pos:]
	for i := range min(len(rest), maxPlain) {
		switch rest[i] {
		case '"':
			d.l.ChargeBytes(i)
			d.literal = lua.String(strings.Clone(rest[:i]))
			d.pos += i + 1
			return true
		case '\\', 0:
			return false
		}
	}
	return false
}

const unicodeEscapeLen = len(`\u0000`)

// unicodeEscape decodes the escape or surrogate pair that s begins with. The length is 0 if it is
// invalid.
func unicodeEscape(s string) (r rune, length int) {
	r, ok := codeUnit(s)
	if !ok {
		return 0, 0
	}
	if !utf16.IsSurrogate(r) {
		return r, unicodeEscapeLen
	}
	low, _ := codeUnit(s[unicodeEscapeLen:])
	if r = utf16.DecodeRune(r, low); r == utf8.RuneError {
		return 0, 0
	}
	return r, 2 * unicodeEscapeLen
}

func codeUnit(s string) (rune, bool) {
	if len(s) < unicodeEscapeLen || !strings.HasPrefix(s, `\u`) {
		return 0, false
	}
	n, err := strconv.ParseUint(s[2:unicodeEscapeLen], 16, 16)
	return rune(n), err == nil
}

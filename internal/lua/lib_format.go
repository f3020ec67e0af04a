package lua

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// formatSpec is a conversion specification of C's printf.
type formatSpec struct {
	flags     string
	width     int
	precision int // -1 if absent
	verb      byte
}

// directiveSteps is charged for a directive, which can produce hundreds of digits.
const directiveSteps = 32

func stringFormat(t *Thread) int {
	format, arg := t.CheckString(1), 1
	b := t.NewBuffer(len(format) + MaxNumberLen)
	for {
		literal, rest, found := strings.Cut(format, "%")
		b.Add(literal)
		if !found {
			return t.Return(b.Value())
		}
		if format, found = strings.CutPrefix(rest, "%"); found {
			b.Add("%")
			continue
		}
		if arg++; arg > t.NumArgs() {
			panic(t.ArgError(arg, "no value"))
		}
		t.ChargeSteps(directiveSteps)
		var d formatSpec
		format = d.parse(t, rest)
		b.Add(d.format(t, arg))
	}
}

// parse reads the directive that follows a %, and returns the rest of s.
func (d *formatSpec) parse(t *Thread, s string) string {
	const allFlags = "-+ #0"
	n := 0
	for n < len(s) && strings.IndexByte(allFlags, s[n]) >= 0 {
		if n++; n > len(allFlags) {
			panic(t.Errorf("invalid format (repeated flags)"))
		}
	}
	d.flags, d.precision = s[:n], -1
	d.width, s = cutTwoDigits(s[n:])
	if strings.HasPrefix(s, ".") {
		d.precision, s = cutTwoDigits(s[1:])
	}
	if s == "" {
		panic(t.Errorf("invalid option '%%' to 'format'"))
	}
	if d.verb = s[0]; isDigit(d.verb) {
		panic(t.Errorf("invalid format (width or precision too long)"))
	}
	return s[1:]
}

func cutTwoDigits(s string) (n int, rest string) {
	for i := 0; i < 2 && s != "" && isDigit(s[0]); i++ {
		n, s = 10*n+int(s[0]-'0'), s[1:]
	}
	return n, s
}

func (d *formatSpec) hasFlag(flag byte) bool { return strings.IndexByte(d.flags, flag) >= 0 }

func (d *formatSpec) format(t *Thread, arg int) string {
	switch d.verb {
	case 'c':
		return truncateAtNUL(d.pad(string([]byte{byte(t.CheckInt(arg))})))
	case 'd', 'i':
		digits, negative := strings.CutPrefix(strconv.FormatInt(ToInt64(t.CheckNumber(arg)), 10), "-")
		return d.formatInteger(d.sign(negative), digits)
	case 'u':
		return d.formatInteger("", strconv.FormatUint(ToUint64(t.CheckNumber(arg)), 10))
	case 'o':
		return d.formatInteger("", strconv.FormatUint(ToUint64(t.CheckNumber(arg)), 8))
	case 'x':
		return d.formatHex(ToUint64(t.CheckNumber(arg)))
	case 'X':
		return strings.ToUpper(d.formatHex(ToUint64(t.CheckNumber(arg))))
	case 'e', 'f', 'g':
		return d.formatFloat(t.CheckNumber(arg))
	case 'E', 'G':
		return strings.ToUpper(d.formatFloat(t.CheckNumber(arg)))
	case 'q':
		return t.quote(t.CheckString(arg))
	case 's':
		return d.formatString(t.CheckString(arg))
	}
	panic(t.Errorf("invalid option '%%%c' to 'format'", d.verb))
}

func (d *formatSpec) formatString(s string) string {
	if d.precision >= 0 {
		s = s[:min(len(s), d.precision)]
	}
	if len(s) >= 100 { // Lua does not pass such a string to printf, so it keeps its zero bytes
		return s
	}
	return d.pad(truncateAtNUL(s))
}

func (d *formatSpec) formatHex(n uint64) string {
	prefix := ""
	if d.hasFlag('#') && n != 0 {
		prefix = "0x"
	}
	return d.formatInteger(prefix, strconv.FormatUint(n, 16))
}

func (d *formatSpec) formatInteger(prefix, digits string) string {
	if d.precision >= 0 {
		digits = padZeros(strings.TrimPrefix(digits, "0"), d.precision)
	}
	if d.verb == 'o' && d.hasFlag('#') && !strings.HasPrefix(digits, "0") {
		digits = "0" + digits
	}
	if d.precision >= 0 {
		return d.pad(prefix + digits)
	}
	return d.padNumber(prefix, digits)
}

func (d *formatSpec) formatFloat(n float64) string {
	sign, verb, precision := d.sign(math.Signbit(n)), toLower(d.verb), d.precision
	if precision < 0 {
		precision = 6
	}
	switch n = math.Abs(n); {
	case math.IsNaN(n):
		return d.pad(sign + "nan")
	case math.IsInf(n, 0):
		return d.pad(sign + "inf")
	case d.hasFlag('#'):
		return d.padNumber(sign, fmt.Sprintf("%#.*"+string(rune(verb)), precision, n))
	}
	return d.padNumber(sign, strconv.FormatFloat(n, verb, precision, 64))
}

func (d *formatSpec) sign(negative bool) string {
	switch {
	case negative:
		return "-"
	case d.hasFlag('+'):
		return "+"
	case d.hasFlag(' '):
		return " "
	}
	return ""
}

func (d *formatSpec) padNumber(prefix, digits string) string {
	if d.hasFlag('0') && !d.hasFlag('-') {
		digits = padZeros(digits, d.width-len(prefix))
	}
	return d.pad(prefix + digits)
}

func (d *formatSpec) pad(s string) string {
	spaces := strings.Repeat(" ", max(d.width-len(s), 0))
	if d.hasFlag('-') {
		return s + spaces
	}
	return spaces + s
}

func padZeros(digits string, width int) string {
	return strings.Repeat("0", max(width-len(digits), 0)) + digits
}

// quote returns s as a Lua literal.
func (t *Thread) quote(s string) string {
	b := t.NewBuffer(len(s) + 2)
	b.AddBytes('"')
	for i := range len(s) {
		switch c := s[i]; c {
		case '"', '\\', '\n':
			b.AddBytes('\\', c)
		case '\r':
			b.Add(`\r`)
		case 0:
			b.Add(`\000`)
		default:
			b.AddBytes(c)
		}
	}
	b.AddBytes('"')
	quoted, _ := b.Value().AsString()
	return quoted
}

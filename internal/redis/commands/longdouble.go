package commands

import (
	"bytes"
	"cmp"
	"math"
	"math/big"
	"strconv"
	"strings"

	"repld/internal/redis/resp"
)

// LongDouble is the number type of INCRBYFLOAT. It emulates x87 extended precision, the "long
// double" that Redis uses on amd64, so that sums match to the last digit. It is a binary float with
// a 64-bit mantissa and is never NaN.
type LongDouble struct {
	f   big.Float // valid only if inf is 0
	inf int       // +1 or -1 for an infinity, otherwise 0
}

const (
	mantissaBits    = 64
	maxExponent     = 16384  // 2^16384 is the first number beyond the range
	minExponent     = -16445 // 2^-16445 is the smallest positive number
	maxFloatTextLen = 5 << 10
)

// ParseLongDouble parses a number as strtold does (decimal, hexadecimal, "inf" or "infinity"), but
// rejects trailing characters.
func ParseLongDouble(b []byte) (LongDouble, bool) {
	var x LongDouble
	if len(b) == 0 || len(b) >= maxFloatTextLen {
		return x, false
	}
	digits := b
	if digits[0] == '+' || digits[0] == '-' {
		digits = digits[1:]
	}
	if EqualFold(digits, "inf") || EqualFold(digits, "infinity") {
		x.inf = 1
		if b[0] == '-' {
			x.inf = -1
		}
		return x, true
	}
	if !isNumber(digits) {
		return x, false
	}
	text := strings.ToLower(string(b))
	if _, _, err := x.f.SetPrec(mantissaBits).Parse(text, 0); err != nil {
		return x, false
	}
	return x, x.inRange()
}

// isNumber reports whether b is an unsigned number in C syntax. The syntax of big.Float is wider
// (0b, 0o, underscores) and treats leading zeros as octal if no point follows.
func isNumber(b []byte) bool {
	const decimal, hex = "0123456789", "0123456789abcdefABCDEF"
	digits, exponent := decimal, "eE"
	if len(b) > 2 && b[0] == '0' && (b[1] == 'x' || b[1] == 'X') {
		b, digits, exponent = b[2:], hex, "pP"
	}
	whole := len(b) - len(bytes.TrimLeft(b, digits))
	b = b[whole:]
	fraction := 0
	if len(b) > 0 && b[0] == '.' {
		b = b[1:]
		fraction = len(b) - len(bytes.TrimLeft(b, digits))
		b = b[fraction:]
	}
	if whole+fraction == 0 {
		return false
	}
	if len(b) == 0 {
		return true
	}
	if !strings.ContainsRune(exponent, rune(b[0])) {
		return false
	}
	b = b[1:]
	if len(b) > 0 && (b[0] == '+' || b[0] == '-') {
		b = b[1:]
	}
	return len(b) > 0 && len(bytes.TrimLeft(b, decimal)) == 0
}

// inRange reports whether x fits in a long double without overflow or underflow.
func (x *LongDouble) inRange() bool {
	if x.f.IsInf() {
		return false
	}
	e := x.f.MantExp(nil) // 0.5 <= mantissa < 1
	return x.f.Sign() == 0 || e <= maxExponent && e > minExponent
}

// IsInf reports whether x is infinite.
func (x LongDouble) IsInf() bool { return x.inf != 0 }

// MaxLongDouble returns the largest finite number.
func MaxLongDouble() (x LongDouble) {
	x.f.SetMantExp(new(big.Float).SetUint64(math.MaxUint64), maxExponent-mantissaBits)
	return x
}

// Neg returns -x.
func (x LongDouble) Neg() LongDouble {
	y := LongDouble{inf: -x.inf}
	y.f.Neg(&x.f)
	return y
}

// Cmp returns -1, 0 or +1 if x is less than, equal to or greater than y.
func (x LongDouble) Cmp(y LongDouble) int { return cmp.Or(cmp.Compare(x.inf, y.inf), x.f.Cmp(&y.f)) }

// Add returns x+y, or false if the sum is infinite or NaN.
func (x LongDouble) Add(y LongDouble) (LongDouble, bool) {
	if x.inf != 0 || y.inf != 0 {
		return LongDouble{}, false
	}
	var sum LongDouble
	sum.f.SetPrec(mantissaBits).Add(x.f.SetPrec(mantissaBits), y.f.SetPrec(mantissaBits))
	return sum, sum.f.Sign() == 0 || sum.f.MantExp(nil) <= maxExponent
}

// Format formats x like "%.17Lf" and removes trailing zeros.
func (x LongDouble) Format() []byte {
	b := x.f.Append(nil, 'f', 17)
	if bytes.IndexByte(b, '.') >= 0 {
		b = bytes.TrimRight(b, "0")
		b = bytes.TrimSuffix(b, []byte("."))
	}
	if string(b) == "-0" {
		return b[1:]
	}
	return b
}

// HumanFloat formats v with at most 17 decimal places.
func HumanFloat(v float64) []byte {
	var x LongDouble
	x.f.SetPrec(mantissaBits).SetFloat64(v)
	return x.Format()
}

// ParseDouble parses a number as strtod does, but rejects trailing characters.
func ParseDouble(b []byte) (v float64, inRange, ok bool) {
	if n, isInt := resp.ParseInt(b); isInt {
		return float64(n), true, true
	}
	digits := strings.TrimLeft(string(b), "+-")
	if len(b)-len(digits) > 1 || len(b) == 0 {
		return 0, false, false
	}
	if EqualFold([]byte(digits), "inf") || EqualFold([]byte(digits), "infinity") {
		sign := 1
		if b[0] == '-' {
			sign = -1
		}
		return math.Inf(sign), true, true
	}
	if !isNumber([]byte(digits)) {
		return 0, false, false
	}
	text := string(b)
	if strings.HasPrefix(strings.ToLower(digits), "0x") && !strings.ContainsAny(digits, "pP") {
		text += "p0" // Go requires an exponent in hexadecimal floats
	}
	v, err := strconv.ParseFloat(text, 64)
	return v, err == nil && (v != 0 || strings.Trim(mantissaOf(digits), "0.") == ""), true
}

// mantissaOf returns an unsigned number without its exponent and "0x" prefix.
func mantissaOf(digits string) string {
	lower := strings.ToLower(digits)
	if hex, ok := strings.CutPrefix(lower, "0x"); ok {
		m, _, _ := strings.Cut(hex, "p")
		return m
	}
	m, _, _ := strings.Cut(lower, "e")
	return m
}

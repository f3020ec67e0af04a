package lua

import (
	"math"
	"strconv"
	"strings"
)

const (
	// MaxNumberLen is the most that AppendNumber appends for up to 17 digits.
	MaxNumberLen = 24
	// numberDigits is the precision with which Lua converts numbers to strings.
	numberDigits = 14

	whitespace = " \t\n\v\f\r"
)

// AppendNumber formats n as C's %g does with the given precision.
func AppendNumber(b []byte, n float64, digits int) []byte {
	if math.Signbit(n) {
		b, n = append(b, '-'), -n
	}
	switch {
	case math.IsNaN(n):
		return append(b, "nan"...)
	case math.IsInf(n, 0):
		return append(b, "inf"...)
	case n == math.Trunc(n) && n < math.Pow10(digits):
		return strconv.AppendInt(b, int64(n), 10)
	}
	return strconv.AppendFloat(b, n, 'g', digits, 64)
}

// ToInt64 truncates n. C and Go leave the result undefined if n is out of range; this is the result
// of Redis on x86-64, on every platform.
func ToInt64(n float64) int64 {
	if n >= -(1<<63) && n < 1<<63 {
		return int64(n)
	}
	return math.MinInt64
}

// ToUint64 is ToInt64 for an unsigned result.
func ToUint64(n float64) uint64 {
	if n >= 1<<63 {
		return uint64(ToInt64(n-(1<<63))) ^ (1 << 63)
	}
	return uint64(ToInt64(n))
}

// ToNumber returns v if it is a number, and parses it if it is a string.
func (t *Thread) ToNumber(v Value) (float64, bool) {
	if s, ok := v.AsString(); ok {
		return parseNumber(t.trimNumeral(s))
	}
	return v.AsNumber()
}

// trimNumeral returns the part of s that a conversion to a number reads.
func (t *Thread) trimNumeral(s string) string {
	if len(s) > maxNumeral {
		return ""
	}
	t.ChargeSteps(len(s))
	return strings.Trim(truncateAtNUL(s), whitespace)
}

// truncateAtNUL returns what a C function sees of s.
func truncateAtNUL(s string) string {
	s, _, _ = strings.Cut(s, "\x00")
	return s
}

func parseNumber(s string) (float64, bool) {
	n, length := ScanNumber(s)
	return n, length > 0 && length == len(s)
}

// ScanNumber reads the longest prefix of s that is a number for C's strtod: decimal, hexadecimal,
// infinity or NaN. The length is 0 if there is none.
func ScanNumber(s string) (n float64, length int) {
	if n, length = scanShortInteger(s); length > 0 {
		return n, length
	}
	s = s[:min(len(s), maxNumeral)]
	start := skipSign(s, 0)
	switch rest := s[start:]; {
	case hasPrefixFold(rest, "infinity"):
		n, length = math.Inf(1), len("infinity")
	case hasPrefixFold(rest, "inf"):
		n, length = math.Inf(1), len("inf")
	case hasPrefixFold(rest, "nan"):
		n, length = math.NaN(), len("nan")
	case hasPrefixFold(rest, "0x") && floatLength(rest[2:], 16, 'p') > 0:
		length = 2 + floatLength(rest[2:], 16, 'p')
		if rest = rest[:length]; !strings.ContainsAny(rest, "pP") {
			rest += "p0" // Go requires the exponent
		}
		n, _ = strconv.ParseFloat(rest, 64) // an overflow gives infinity, as in C
	default:
		if length = floatLength(rest, 10, 'e'); length == 0 {
			return 0, 0
		}
		n, _ = strconv.ParseFloat(rest[:length], 64)
	}
	if s[0] == '-' {
		n = -n
	}
	return n, start + length
}

// scanShortInteger is [ScanNumber] for the most common numbers. The length is 0 for any other.
func scanShortInteger(s string) (n float64, length int) {
	const exactDigits = 15
	var v int64
	for ; length < len(s) && s[length]-'0' <= 9; length++ {
		if length == exactDigits {
			return 0, 0
		}
		v = 10*v + int64(s[length]-'0')
	}
	if length < len(s) {
		switch s[length] {
		case '.', 'e', 'E', 'x', 'X':
			return 0, 0
		}
	}
	return float64(v), length
}

// floatLength returns the length of the digits, fraction and exponent that s begins with.
func floatLength(s string, base int, exponent byte) int {
	end := skipDigits(s, 0, base)
	if end < len(s) && s[end] == '.' {
		end = skipDigits(s, end+1, base)
	}
	if end == 0 || s[:end] == "." {
		return 0
	}
	if end < len(s) && toLower(s[end]) == exponent {
		from := skipSign(s, end+1)
		if to := skipDigits(s, from, 10); to > from {
			return to
		}
	}
	return end
}

// parseUnsigned reads s as C's strtoul does: it saturates, and a negative number wraps around.
func parseUnsigned(s string, base int) (float64, bool) {
	digits := s[skipSign(s, 0):]
	if base == 16 && hasPrefixFold(digits, "0x") {
		digits = digits[2:]
	}
	if digits == "" || skipDigits(digits, 0, base) < len(digits) {
		return 0, false
	}
	n, err := strconv.ParseUint(digits, base, 64)
	if err == nil && s[0] == '-' {
		n = -n
	}
	return float64(n), true
}

func skipSign(s string, i int) int {
	if i < len(s) && (s[i] == '+' || s[i] == '-') {
		i++
	}
	return i
}

func skipDigits(s string, i, base int) int {
	for i < len(s) && isDigitIn(s[i], base) {
		i++
	}
	return i
}

func hasPrefixFold(s, prefix string) bool {
	return len(s) >= len(prefix) && strings.EqualFold(s[:len(prefix)], prefix)
}

package settings

import (
	"fmt"
	"math/big"
	"regexp"
	"strconv"
	"strings"
)

// Size is a number of bytes. Its text form is a number with an optional, case-insensitive unit: K,
// M, G or T, also written Ki or KiB (powers of 1024), or KB, MB, GB or TB (powers of 1000).
type Size int64

// units is in the order in which String prefers them.
var units = []struct {
	name  string
	bytes int64
}{{"TiB", 1 << 40}, {"GiB", 1 << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10}}

// factors maps each lower-case unit to its size in bytes.
var factors = map[string]int64{
	"": 1, "b": 1, "kb": 1e3, "mb": 1e6, "gb": 1e9, "tb": 1e12,
	"k": 1 << 10, "ki": 1 << 10, "kib": 1 << 10, "m": 1 << 20, "mi": 1 << 20, "mib": 1 << 20, "g": 1 << 30, "gi": 1 << 30, "gib": 1 << 30, "t": 1 << 40, "ti": 1 << 40, "tib": 1 << 40,
}

var sizePattern = regexp.MustCompile(`^([+-]?)([0-9]+(?:\.[0-9]+)?)\s*([A-Za-z]*)$`)

// ParseSize parses a Size. It rejects fractions of a byte and unknown units.
func ParseSize(text string) (Size, error) {
	m := sizePattern.FindStringSubmatch(strings.TrimSpace(text))
	if m == nil {
		return 0, fmt.Errorf("%q is not a size like 64MiB, 64M or 1G", text)
	}
	factor, known := factors[strings.ToLower(m[3])]
	n, ok := new(big.Rat).SetString(m[2])
	if !known || !ok {
		return 0, fmt.Errorf("%q is not a size like 64MiB, 64M or 1G", text)
	}
	n.Mul(n, new(big.Rat).SetInt64(factor))
	switch {
	case m[1] == "-":
		return 0, fmt.Errorf("size %q is negative", text)
	case !n.IsInt():
		return 0, fmt.Errorf("size %q is not a whole number of bytes", text)
	case !n.Num().IsInt64():
		return 0, fmt.Errorf("size %q is too large", text)
	}
	return Size(n.Num().Int64()), nil
}

// String returns the size with the largest unit that divides it.
func (s Size) String() string {
	for _, u := range units {
		if s != 0 && int64(s)%u.bytes == 0 {
			return strconv.FormatInt(int64(s)/u.bytes, 10) + u.name
		}
	}
	return strconv.FormatInt(int64(s), 10)
}

// MarshalText implements encoding.TextMarshaler.
func (s Size) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

package commands

import (
	"testing"

	"repld/test/support/seed"
)

// FuzzExtended checks that every accepted number can be formatted and parsed again.
func FuzzExtended(f *testing.F) {
	for _, s := range []string{"3.0e3", "0x1p-3", "-inf", "1e4932", ".5", "5.", "1e-4950", "-0", "123456789012345678901234567890"} {
		seed.Add(f, []byte(s))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		x, ok := ParseLongDouble(b)
		if !ok || x.inf != 0 {
			return
		}
		text := x.Format()
		if _, ok := ParseLongDouble(text); !ok {
			t.Fatalf("%q became %q, which is no number", b, text)
		}
	})
}

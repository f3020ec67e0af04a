package slots

import (
	"testing"

	"repld/test/support/seed"
)

func TestOf(t *testing.T) {
	if got := Of([]byte("123456789")); got != 0x31c3 {
		t.Errorf("got %#x, want the check value of CRC-16/XMODEM", got)
	}
	for key, want := range map[string]string{
		"a{b}c{d}": "b", "a{}{b}": "a{}{b}", "{{a}}": "{a", "}a{": "}a{", "": "",
	} {
		if got := string(hashTag([]byte(key))); got != want {
			t.Errorf("hash tag of %q: got %q, want %q", key, got, want)
		}
	}
}

func TestSplitCoversEachSlotOnce(t *testing.T) {
	for n := 1; n <= 64; n++ {
		rest := All()
		for _, r := range Split(n) {
			part := NewSet(r)
			if extra := part.Len() - Count/n; *rest.Intersect(part) != *part || extra < 0 || extra > 1 {
				t.Fatalf("%d ranges: %v, with %v left", n, r, rest)
			}
			rest = rest.Without(part)
		}
		if rest.Len() > 0 {
			t.Fatalf("%d ranges omit %v", n, rest)
		}
	}
}

func TestParse(t *testing.T) {
	if s, err := Parse("16383, 3 - 5,0-2"); err != nil || s.String() != "0-5,16383" {
		t.Errorf("got %v, %v", s, err)
	}
	for _, text := range []string{"", "16384", "5-4", "-1", "1-", "1-2-3", "1,,2", "all"} {
		if s, err := Parse(text); err == nil {
			t.Errorf("%q is accepted as %v", text, s)
		}
	}
}

func FuzzParse(f *testing.F) {
	seed.Add(f, "0-4095, 5000,16383")
	f.Fuzz(func(t *testing.T, text string) {
		s, err := Parse(text)
		if err != nil {
			return
		}
		if again, err := Parse(s.String()); err != nil || *again != *s {
			t.Fatalf("%v became %v, %v", s, again, err)
		}
	})
}

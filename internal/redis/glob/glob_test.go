package glob

import (
	"bytes"
	"testing"

	"repld/test/support/seed"
)

// referenceMatch is the recursive algorithm that Redis uses.
func referenceMatch(p, s []byte) bool {
	for len(p) > 0 && len(s) > 0 {
		switch p[0] {
		case '*':
			for len(p) > 1 && p[1] == '*' {
				p = p[1:]
			}
			if len(p) == 1 {
				return true
			}
			for ; len(s) > 0; s = s[1:] {
				if referenceMatch(p[1:], s) {
					return true
				}
			}
			return false
		case '[':
			next, ok := matchSet(p, 1, s[0], false)
			if !ok {
				return false
			}
			p, s = p[next:], s[1:]
		case '?':
			p, s = p[1:], s[1:]
		case '\\':
			if len(p) > 1 {
				p = p[1:]
			}
			fallthrough
		default:
			if p[0] != s[0] {
				return false
			}
			p, s = p[1:], s[1:]
		}
		if len(s) == 0 {
			p = bytes.TrimLeft(p, "*")
		}
	}
	return len(p) == 0 && len(s) == 0
}

// FuzzGlob checks that Match agrees with referenceMatch.
func FuzzGlob(f *testing.F) {
	for _, s := range [][2]string{{"a*b?[c-e]*", "aXXbZdYY"}, {"*a*a*a", "aaaaaaaab"}, {"[^a]\\*", "b*"}, {"[a", "a"}, {"**", ""}, {"*[", "x["}, {"a\\", "a\\"}} {
		seed.Add(f, []byte(s[0]), []byte(s[1]))
	}
	f.Fuzz(func(t *testing.T, pattern, s []byte) {
		if len(pattern) > 24 || len(s) > 24 {
			return // the reference may take exponentially long
		}
		want := referenceMatch(pattern, s) || len(s) == 0 && string(pattern) == "*"
		if got := Match(pattern, s, false); got != want {
			t.Fatalf("%q against %q: got %v, want %v", pattern, s, got, want)
		}
		if prefix := LiteralPrefix(pattern); Match(pattern, s, false) && !bytes.HasPrefix(s, prefix) {
			t.Fatalf("%q matches %q without its prefix %q", s, pattern, prefix)
		}
	})
}

func TestMatchIsNotExponential(t *testing.T) {
	pattern := bytes.Repeat([]byte("a*"), 200)
	if Match(append(pattern, 'b'), bytes.Repeat([]byte("a"), 4000), false) {
		t.Fatal("matched")
	}
}

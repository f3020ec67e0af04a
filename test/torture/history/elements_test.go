//go:build integration

package history

import (
	"slices"
	"strings"
	"testing"
)

// TestElements checks that each violation of R1 and R13 in collections and queues is detected,
// without false positives.
func TestElements(t *testing.T) {
	put := func(o Outcome, names ...string) func(*Elements) {
		return func(x *Elements) {
			for _, it := range names {
				x.Put("q", it, "a", o, 1, 2)
			}
		}
	}
	take := func(o Outcome, names ...string) func(*Elements) {
		return func(x *Elements) {
			for _, it := range names {
				x.Take("q", it, o)
			}
		}
	}
	for _, c := range []struct {
		name  string
		does  []func(*Elements)
		found string
		want  string // part of the error, "" for none
	}{
		{"there", []func(*Elements){put(OK, "x", "y")}, "x y", ""},
		{"lost", []func(*Elements){put(OK, "x", "y")}, "x", "1 of 2 acked writes are lost (R1): y"},
		{"twice", []func(*Elements){put(OK, "x")}, "x x", "duplicated"},
		{"unknown, there or not", []func(*Elements){put(Unknown, "x", "y")}, "x", ""},
		{"unknown and twice", []func(*Elements){put(Unknown, "x")}, "x x", "duplicated"},
		{"refused and there", []func(*Elements){put(Refused, "x")}, "x", "refused"},
		{"refused and taken", []func(*Elements){put(Refused, "x"), take(OK, "x")}, "", "refused"},
		{"from nobody", nil, "x", "never added"},
		{"taken", []func(*Elements){put(OK, "x", "y"), take(OK, "x")}, "y", ""},
		{"taken before its ack is noted", []func(*Elements){take(OK, "x"), put(OK, "x")}, "", ""},
		{"taken by two", []func(*Elements){put(OK, "x"), take(OK, "x", "x")}, "", "duplicated"},
		{"taken and there", []func(*Elements){put(OK, "x"), take(OK, "x")}, "x", "duplicated"},
		{"perhaps taken", []func(*Elements){put(OK, "x", "y"), take(Unknown, "x", "y")}, "x", ""},
		{"not taken", []func(*Elements){put(OK, "x"), take(Refused, "x")}, "", "lost"},
		{"popped without an answer", []func(*Elements){put(OK, "x", "y", "z"), take(Unknown, "", "")}, "z", ""},
		{"more gone than were popped", []func(*Elements){put(OK, "x", "y", "z"), take(Unknown, "", "")}, "", "lost"},
	} {
		var x Elements
		for _, do := range c.does {
			do(&x)
		}
		loss, err := x.Check(func(string) ([]string, bool, error) { return strings.Fields(c.found), false, nil })
		if c.does == nil {
			loss = x.CheckOne("q", strings.Fields(c.found))
		}
		if bad := loss.Err(); err != nil || (bad == nil) != (c.want == "") || bad != nil && !strings.Contains(bad.Error(), c.want) {
			t.Errorf("%s: %v, %v", c.name, bad, err)
		}
	}
}

// TestElementsOrder checks that an element added after another was acked must come after it.
func TestElementsOrder(t *testing.T) {
	for found, ok := range map[string]bool{"x y z": true, "x z y": true, "y x z": false, "z x y": false, "y z": true} {
		var x Elements
		x.Put("q", "x", "a", OK, 1, 2)
		x.Put("q", "y", "a", OK, 3, 6)
		x.Put("q", "z", "a", Unknown, 4, 5)
		x.Take("q", "x", Unknown)
		loss, err := x.Check(func(string) ([]string, bool, error) { return strings.Fields(found), true, nil })
		if err != nil || (loss.Err() == nil) != ok {
			t.Errorf("%s: %v, %v", found, loss.Err(), err)
		}
	}
}

func TestDecodeValue(t *testing.T) {
	all := EncodeValue("v", 3)
	for _, c := range []struct {
		elements []string
		value    string
		found    bool
	}{
		{nil, "", false}, {all, "v", true}, {EncodeValue("v/w", 1), "v/w", true}, {all[:2], "torn", true}, {append(slices.Clone(all[:2]), all[0]), "torn", true},
		{append(slices.Clone(all[:2]), EncodeValue("w", 3)[2]), "torn", true},
	} {
		if value, found := DecodeValue(c.elements); found != c.found || !strings.HasPrefix(value, c.value) || c.value == "" && value != "" {
			t.Errorf("%q: %q, %t", c.elements, value, found)
		}
	}
}

// Package randomjson generates JSON documents and paths from a few names and scalars, so that paths
// often match.
package randomjson

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

var (
	names   = []string{`"a"`, `"b"`, `"c"`, `"é]\""`}
	scalars = []string{`0`, `1`, `-2`, `2.5`, `""`, `"a"`, `"},[\\"`, `"\n"`, `true`, `false`, `null`}
)

func pick(r *rand.Rand, from ...string) string { return from[r.IntN(len(from))] }

// Value returns a normalized value with at most depth levels of arrays and objects.
func Value(r *rand.Rand, depth int) string {
	if r.IntN(depth*depth+1) == 0 {
		return pick(r, scalars...)
	}
	object := r.IntN(2) == 0
	var children []string
	for _, i := range r.Perm(len(names))[:r.IntN(len(names)+1)] {
		child := Value(r, depth-1)
		if object {
			child = names[i] + ":" + child
		}
		children = append(children, child)
	}
	if object {
		return "{" + strings.Join(children, ",") + "}"
	}
	return "[" + strings.Join(children, ",") + "]"
}

// Path returns a path other than the root that means the same in RFC 9535 and in Redis.
func Path(r *rand.Rand) string {
	path := "$"
	for range 1 + r.IntN(2) {
		one, two := "["+selector(r)+"]", "["+selector(r)+", "+selector(r)+"]"
		path += pick(r, ".a", "..b", ".*", "..*", one, one, two, ".."+one)
	}
	return path
}

func selector(r *rand.Rand) string {
	index := func() string { return fmt.Sprint(r.IntN(9) - 4) }
	slice := pick(r, "", index()) + ":" + pick(r, "", index()) + pick(r, "", ":", ":2")
	return pick(r, pick(r, names...), "'c'", "*", index(), slice, "?"+condition(r, 2))
}

func condition(r *rand.Rand, depth int) string {
	if depth > 0 && r.IntN(2) == 0 {
		both := condition(r, depth-1) + pick(r, " && ", "||") + condition(r, depth-1)
		return pick(r, both, "("+both+")", "!("+both+")")
	}
	query := pick(r, "@", "@.a", "@[0]", "@['b'][-1]", "$.a", "$[1]")
	if r.IntN(4) == 0 {
		return query
	}
	if r.IntN(2) == 0 { // implementations disagree on the order of other values
		return query + pick(r, "<", "<=", " > ", ">=") + pick(r, `0`, `2.5`, `"a"`)
	}
	return query + pick(r, "==", " != ") + pick(r, "@", pick(r, scalars...), pick(r, scalars...))
}

//go:build integration

package server

import (
	"fmt"
	"strings"
	"testing"
)

// A scan that alternates between two nodes returns each key once. There are more keys than one
// search for an unknown cursor covers.
func TestScanAlternatesBetweenNodes(t *testing.T) {
	const keys, count = 12000, 500
	mset := []string{"MSET"}
	for i := range keys {
		mset = append(mset, fmt.Sprint("user:", i), "v")
	}
	var nodes []func(...string) string
	for range 2 {
		_, path := startServer(t, Options{Backend: newFake(t)})
		p := dial(t, path)
		p.args(mset...)
		nodes = append(nodes, p.args)
	}
	cursor, seen := "0", map[string]bool{}
	for i := range keys / count {
		reply := nodes[i%2]("SCAN", cursor, "COUNT", fmt.Sprint(count))
		words := strings.FieldsFunc(reply, func(r rune) bool { return strings.ContainsRune(`[]" `, r) })
		cursor = words[0]
		for _, key := range words[1:] {
			seen[key] = true
		}
	}
	if cursor != "0" || len(seen) != keys {
		t.Errorf("saw %d of %d keys, and the cursor is %s", len(seen), keys, cursor)
	}
}

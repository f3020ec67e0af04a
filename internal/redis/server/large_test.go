//go:build integration

package server

import (
	"strings"
	"testing"
)

// A key with a large value is remembered, so that its readers leave the event loop.
// Faults: K7 (a large value is written and read)
func TestLargeValuesLeaveTheLoop(t *testing.T) {
	b := newFake(t)
	s, path := startServer(t, Options{Backend: b})
	p := dial(t, path)
	value := strings.Repeat("v", 4<<20)
	expect(t, []string{p.args("SET", "large", value), p.do("STRLEN large")}, "+OK", ":4194304")
	if e := []batchEntry{{args: [][]byte{[]byte("GET"), []byte("large")}}}; !s.large.anyInBatch(e) {
		t.Error("the key is not known to have a large value")
	}
	if e := []batchEntry{{args: [][]byte{[]byte("GET"), []byte("small")}}}; s.large.anyInBatch(e) {
		t.Error("another key is taken for it")
	}
	if got := p.do("GET large"); len(got) != len(value)+2 {
		t.Errorf("GET: %d bytes", len(got))
	}
}

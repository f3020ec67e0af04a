//go:build integration

package server

import (
	"strings"
	"testing"
)

// A connection that writes or reads a large value leaves the event loop and returns to it
// afterwards.
// Faults: R7 (a large value is written and read)
func TestLargeValuesLeaveTheLoop(t *testing.T) {
	b := newFake(t)
	s, path := startServer(t, Options{Backend: b})
	phases := func(p connPhase) (n int) {
		for _, d := range s.loops[0].allDrivers() {
			if d.mu.TryLock() {
				if d.phase == p {
					n++
				}
				d.mu.Unlock()
			}
		}
		return n
	}
	p := dial(t, path)
	expect(t, []string{p.do("PING")}, "+PONG")
	s.loopsOnce.Do(func() {}) // synchronize with the start of the loops
	value := strings.Repeat("v", 4<<20)
	request := encode("SET", "large", value)
	p.send(request[:3<<20])
	eventually(t, "a goroutine receives the request", func() bool { return phases(phaseDetached) == 1 })
	p.send(request[3<<20:])
	expect(t, []string{p.reply(), p.do("STRLEN large")}, "+OK", ":4194304")
	eventually(t, "the connection is in its loop", func() bool { return phases(phaseIdle) == 1 })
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

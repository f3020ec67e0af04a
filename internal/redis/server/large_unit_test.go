package server

import (
	"testing"
)

// A write that no record can hold is refused before it is evaluated.
// Faults: R7 (a write above the limit of a record)
func TestWriteLargerThanARecord(t *testing.T) {
	b := newFake(t)
	s, err := New(Options{Backend: b})
	if err != nil {
		t.Fatal(err)
	}
	session := newSession(s, 1, "here", "there", false)
	cmd, _ := s.home.Table.Lookup([][]byte{[]byte("MSET")})
	e := &entry{cmd: cmd, args: [][]byte{[]byte("MSET"), []byte("k"), []byte("v")}, size: largeRecord + 1}
	if got := session.reject(e); got != errLargeRecord {
		t.Errorf("got %q", got)
	}
	if e.size = largeRecord; session.reject(e) != "" {
		t.Error("a write that fits is refused")
	}
}

package server

import (
	"testing"
)

// A write that no record can hold is refused before it is evaluated.
// Faults: K7 (a write above the limit of a record)
func TestWriteLargerThanARecord(t *testing.T) {
	b := newFake(t)
	s, err := New(Options{Backend: b})
	if err != nil {
		t.Fatal(err)
	}
	session := newSession(s, 1, "here", "there", false)
	cmd, _ := s.shared.Table.Lookup([][]byte{[]byte("MSET")})
	e := &batchEntry{cmd: cmd, args: [][]byte{[]byte("MSET"), []byte("k"), []byte("v")}, size: maxRecordBytes + 1}
	if got := session.rejectReason(e).text; got != errLargeRecord {
		t.Errorf("got %q", got)
	}
	if e.size = maxRecordBytes; !session.accepts(e) {
		t.Error("a write that fits is refused")
	}
}

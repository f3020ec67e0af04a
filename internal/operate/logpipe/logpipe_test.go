package logpipe

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
)

// reader is a log consumer that the test can stall or fail.
type reader struct {
	gate chan struct{}
	err  error
	mu   sync.Mutex
	got  bytes.Buffer
}

func (r *reader) Write(b []byte) (int, error) {
	<-r.gate
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err != nil {
		return 0, r.err
	}
	return r.got.Write(b)
}

// A stalled reader blocks no writer. When it resumes, it gets the oldest lines in order, and the
// number of dropped lines is reported.
// Faults: P9 (a stalled reader)
func TestStalledReader(t *testing.T) { synctest.Test(t, testStalledReader) }

func testStalledReader(t *testing.T) {
	r := &reader{gate: make(chan struct{})}
	p := New(r)
	p.OnLost(func(n uint64) { fmt.Fprintf(p, "lost %d\n", n) })
	line := strings.Repeat("x", 1000)
	const lines = 3000
	for i := range lines { // would hang if Write blocked
		fmt.Fprintf(p, "%d %s\n", i, line)
		synctest.Wait() // the pipe has taken what it can
	}
	lost := p.Lost()
	if lost == 0 || lost > lines*2/3 {
		t.Fatalf("%d of %d lines were dropped", lost, lines)
	}
	close(r.gate)
	p.Close()
	all := strings.Split(strings.TrimSpace(r.got.String()), "\n")
	for i, text := range all[:lines-int(lost)] {
		if !strings.HasPrefix(text, fmt.Sprintf("%d ", i)) {
			t.Fatalf("line %d begins with %.20s", i, text)
		}
	}
	if got := all[len(all)-1]; got != fmt.Sprintf("lost %d", lost) {
		t.Errorf("the last line is %.40s, %d were lost", got, lost)
	}
}

// A failed reader does not stop the program, and the lost lines are counted.
// Faults: P9 (every write to the reader fails)
func TestReaderIsGone(t *testing.T) {
	r := &reader{gate: make(chan struct{}), err: errors.New("broken pipe")}
	close(r.gate)
	p := New(r)
	fmt.Fprintln(p, "a line")
	p.Close()
	if n := p.Lost(); n != 1 {
		t.Errorf("%d lines lost, want 1", n)
	}
}

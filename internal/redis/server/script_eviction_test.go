//go:build integration

package server

import (
	"fmt"
	"strings"
	"testing"

	"repld/internal/kv"
	"repld/internal/redis/script"
	"repld/wal"
)

// evalOthers runs n scripts that have their number in their text, and calls between every 50.
func evalOthers(p *peer, first, n int, between func()) {
	for i := first; i < first+n; i++ {
		if p.args("EVAL", fmt.Sprint("return ", i), "0"); i%50 == 0 {
			between()
		}
	}
}

func expectLoaded(t *testing.T, p *peer, source string, want bool) {
	t.Helper()
	if got := p.args("SCRIPT", "EXISTS", script.SHA([]byte(source))); (got == "[:1]") != want {
		t.Fatalf("SCRIPT EXISTS of %q: %s", source, got)
	}
}

// A script in use outlives any number of others, also on the next active.
func TestScriptInUseIsNotEvicted(t *testing.T) {
	const stored, readOnly, idle = "return 'stored'", "return 'read only'", "return 'idle'"
	f, successor := newFake(t), newFake(t)
	f.onApplied(func(frames []*wal.Frame) {
		if err := successor.store.Apply(frames); err != nil {
			t.Error(err)
		}
	})
	_, path := startServer(t, Options{Backend: f})
	p := dial(t, path)
	p.args("EVAL", stored, "0")
	p.args("EVAL", idle, "0")
	p.args("EVAL_RO", readOnly, "0")
	evalOthers(p, 0, 2*kv.MaxEvictableScripts, func() {
		for _, source := range []string{stored, readOnly} {
			if got := p.args("EVALSHA_RO", script.SHA([]byte(source)), "0"); got[0] == '-' {
				t.Fatalf("%s: %s", source, got)
			}
		}
	})
	expectLoaded(t, p, idle, false)

	// The next active has not seen the script run.
	f.onApplied(nil)
	successor.mu.end = successor.store.Applied()
	successor.startSequencer()
	_, next := startServer(t, Options{Backend: successor})
	q := dial(t, next)
	evalOthers(q, 5000, kv.MaxEvictableScripts/4, func() {})
	expectLoaded(t, q, stored, true)

	// SCRIPT FLUSH on another node does remove a script that is only cached.
	_, other := startServer(t, Options{Backend: f})
	dial(t, other).do("SCRIPT FLUSH")
	expectLoaded(t, p, readOnly, false)
}

// The cache of compiled scripts is bounded in bytes, and a script that it drops is compiled again.
func TestScriptCacheIsBoundedInBytes(t *testing.T) {
	s, path := startServer(t, Options{Backend: newFake(t)})
	p := dial(t, path)
	source := func(i int) string { return fmt.Sprintf("return #{%s} + %d", strings.Repeat("1,", 50_000), i) }
	for i := range 12 {
		p.args("EVAL", source(i), "0")
	}
	if u := s.shared.Scripts.Usage(); u.Lua+u.Scripts > 65<<20 || u.Cached < 2 {
		t.Errorf("%+v", u)
	}
	if got := p.args("EVALSHA", script.SHA([]byte(source(0))), "0"); got != ":50000" {
		t.Error(got)
	}
}

//go:build integration

package server

import (
	"errors"
	"strings"
	"testing"
)

// A value of the whole group that cannot be stored is refused, and does not apply to this node.
func TestUnstoredSettingIsRefused(t *testing.T) {
	for want, prepare := range map[string]func(*fakeBackend){
		"READONLY": makeStandby,
		"set client.events": func(f *fakeBackend) {
			f.mu.seq = f.store.NewEvaluator()
			f.mu.seq.SetFormatGate(func() error { return errors.New("an older node runs") })
		},
	} {
		f := newFake(t)
		prepare(f)
		_, path := startServer(t, Options{Backend: f})
		p := dial(t, path)
		got := p.do("CONFIG SET notify-keyspace-events KEA")
		if got[0] != '-' || !strings.Contains(got, want) {
			t.Errorf("got %s, want an error with %q", got, want)
		}
		expect(t, p.pipeline("CONFIG GET notify-keyspace-events"), `["notify-keyspace-events" ""]`)
	}
}

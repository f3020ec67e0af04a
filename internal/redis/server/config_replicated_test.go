//go:build integration

package server

import (
	"strings"
	"testing"
)

// A value of the whole group that cannot be stored is refused, and does not apply to this node.
func TestUnstoredSettingIsRefused(t *testing.T) {
	f := newFake(t)
	makeStandby(f)
	_, path := startServer(t, Options{Backend: f})
	p := dial(t, path)
	got := p.do("CONFIG SET notify-keyspace-events KEA")
	if got[0] != '-' || !strings.Contains(got, "READONLY") {
		t.Errorf("got %s, want an error with READONLY", got)
	}
	expect(t, p.pipeline("CONFIG GET notify-keyspace-events"), `["notify-keyspace-events" ""]`)
}

//go:build integration

package server

import (
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/kv"
)

// R19: key expiry uses the clock as corrected by the other nodes, for writes, reads and reported
// times alike.
func TestCorrectedClock(t *testing.T) {
	var correct atomic.Int64
	agreed := func(host time.Time) time.Time { return host.Add(time.Duration(correct.Load())) }
	state := kv.Options{FS: vfs.NewMem(), Now: func() time.Time { return agreed(time.Now()) }}
	_, path := startServer(t, Options{Backend: newFakeWith(t, state), AgreedTime: agreed})
	p := dial(t, path)
	expect := func(line, want string) {
		t.Helper()
		if got := p.do(line); got != want {
			t.Errorf("%s: %s, want %s", line, got, want)
		}
	}
	expect("SET k v EX 3600", "+OK")
	correct.Store(int64(24 * time.Hour)) // this host is a day behind
	expect("GET k", "nil")
	expect("SET k w EX 100 NX", "+OK")
	if left, err := strconv.Atoi(strings.TrimPrefix(p.do("TTL k"), ":")); err != nil || left < 90 || left > 100 {
		t.Errorf("TTL k: %d, %v", left, err)
	}
	correct.Store(0)
	if left, err := strconv.Atoi(strings.TrimPrefix(p.do("TTL k"), ":")); err != nil || left < 24*3600 {
		t.Errorf("a day earlier k has %d s to live, %v", left, err)
	}
	correct.Store(int64(48 * time.Hour))
	expect("SET k x NX", "+OK") // no read has seen the key expire
}

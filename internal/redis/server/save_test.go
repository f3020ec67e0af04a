//go:build integration

package server

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// A backup job that was written for Redis must not take an old file for a new one (R33).
func TestSaveFailsWhereItWritesNoFile(t *testing.T) {
	s, path := startServer(t, Options{Backend: newFake(t)})
	s.mu.Lock() // the race detector cannot see that the session starts later
	s.started = s.started.Add(-time.Hour)
	s.mu.Unlock()
	p := dial(t, path)
	for _, command := range []string{"SAVE", "BGSAVE", "BGSAVE SCHEDULE", "BGREWRITEAOF"} {
		if got := p.do(command); !strings.HasPrefix(got, "-ERR") || !strings.Contains(got, "replctl backup") {
			t.Errorf("%s: %s", command, got)
		}
	}
	started := fmt.Sprint(":", s.started.Unix())
	expect(t, p.pipeline("BGSAVE now", "LASTSAVE"), "-ERR syntax error", started)
	if text := p.do("INFO persistence"); !strings.Contains(text, "rdb_last_save_time"+started) {
		t.Error(text)
	}
}

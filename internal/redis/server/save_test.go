//go:build integration

package server

import (
	"strconv"
	"strings"
	"testing"
	"time"
)

// A script that asks Redis to save and waits for completion also finishes against this server.
func TestSave(t *testing.T) {
	_, path := startServer(t, Options{Backend: newFake(t)})
	p := dial(t, path)
	before := time.Now().Unix()
	for command, want := range map[string]string{"SAVE": "+OK", "BGSAVE": "+Background saving started", "BGSAVE SCHEDULE": "+Background saving started", "BGSAVE now": "-ERR syntax error"} {
		if got := p.do(command); got != want {
			t.Errorf("%s: %s, want %s", command, got, want)
		}
	}
	expect(t, p.pipeline("BGREWRITEAOF"), "+Background append only file rewriting started")
	if text := p.do("INFO persistence"); !strings.Contains(text, "aof_rewrite_scheduled:0") {
		t.Error(text)
	}
	if at, err := strconv.ParseInt(strings.TrimPrefix(p.do("LASTSAVE"), ":"), 10, 64); err != nil || at < before {
		t.Errorf("LASTSAVE: %d, %v; it was %d before", at, err, before)
	}
}

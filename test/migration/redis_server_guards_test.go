//go:build e2e

package migration

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"repld/test/support/cluster"
	"repld/test/support/proc"
)

func (s *site) awaitOutput(p *proc.Process, want string) {
	s.t.Helper()
	cluster.Until(s.t, 20*time.Second, func() error {
		if !strings.Contains(p.Output(), want) {
			return fmt.Errorf("the log lacks %q", want)
		}
		return nil
	})
}

func TestStartBesideRedisLeavesNoData(t *testing.T) {
	s := newSite(t)
	p, c := s.start("redis-server", "--unixsocket s")
	s.requireRefusal("", "stop Redis first")
	runCommands(c, "SAVE\nSET late 1")
	s.requireRefusal("--port 0 --unixsocket s", "stop Redis first")
	s.stop(p)
	_, c = s.start(s.repld, "")
	cluster.Must(t, c.Get(t.Context(), "late").Err())
}

func TestImportAboveMaxmemoryIsRefused(t *testing.T) {
	s := newSite(t)
	p, c := s.start("redis-server", "")
	cluster.Must(t, c.Set(t.Context(), "large", strings.Repeat("x", 2<<20), 0).Err())
	s.stop(p)
	const args = "--maxmemory 1mb --maxmemory-policy allkeys-lru"
	s.requireRefusal(args, "takes 2.0 MiB here and maxmemory is 1.0 MiB")
	remedy, _, _ := strings.Cut(s.requireRefusal(args, "start with"), "or more")
	_, c = s.start(s.repld, args+remedy)
	cluster.Must(t, c.Set(t.Context(), "more", 1, 0).Err())
	cluster.Must(t, c.Get(t.Context(), "large").Err())
}

func TestAddedPasswordNeedsRestart(t *testing.T) {
	s := newSite(t)
	s.write("redis.conf", "")
	p, _ := s.start(s.repld, "redis.conf")
	s.write("redis.conf", "requirepass "+secret)
	cluster.Must(t, p.Signal(syscall.SIGHUP))
	s.awaitOutput(p, "clients need none until a restart")
	s.awaitOutput(p, "settings=requirepass")
}

func TestReloadKeepsPipedDirectives(t *testing.T) {
	s := newSite(t)
	pipe := filepath.Join(s.dir, "pipe")
	cluster.Must(t, syscall.Mkfifo(pipe, 0o600))
	for _, limit := range []string{"50000000", "60000000"} { // a restart applies the second
		written := make(chan error, 1)
		go func() { written <- os.WriteFile(pipe, []byte("maxmemory "+limit), 0o600) }()
		p, c := s.start(s.repld, "pipe")
		cluster.Must(t, <-written)
		cluster.Must(t, p.Signal(syscall.SIGHUP))
		s.awaitOutput(p, "cannot be read again: restart the node")
		if got := c.ConfigGet(t.Context(), "maxmemory").Val()["maxmemory"]; got != limit {
			t.Errorf("maxmemory is %q, want %s", got, limit)
		}
		s.stop(p)
	}
}

func TestUnusableDirectorySuggestsAnother(t *testing.T) {
	s := newSite(t)
	s.write("repld", "the program")
	s.requireRefusal("", "--dir")
	cluster.Must(t, os.Mkdir(filepath.Join(s.dir, "data"), 0o700))
	s.start(s.repld, "--dir data")
}

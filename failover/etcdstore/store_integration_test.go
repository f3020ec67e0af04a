//go:build integration

package etcdstore

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"testing"
	"time"

	"repld/failover"
	"repld/failover/tokentest"
	"repld/test/support/etcd"
	"repld/test/support/proc"
	"repld/test/support/proc/proctest"
	"repld/test/support/testenv"
)

// server is a real single-member etcd with its own ports and directory.
type server struct {
	t       testing.TB
	url     string
	args    []string
	process *proc.Process

	user, password string // credentials for new stores
}

// startEtcd starts an etcd for one test. Without the program the test is skipped, unless CI=true.
func startEtcd(t testing.TB, more ...string) *server {
	t.Helper()
	bin := testenv.Program(t, "etcd")
	member, err := etcd.Single(t.TempDir())
	if err != nil {
		testenv.SetupFailed(t, "%v", err)
	}
	quick := []string{"--heartbeat-interval", "50", "--election-timeout", "500"}
	s := &server{t: t, url: member.URL, args: slices.Concat([]string{bin}, member.Args, quick, more)}
	s.start()
	return s
}

func (s *server) start() {
	s.t.Helper()
	s.process = proctest.Start(s.t, exec.Command(s.args[0], s.args[1:]...))
	probe := s.open("/probe")
	defer probe.Close()
	for end := time.Now().Add(60 * time.Second); ; {
		if _, err := probe.Load(context.Background()); err == nil {
			return
		} else if time.Now().After(end) {
			s.t.Fatalf("etcd does not answer: %v", err)
		}
	}
}

func (s *server) kill() { s.process.Kill() }

func (s *server) open(key string) *Store {
	s.t.Helper()
	st, err := Open(Options{Endpoints: []string{s.url}, Key: key, Username: s.user, Password: s.password, Timeout: 30 * time.Second})
	if err != nil {
		s.t.Fatal(err)
	}
	return st
}

func TestConformance(t *testing.T) {
	s := startEtcd(t)
	tokentest.Run(t, func(t *testing.T, n int) []failover.Store {
		var out []failover.Store
		for range n {
			st := s.open("/test/" + t.Name())
			t.Cleanup(func() { _ = st.Close() })
			out = append(out, st)
		}
		return out
	})
}

// W15: while etcd is down, no update succeeds or reports success. Afterwards the token is unchanged
// and watches resume.
// Faults: W15 (etcd stopped and started)
func TestEtcdKilled(t *testing.T) {
	s := startEtcd(t)
	st := s.open("/token")
	defer st.Close()
	ctx := context.Background()
	first, err := st.CompareAndSet(ctx, 0, tokentest.Next(1, "a"))
	if err != nil {
		t.Fatal(err)
	}
	seen := make(chan failover.Record, 1)
	watch, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		if rec, err := st.Watch(watch, 1); err == nil {
			seen <- rec
		}
	}()
	s.kill()
	soon, stop := context.WithTimeout(ctx, 600*time.Millisecond)
	defer stop()
	if rec, err := st.Load(soon); err == nil {
		t.Fatalf("loaded without etcd: %+v", rec)
	}
	if rec, err := st.CompareAndSet(soon, 1, tokentest.Next(2, "b")); err == nil || errors.Is(err, failover.ErrConflict) {
		t.Fatalf("set without etcd: %+v, %v", rec, err)
	}
	s.start()
	var now failover.Record
	for end := time.Now().Add(60 * time.Second); ; {
		if now, err = st.Load(ctx); err == nil {
			break
		}
		if time.Now().After(end) {
			t.Fatal(err)
		}
	}
	if fmt.Sprint(now) != fmt.Sprint(first) {
		t.Fatalf("after the restart: %+v, want %+v", now, first)
	}
	next, err := st.CompareAndSet(ctx, 1, tokentest.Next(2, "b"))
	if err != nil {
		t.Fatal(err)
	}
	select {
	case rec := <-seen:
		if rec.Rev != next.Rev {
			t.Fatalf("watched %+v", rec)
		}
	case <-time.After(60 * time.Second):
		t.Fatal("the watch does not go on")
	}
}

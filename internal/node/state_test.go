package node

import (
	"errors"
	"testing"
	"time"

	"repld/internal/group"
	"repld/internal/group/store"
	"repld/internal/redis/resp"
	"repld/snapshot"
	"repld/test/support/bubble"
)

// While a snapshot install waits for a reader of the state, nothing else blocks. New readers are
// rejected, and surveys, fences and status requests are answered immediately (R12).
func TestStateGate(t *testing.T) { bubble.Test(t, testStateGate) }
func testStateGate(t *testing.T) {
	c := newCluster(t, 1, nil, "a", "b")
	n := c.open("a")
	defer n.Close()
	b := group.NewBackend(n.group)
	slow, err := b.LocalView(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	replaced := make(chan error, 1)
	go func() { replaced <- n.group.State.Replace("no snapshot: the same state is opened again", nil) }()
	until(t, func() error {
		v, err := b.LocalView(time.Now())
		if err == nil {
			return errors.Join(errors.New("the state still takes readers"), v.Close())
		}
		var e *resp.Error
		if !errors.As(err, &e) || e.Code != "LOADING" {
			t.Fatalf("a reader is told %v", err)
		}
		return nil
	})
	answered := make(chan struct{})
	go func() {
		defer close(answered)
		n.group.Survey.Answer()
		b.Status()
		n.nodeStatus()
		n.applied()
	}()
	mustReceive(t, answered, "an answer to survey and status while a reader holds the state")
	select {
	case err := <-replaced:
		t.Fatalf("the state was replaced under a reader: %v", err)
	default:
	}
	if err := slow.Close(); err != nil {
		t.Fatal(err)
	}
	if err := mustReceive(t, replaced, "the new state"); err != nil {
		t.Fatal(err)
	}
	v, err := b.LocalView(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	if err := v.Close(); err != nil {
		t.Fatal(err)
	}
}

// A reader that never finishes makes the install fail and the node exit, so that the next start
// completes the install (R12). The old state is closed once the reader releases it.
func TestInstallBlockedByReader(t *testing.T) { bubble.Test(t, testInstallBlockedByReader) }
func testInstallBlockedByReader(t *testing.T) {
	c := newCluster(t, 1, func(_ string, o *Options) { o.Limits.CommitTimeout = 50 * time.Millisecond }, "a", "b")
	n := c.open("a")
	v, err := group.NewBackend(n.group).LocalView(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	installed := make(chan error, 1)
	go func() { installed <- n.group.Replacer.Install(snapshot.Manifest{}, "no snapshot", 0) }()
	if err := mustReceive(t, installed, "the end of the install"); !errors.Is(err, store.ErrBusy) {
		t.Fatalf("install: %v", err)
	}
	mustReceive(t, n.failed, "the end of the node")
	if err := v.Close(); err != nil {
		t.Fatal(err)
	}
	if err := n.Close(); !errors.Is(err, store.ErrBusy) {
		t.Fatalf("close: %v, want the reason", err)
	}
	again, err := Open(c.options("a"))
	if err != nil {
		t.Fatal(err)
	}
	if err := again.Close(); err != nil {
		t.Fatal(err)
	}
}

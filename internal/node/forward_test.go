package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"repld/test/support/bubble"
)

// A command in flight to an unresponsive active stops waiting for it as soon as another node
// accepts writes (R12, R13).
//
// Faults: W1 (the active is isolated silently: forwarded commands in flight)
func TestForwardedCommandsLeaveASilentActive(t *testing.T) {
	bubble.Test(t, testForwardedCommandsLeaveASilentActive)
}
func testForwardedCommandsLeaveASilentActive(t *testing.T) {
	c, f := newAutoCluster(t, nil)
	c.start()
	old := c.waitElected(0)
	c.waitSettled(old)
	from := c.nodes[c.others(old)[0]]
	var link net.Conn
	until(t, func() (err error) {
		link, err = from.forwarder.Open(t.Context())
		return err
	})
	epoch := c.nodes[old].epoch()
	f.isolate(old, c.others(old)...)
	waits := make(chan error, 1)
	go func() {
		_, err := io.ReadFull(link, make([]byte, 100)) // more than the greeting
		waits <- err
	}()
	next := c.waitElected(epoch, old)
	if err := <-waits; err == nil {
		t.Fatal("the silent active answered")
	}
	if from.Node != c.nodes[next].Node {
		until(t, func() error {
			l, err := from.forwarder.Open(t.Context())
			if err != nil {
				return err
			}
			return l.Close()
		})
	}
	f.heal()
}

// A client that is idle while the active changes sees no error, because its old link is closed and
// its next write goes to the new active. A transaction that watched keys on the old link returns
// nil.
func TestForwardAfterIdleFailover(t *testing.T) { bubble.Test(t, testForwardAfterIdleFailover) }
func testForwardAfterIdleFailover(t *testing.T) {
	c := startThreeNodes(t, func(_ string, o *Options) { o.Forward = true })
	from := c.nodes["c"]
	dial := from.serve(t)
	writes, watches := dial(), dial()
	ask := func(conn net.Conn, request, want string) {
		t.Helper()
		_ = conn.SetDeadline(time.Now().Add(waitTimeout))
		got := make([]byte, len(want))
		if _, err := io.WriteString(conn, request); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(conn, got); err != nil || string(got) != want {
			t.Fatalf("%q: got %q (%v), want %q", request, got, err, want)
		}
	}
	ask(watches, "WATCH k\r\n", "+OK\r\n")
	ask(writes, "SET k 1\r\n", "+OK\r\n")
	c.promote("b")
	until(t, func() error {
		from.forwarder.links.Lock()
		defer from.forwarder.links.Unlock()
		if n := len(from.forwarder.links.open); n > 0 {
			return fmt.Errorf("%d links to the former active are open", n)
		}
		return nil
	})
	ask(watches, "MULTI\r\nSET k 2\r\nEXEC\r\n", "+OK\r\n+QUEUED\r\n*-1\r\n")
	ask(writes, "INCR k\r\n", ":2\r\n")
}

// Links to a responsive former active stay open for the grace period. Links to the current active
// always stay open.
func TestForwardLinksKept(t *testing.T) { bubble.Test(t, testForwardLinksKept) }
func testForwardLinksKept(t *testing.T) {
	links := &forwardLinks{open: map[*forwardLink]bool{}}
	open := func(to string) *forwardLink {
		a, b := net.Pipe()
		t.Cleanup(func() { _ = b.Close() })
		l := &forwardLink{Conn: a, to: to, all: links}
		links.open[l] = true
		return l
	}
	gone, slow, active := open("a"), open("b"), open("c")
	if left := links.closeExcept("c", func(n string) bool { return n == "b" }); left != 1 {
		t.Fatalf("%d links left for last words, want 1", left)
	}
	reads := func(l *forwardLink) error {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
		defer cancel()
		deadline, _ := ctx.Deadline()
		_ = l.SetReadDeadline(deadline)
		_, err := l.Read(make([]byte, 1))
		return err
	}
	var late net.Error
	for _, l := range []*forwardLink{slow, active} {
		if err := reads(l); !errors.As(err, &late) || !late.Timeout() {
			t.Fatalf("an open link ends with %v", err)
		}
		defer l.Close()
	}
	if err := reads(gone); errors.As(err, &late) && late.Timeout() {
		t.Fatalf("a link to a node that is gone is still open: %v", err)
	}
}

//go:build integration

package vip

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"repld/internal/base/unixsocket"
)

// fakeInterface reports each call, and fails while an error is set.
type fakeInterface struct {
	calls chan string
	err   chan error
}

func (f *fakeInterface) record(call string) error {
	f.calls <- call
	select {
	case err := <-f.err:
		return err
	default:
		return nil
	}
}

func (f *fakeInterface) Hold() error { return f.record("hold") }
func (f *fakeInterface) Drop() error { return f.record("drop") }

func (f *fakeInterface) expect(t *testing.T, want string) {
	t.Helper()
	select {
	case got := <-f.calls:
		if got != want {
			t.Fatalf("%s, want %s", got, want)
		}
	case <-time.After(time.Minute):
		t.Fatalf("no %s", want)
	}
}

func serve(t *testing.T, allowed func(net.Conn) error) (*fakeInterface, string) {
	t.Helper()
	socket := filepath.Join(t.TempDir(), "socket")
	l, err := unixsocket.Listen(socket, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	f := &fakeInterface{calls: make(chan string, 10), err: make(chan error, 1)}
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan error)
	go func() { done <- Serve(ctx, l, f, allowed, slog.New(slog.DiscardHandler)) }()
	t.Cleanup(func() {
		stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return f, socket
}

func allowAll(net.Conn) error { return nil }

// The address is held for one process and is released when its connection closes for any reason.
func TestHoldEndsWithTheConnection(t *testing.T) {
	f, socket := serve(t, allowAll)
	a, b := NewClient(socket), NewClient(socket)
	defer b.Close()
	if err := a.Release(t.Context()); err != nil {
		t.Fatal("nothing to give up: ", err)
	}
	if err := a.Acquire(t.Context()); err != nil {
		t.Fatal(err)
	}
	f.expect(t, "hold")
	if err := b.Acquire(t.Context()); !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), "another process") {
		t.Fatalf("held twice: %v", err)
	}
	a.Close()
	f.expect(t, "drop")
	if err := b.Acquire(t.Context()); err != nil {
		t.Fatal("given up, and not to be had: ", err)
	}
	f.expect(t, "hold")
	if err := b.Release(t.Context()); err != nil {
		t.Fatal(err)
	}
	f.expect(t, "drop")
	f.err <- errors.New("the interface\nis gone")
	if err := b.Acquire(t.Context()); !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), "the interface; is gone") {
		t.Fatalf("refused with: %v", err)
	}
}

// An unauthorized client gets no reply. An unresponsive server blocks a client only until the
// client's deadline.
func TestUnauthorizedClientAndUnresponsiveServer(t *testing.T) {
	f, socket := serve(t, func(net.Conn) error { return errors.New("an unauthorized user") })
	if err := NewClient(socket).Acquire(t.Context()); err == nil {
		t.Error("an unauthorized user got the address")
	}
	if len(f.calls) > 0 {
		t.Errorf("%s for an unauthorized user", <-f.calls)
	}
	silent, err := unixsocket.Listen(filepath.Join(t.TempDir(), "silent"), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	if err := NewClient(silent.Addr().String()).Acquire(ctx); err == nil {
		t.Error("silence taken for an answer")
	}
}

// A request that times out at any step returns the context's cause, and the client remains usable.
func TestRequestTimeout(t *testing.T) {
	silent, err := unixsocket.Listen(filepath.Join(t.TempDir(), "silent"), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	var reading sync.WaitGroup
	defer reading.Wait()
	defer silent.Close()
	reading.Go(func() {
		for conn, err := silent.Accept(); err == nil; conn, err = silent.Accept() {
			_, _ = io.Copy(io.Discard, conn)
			_ = conn.Close()
		}
	})
	c := NewClient(silent.Addr().String())
	defer c.Close()
	for patience := time.Duration(0); patience < time.Millisecond; patience += 2 * time.Microsecond {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		err := c.Acquire(ctx)
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("after %v: %v", patience, err)
		}
	}
}

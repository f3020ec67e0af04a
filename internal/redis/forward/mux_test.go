package forward

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// countedStream counts its writes.
type countedStream struct {
	net.Conn
	writes atomic.Int64
}

func (s *countedStream) Write(b []byte) (int, error) {
	s.writes.Add(1)
	return s.Conn.Write(b)
}

// muxTo returns a Mux whose channels are served by serve, and the stream below it.
func muxTo(t *testing.T, o MuxOptions, serve func(*Channel)) (*Mux, *countedStream) {
	near, far := net.Pipe()
	var served sync.WaitGroup
	served.Go(func() { _ = ServeMux(far, o, serve) })
	t.Cleanup(func() {
		_ = near.Close()
		served.Wait()
	})
	stream := &countedStream{Conn: near}
	return NewMux(stream, o), stream
}

func mustOpen(t *testing.T, m *Mux) *Channel {
	t.Helper()
	c, err := m.Open()
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// echoAll returns its input after the end of it.
func echoAll(c *Channel) {
	b, _ := io.ReadAll(c)
	_, _ = c.Write(b)
}

func TestChannelsKeepTheirBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, _ := muxTo(t, MuxOptions{}, echoAll)
		var all sync.WaitGroup
		for i, size := range []int{0, 1, maxFrame - 1, maxFrame, maxFrame + 1, 2 * maxWindow} {
			c, sent := mustOpen(t, m), make([]byte, size)
			_, _ = rand.NewChaCha8([32]byte{byte(i)}).Read(sent)
			all.Go(func() {
				_, err := c.Write(sent)
				got, readErr := []byte(nil), c.CloseWrite()
				if readErr == nil {
					got, readErr = io.ReadAll(c)
				}
				if err != nil || readErr != nil || !bytes.Equal(got, sent) {
					t.Errorf("%d bytes return as %d: %v, %v", size, len(got), err, readErr)
				}
			})
		}
		all.Wait()
	})
}

func TestChannelsShareAWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer near.Close()
		stream := &countedStream{Conn: near}
		m := NewMux(stream, MuxOptions{})
		var last *Channel
		for range 100 {
			if last = mustOpen(t, m); !last.tryWrite([]byte("request")) {
				t.Fatal("a small write would block")
			}
			synctest.Wait() // the first write waits for a reader
		}
		go func() { _, _ = io.Copy(io.Discard, far) }()
		last.Flush()
		if n := stream.writes.Load(); n != 2 {
			t.Errorf("%d writes", n)
		}
	})
}

func TestClosedChannelDelaysNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, _ := muxTo(t, MuxOptions{}, func(c *Channel) { _, _ = c.Write(make([]byte, 3*maxWindow)) })
		unread := mustOpen(t, m)
		synctest.Wait()
		if n := unread.unreadBytes(); n > maxWindow {
			t.Errorf("%d bytes are kept", n)
		}
		_ = unread.Close()
		if n, err := io.Copy(io.Discard, mustOpen(t, m)); n != 3*maxWindow || err != nil {
			t.Errorf("got %d bytes and %v", n, err)
		}
	})
}

// R21: a request is known not to be sent only if its last byte was never queued.
func TestEndOfStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, stream := muxTo(t, MuxOptions{}, func(c *Channel) {
			_, _ = c.Write([]byte("answer"))
			_, _ = io.ReadAll(c)
		})
		c := mustOpen(t, m)
		synctest.Wait()
		_ = stream.Close()
		synctest.Wait()
		if got, err := io.ReadAll(c); string(got) != "answer" || err != nil {
			t.Errorf("got %q and %v", got, err)
		}
		if _, err := c.Write([]byte("x")); !errors.Is(err, ErrNotSent) || c.tryWrite([]byte("x")) {
			t.Errorf("a write returns %v", err)
		}
		if _, err := m.Open(); err == nil {
			t.Error("a channel was opened")
		}
	})
}

func TestEverythingThatEndsAReadNotifies(t *testing.T) {
	for name, end := range map[string]func(*Channel){
		"answer":   func(c *Channel) { _, _ = c.Write([]byte("x")); _ = c.CloseWrite() },
		"end":      func(c *Channel) { _ = c.CloseWrite() },
		"close":    func(c *Channel) { _ = c.Close() },
		"stream":   func(c *Channel) { _ = c.Stream().Close() },
		"deadline": func(c *Channel) { _ = c.SetReadDeadline(time.Now().Add(time.Second)); <-time.After(time.Second) },
	} {
		synctest.Test(t, func(t *testing.T) {
			m, _ := muxTo(t, MuxOptions{}, echoAll)
			var calls atomic.Int64
			c := mustOpen(t, m)
			c.notifyWhenReadable(func() { calls.Add(1) })
			synctest.Wait()
			before := calls.Load()
			end(c)
			if synctest.Wait(); before != 0 || calls.Load() != 1 {
				t.Errorf("%s: %d calls before, and %d after", name, before, calls.Load())
			}
		})
	}
}

func TestChannelDeadlines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, _ := net.Pipe() // nothing is read or written
		defer near.Close()
		c, began := mustOpen(t, NewMux(near, MuxOptions{})), time.Now()
		_ = c.SetDeadline(began.Add(time.Second))
		_ = c.SetDeadline(began.Add(time.Minute))
		_, err := c.Read(make([]byte, 1))
		if !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(began) != time.Minute {
			t.Errorf("a read returns %v after %v", err, time.Since(began))
		}
		_ = c.SetWriteDeadline(began.Add(time.Hour))
		_, err = c.Write(make([]byte, maxWindow))
		if c.Flush(); !errors.Is(err, ErrNotSent) || time.Since(began) != time.Hour {
			t.Errorf("a write returns %v after %v", err, time.Since(began))
		}
	})
}

func (c *Channel) unreadBytes() int {
	c.in.Lock()
	defer c.in.Unlock()
	return c.in.unread
}

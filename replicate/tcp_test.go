//go:build integration

package replicate

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

// TestLinearRetransmit checks that sockets are set to retransmit without exponential backoff (W3,
// W5). The torture scenario "saturation" checks that an interrupted link recovers in time.
func TestLinearRetransmit(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	c, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	tuned(c)
	raw, err := c.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	if err := raw.Control(func(fd uintptr) {
		if v, err := unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_THIN_LINEAR_TIMEOUTS); err != nil || v != 1 {
			t.Errorf("linear timeouts: %d, %v", v, err)
		}
		if v, err := unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_RTO_MIN_US); err == nil && (v < int(minRetransmit.Microseconds()) || v >= 200_000) {
			// Rounded to kernel ticks.
			t.Errorf("least time of a retransmission: %d µs", v)
		} else {
			t.Logf("least time of a retransmission: %d µs, %v", v, err)
		}
	}); err != nil {
		t.Fatal(err)
	}
	a, b := net.Pipe()
	tuned(a) // no effect, as a is not TCP
	_, _ = a.Close(), b.Close()
}

// A lost SYN does not delay a dial: another attempt starts soon, the first to finish wins, and no
// connection leaks (W3, W5).
func TestDialHedged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		refused := errors.New("refused")
		late, lateEnd := net.Pipe()
		var begun atomic.Int32
		// The network is down for the first three attempts. The second one still succeeds, but
		// after the fourth.
		attempt := func(ctx context.Context) (net.Conn, error) {
			switch begun.Add(1) {
			case 2:
				<-ctx.Done()
				return late, nil
			case 4:
				return lateEnd, nil
			}
			<-ctx.Done()
			return nil, ctx.Err()
		}
		from := time.Now()
		c, err := dialHedged(t.Context(), attempt)
		if took := time.Since(from); c != lateEnd || err != nil || took != 3*dialHedgeDelay || begun.Load() != 4 {
			t.Fatalf("%v, %v after %v and %d attempts", c, err, took, begun.Load())
		}
		synctest.Wait()
		if _, err := lateEnd.Write([]byte("x")); err == nil {
			t.Error("a connection that came too late was left open")
		}
		if _, err := dialHedged(t.Context(), func(context.Context) (net.Conn, error) { return nil, refused }); !errors.Is(err, refused) {
			t.Errorf("a refusal: %v", err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		from = time.Now()
		if _, err := dialHedged(ctx, func(ctx context.Context) (net.Conn, error) { <-ctx.Done(); return nil, ctx.Err() }); !errors.Is(err, context.DeadlineExceeded) || time.Since(from) != time.Second {
			t.Errorf("after %v: %v", time.Since(from), err)
		}
	})
}

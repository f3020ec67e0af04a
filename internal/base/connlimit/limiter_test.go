package connlimit

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// addrConn is a connection that only has an address and can be closed.
type addrConn struct {
	net.Conn
	addr   string
	once   sync.Once
	closed chan struct{}
}

type textAddr string

func (textAddr) Network() string  { return "test" }
func (a textAddr) String() string { return string(a) }

func (c *addrConn) RemoteAddr() net.Addr { return textAddr(c.addr) }

func (c *addrConn) Close() error {
	c.once.Do(func() { close(c.closed) })
	return nil
}

func conns(hostname string, n int) []*addrConn {
	var all []*addrConn
	for i := range n {
		all = append(all, &addrConn{addr: fmt.Sprintf("%s:%d", hostname, 1000+i), closed: make(chan struct{})})
	}
	return all
}

func (c *addrConn) isClosed() bool {
	select {
	case <-c.closed:
		return true
	default:
		return false
	}
}

// enter admits c and calls Leave when c is closed, as its owner would.
func enter(t *testing.T, g *Limiter, c *addrConn) {
	t.Helper()
	if err := g.Admit(t.Context(), c, nil); err != nil {
		t.Fatalf("%s: %v", c.addr, err)
	}
	go func() {
		<-c.closed
		g.Release(c)
	}()
}

// A flood from one host evicts its own connections, oldest first. It never evicts an authenticated
// connection, or one from a host that has fewer.
// Security: SEC3.
func TestLimiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out []string
		g := New(Options{Max: 4, OnEvict: func(c net.Conn, why error) { out = append(out, fmt.Sprint(c.RemoteAddr(), " ", why)) }})
		peer, proven := conns("10.0.0.1", 1)[0], conns("10.0.0.9", 1)[0]
		enter(t, g, peer)
		enter(t, g, proven)
		if !g.MarkAuthenticated(proven) {
			t.Fatal("not inside")
		}
		flood := conns("10.0.0.9", 50)
		for i, c := range flood {
			enter(t, g, c)
			if i >= 2 && !flood[i-2].isClosed() {
				t.Fatalf("connection %d: the one two before it is still there", i)
			}
		}
		if peer.isClosed() || proven.isClosed() || g.Len() != 4 || len(out) != 48 || out[0] != "10.0.0.9:1000 "+ErrFlood.Error() {
			t.Fatalf("a flood closed the connection of somebody else: %d inside, %q", g.Len(), out[0])
		}
		if g.MarkAuthenticated(flood[0]) {
			t.Error("who was turned out is known")
		}
		for _, c := range append(flood, peer, proven) {
			_ = c.Close()
		}
		synctest.Wait()
		if g.Len() != 0 || g.mu.most != 0 || len(g.mu.hosts) != 0 || len(g.mu.levels) != 0 || g.mu.on != 0 {
			t.Errorf("something is left: %d inside, %d hosts", g.Len(), len(g.mu.hosts))
		}
	})
}

// If all connections are authenticated, none is evicted. A new one is rejected, or waits if
// WaitWhenFull is set.
func TestLimiterFull(t *testing.T) {
	g := New(Options{Max: 1})
	c := conns("h", 3)
	enter(t, g, c[0])
	g.MarkAuthenticated(c[0])
	if err := g.Admit(t.Context(), c[1], nil); !errors.Is(err, ErrFull) {
		t.Fatal(err)
	}
	g.SetMax(2)
	enter(t, g, c[1])
	brief := New(Options{Max: 1, WaitWhenFull: true})
	enter(t, brief, c[2])
	brief.MarkAuthenticated(c[2])
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := brief.Admit(ctx, c[1], nil); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	for _, x := range c {
		_ = x.Close()
	}
}

// The login timeout evicts only unauthenticated connections.
func TestLimiterLoginTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := New(Options{Max: 10, LoginTimeout: 30 * time.Second})
		c := conns("h", 2)
		enter(t, g, c[0])
		enter(t, g, c[1])
		time.Sleep(29 * time.Second)
		g.MarkAuthenticated(c[0])
		time.Sleep(2 * time.Second)
		synctest.Wait()
		if c[0].isClosed() || !c[1].isClosed() || g.Len() != 1 {
			t.Errorf("%v %v, %d inside", c[0].isClosed(), c[1].isClosed(), g.Len())
		}
		_ = c[0].Close()
	})
}

// The limiters of a process share its descriptors, and each has a reserve that the others cannot
// use.
// Security: SEC3.
func TestFDBudget(t *testing.T) {
	files := NewFDBudget(10)
	a, b := New(Options{Max: 100, Files: files, Reserved: Reservation{"a", 20}}), New(Options{Max: 100, Files: files, Reserved: Reservation{"b", 10}})
	for range 16 { // further groups reserve nothing more
		New(Options{Max: 100, Files: files, Reserved: Reservation{"a", 20}})
	}
	in := func(g *Limiter, all []*addrConn) (n int) {
		for _, c := range all {
			if g.Admit(t.Context(), c, nil) == nil {
				g.MarkAuthenticated(c)
				n++
			}
		}
		return n
	}
	first := conns("a", 20)
	if n := in(a, first); n != 9 {
		t.Errorf("%d of 20 got in, want the 2 kept places and the 7 shared ones", n)
	}
	if n := in(b, conns("b", 20)); n != 1 {
		t.Errorf("%d of 20 got in, want the one that was kept", n)
	}
	a.Release(first[0])
	if n := in(b, conns("b", 20)); n != 1 {
		t.Errorf("%d of 20 got in, want the one that left", n)
	}
}

// R29: silent connections of one listener yield descriptors and memory to another, but keep the
// descriptors that are reserved for their own.
func TestEvictionAcrossLimiters(t *testing.T) {
	for missing, want := range map[string]int{"descriptors": 8, "memory": 10} {
		synctest.Test(t, func(t *testing.T) {
			var flooded, other *Limiter
			o := Options{Max: 100, Files: NewFDBudget(10)}
			if missing == "memory" {
				o.Files = NewFDBudget(100)
				o.CheckMemory = func() error {
					if len(flooded.mu.inside)+len(other.mu.inside) >= 10 {
						return ErrFull
					}
					return nil
				}
			}
			other = New(o)
			o.Reserved = Reservation{"flooded", 20}
			flooded = New(o)
			for _, c := range conns("silent", 10) {
				enter(t, flooded, c)
				t.Cleanup(func() { _ = c.Close() })
			}
			for _, c := range conns("valid", 20) {
				if other.Admit(t.Context(), c, nil) == nil {
					other.MarkAuthenticated(c)
				}
			}
			if other.Len() != want || flooded.Len() != 10-want {
				t.Errorf("without %s, %d valid and %d silent connections remain, want %d valid", missing, other.Len(), flooded.Len(), want)
			}
		})
	}
}

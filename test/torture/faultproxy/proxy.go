package faultproxy

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"time"
)

// Rule describes the faults for one direction. The zero Rule forwards data unchanged.
type Rule struct {
	Delay       time.Duration // added to each chunk
	BytesPerSec int           // rate limit; 0 = none
	FlipEvery   int           // mean number of bytes between bit flips; 0 = none
	// Holds data back, without closing the connection, until the rule changes.
	Hold bool
}

// Proxy forwards connections to one address.
type Proxy struct {
	target string
	l      net.Listener
	wg     sync.WaitGroup
	seed   uint64

	mu struct {
		sync.Mutex
		up, down Rule
		changed  chan struct{} // closed when the rules change
		refuse   bool
		closed   bool
		pairs    map[*pair]struct{}
		flips    int
		conns    uint64
	}
}

// pair is an accepted connection and its connection to the target.
type pair struct{ in, out net.Conn }

// New returns a proxy that listens on addr and forwards to target.
func New(addr, target string, seed uint64) (*Proxy, error) {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("fault proxy: %w", err)
	}
	p := &Proxy{target: target, l: l, seed: seed}
	p.mu.changed = make(chan struct{})
	p.mu.pairs = map[*pair]struct{}{}
	p.wg.Go(p.accept)
	return p, nil
}

// Addr returns the listen address.
func (p *Proxy) Addr() string { return p.l.Addr().String() }

// Set changes the rules for new and open connections. up applies to traffic toward the target, and
// down to traffic from it.
func (p *Proxy) Set(up, down Rule) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.up, p.mu.down = up, down
	close(p.mu.changed)
	p.mu.changed = make(chan struct{})
}

// Refuse resets all connections and, while on, every new one.
func (p *Proxy) Refuse(on bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.refuse = on; on {
		p.resetLocked()
	}
}

// Heal removes all faults. Held connections stay open.
func (p *Proxy) Heal() {
	p.Refuse(false)
	p.Set(Rule{}, Rule{})
}

// Flips is how many bits were flipped so far.
func (p *Proxy) Flips() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.flips
}

// Close ends the proxy and all its connections.
func (p *Proxy) Close() error {
	p.mu.Lock()
	p.mu.closed = true
	p.resetLocked()
	close(p.mu.changed)
	p.mu.changed = make(chan struct{})
	p.mu.Unlock()
	err := p.l.Close()
	p.wg.Wait()
	return err
}

// resetLocked closes all connections with a reset, as a host that died does.
func (p *Proxy) resetLocked() {
	for c := range p.mu.pairs {
		for _, one := range []net.Conn{c.in, c.out} {
			if t, ok := one.(*net.TCPConn); ok {
				_ = t.SetLinger(0)
			}
			_ = one.Close()
		}
	}
}

func (p *Proxy) accept() {
	for {
		in, err := p.l.Accept()
		if err != nil {
			if errors.Is(err, net.ErrClosed) {
				return
			}
			continue
		}
		p.wg.Go(func() { p.serve(in) })
	}
}

func (p *Proxy) serve(in net.Conn) {
	defer in.Close()
	out, err := net.DialTimeout("tcp", p.target, 5*time.Second)
	if err != nil {
		return
	}
	defer out.Close()
	c := &pair{in, out}
	p.mu.Lock()
	refused := p.mu.refuse || p.mu.closed
	if !refused {
		p.mu.pairs[c] = struct{}{}
		p.mu.conns++
	}
	n := p.mu.conns
	p.mu.Unlock()
	if refused {
		return
	}
	var both sync.WaitGroup
	both.Go(func() { p.pump(in, out, true, rand.New(rand.NewPCG(p.seed, 2*n))) })
	both.Go(func() { p.pump(out, in, false, rand.New(rand.NewPCG(p.seed, 2*n+1))) })
	both.Wait()
	p.mu.Lock()
	delete(p.mu.pairs, c)
	p.mu.Unlock()
}

// rule returns a direction's current rule and a channel that is closed when it changes.
func (p *Proxy) rule(up bool) (r Rule, changed <-chan struct{}, closed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if r = p.mu.down; up {
		r = p.mu.up
	}
	return r, p.mu.changed, p.mu.closed
}

// pump copies one direction and then closes both, because nodes never half-close a connection.
func (p *Proxy) pump(from, to net.Conn, up bool, rnd *rand.Rand) {
	defer from.Close()
	defer to.Close()
	buf := make([]byte, 16<<10)
	for {
		n, err := from.Read(buf)
		if n > 0 && !p.forward(buf[:n], to, up, rnd) {
			return
		}
		if err != nil {
			return
		}
	}
}

// forward sends a chunk according to the current rule.
func (p *Proxy) forward(b []byte, to io.Writer, up bool, rnd *rand.Rand) bool {
	for {
		r, changed, closed := p.rule(up)
		if closed {
			return false
		}
		if r.Hold {
			<-changed
			continue
		}
		if r.Delay > 0 && !wait(r.Delay, changed) {
			continue // the rule changed; start over
		}
		n := len(b)
		if r.BytesPerSec > 0 {
			n = min(n, max(1, r.BytesPerSec/20))
		}
		p.flip(b[:n], r.FlipEvery, rnd)
		if _, err := to.Write(b[:n]); err != nil {
			return false
		}
		if b = b[n:]; len(b) == 0 {
			return true
		}
		if r.BytesPerSec > 0 {
			wait(time.Duration(n)*time.Second/time.Duration(r.BytesPerSec), changed)
		}
	}
}

// wait reports whether d passed without a change.
func wait(d time.Duration, changed <-chan struct{}) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-changed:
		return false
	}
}

func (p *Proxy) flip(b []byte, every int, rnd *rand.Rand) {
	if every <= 0 {
		return
	}
	flips := 0
	for at := rnd.IntN(2 * every); at < len(b); at += 1 + rnd.IntN(2*every) {
		b[at] ^= 1 << rnd.IntN(8)
		flips++
	}
	p.mu.Lock()
	p.mu.flips += flips
	p.mu.Unlock()
}

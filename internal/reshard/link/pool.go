package link

import (
	"context"
	"errors"
	"os"
	"sync"

	"repld/internal/reshard/protocol"
)

// maxIdle is the number of idle connections that are kept for each address.
const maxIdle = 4

// pool keeps connections open between requests, so that a cut-over waits for no handshake.
type pool struct {
	dial        DialFunc
	credentials string // directory

	mu struct {
		sync.Mutex
		idle map[string][]*conn // by address; nil once the pool is closed
	}
}

func newPool(dial DialFunc, credentials string) *pool {
	p := &pool{dial: dial, credentials: credentials}
	p.mu.idle = map[string][]*conn{}
	return p
}

// exchange sends a request to an address and reads its reply.
func (p *pool) exchange(ctx context.Context, addr string, request []byte) (protocol.Reply, error) {
	if c := p.take(addr); c != nil {
		reply, err := p.use(ctx, addr, c, request)
		if err == nil || ctx.Err() != nil || errors.Is(err, os.ErrDeadlineExceeded) {
			return reply, err
		}
		// The node may have closed the connection long ago.
	}
	creds, err := readCredentials(p.credentials)
	if err != nil {
		return protocol.Reply{}, err
	}
	c, err := connect(ctx, p.dial, addr, creds)
	if err != nil {
		return protocol.Reply{}, err
	}
	return p.use(ctx, addr, c, request)
}

// use sends a request over c, and then keeps c. If it fails, the idle connections to that address
// have probably failed too, and each would cost another timeout.
func (p *pool) use(ctx context.Context, addr string, c *conn, request []byte) (protocol.Reply, error) {
	reply, err := c.exchange(ctx, request)
	if err == nil {
		p.put(addr, c)
	} else if ctx.Err() == nil {
		p.discard(addr)
	}
	return reply, err
}

// take returns an idle connection, or nil.
func (p *pool) take(addr string) *conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	idle := p.mu.idle[addr]
	if len(idle) == 0 {
		return nil
	}
	p.mu.idle[addr] = idle[:len(idle)-1]
	return idle[len(idle)-1]
}

func (p *pool) put(addr string, c *conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.idle == nil || len(p.mu.idle[addr]) >= maxIdle {
		c.close()
		return
	}
	p.mu.idle[addr] = append(p.mu.idle[addr], c)
}

func (p *pool) discard(addr string) {
	for c := p.take(addr); c != nil; c = p.take(addr) {
		c.close()
	}
}

func (p *pool) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, idle := range p.mu.idle {
		for _, c := range idle {
			c.close()
		}
	}
	p.mu.idle = nil
}

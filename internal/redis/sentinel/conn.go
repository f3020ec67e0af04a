package sentinel

import (
	"fmt"
	"net"
	"sync"
	"time"

	"repld/internal/base/connlimit"
	"repld/internal/redis/glob"
	"repld/internal/redis/resp"
)

// conn is a client connection. readLoop owns the input and the handshake state. The output and the
// subscriptions are shared with publishers.
type conn struct {
	s       *Server
	nc      net.Conn
	id      int64
	created time.Time
	in      *resp.Reader

	// Owned by readLoop.
	authed          bool
	limiterNotified bool // see markAuthenticated
	closing         bool // close after the reply
	name            string

	mu struct {
		sync.Mutex
		proto    int
		channels map[string]bool
		patterns map[string]bool
		out      []byte
		sending  bool
		ended    bool
	}
	sent sync.Cond     // with mu; signals the end of a write or of the connection
	wake chan struct{} // capacity 1; signals new output or the end of the connection
}

func newConn(s *Server, nc net.Conn, id int64) *conn {
	c := &conn{s: s, nc: nc, id: id, created: time.Now(), in: resp.NewReader(s.limits), wake: make(chan struct{}, 1)}
	c.sent.L = &c.mu
	c.mu.proto = 2
	c.mu.channels, c.mu.patterns = map[string]bool{}, map[string]bool{}
	c.authed = s.password() == ""
	c.in.SetAuthenticated(c.authed)
	return c
}

func (c *conn) readLoop() {
	for {
		args, err := c.in.Next()
		switch {
		case err != nil:
			c.reject("sentinel client disconnected: protocol error", fmt.Errorf("%w: %w", connlimit.ErrProtocol, err))
			c.reply(func(w *resp.Writer) { w.Error("ERR " + err.Error()) })
			return
		case args != nil:
			c.execute(args)
			if c.closing {
				return
			}
			if !c.authed {
				c.awaitSent() // so that a connection without a login holds only one reply
			}
			continue
		}
		// Subscribers can be silent indefinitely; TCP keep-alive detects dead ones.
		deadline := time.Time{}
		if c.in.HasPartialRequest() {
			deadline = time.Now().Add(c.s.opts.PartialTimeout)
		}
		space := c.in.Space()
		if c.nc.SetReadDeadline(deadline) != nil {
			return
		}
		n, err := c.nc.Read(space)
		if n > 0 {
			c.in.Advance(n)
		}
		if connlimit.IsTimeout(err) {
			c.reject("sentinel client disconnected: it did not complete its request", err)
		}
		if err != nil {
			return
		}
	}
}

// reply encodes an answer and queues it. encode runs under mu.
func (c *conn) reply(encode func(*resp.Writer)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	w := resp.NewWriter(c.s.opts.MaxOutputBytes)
	w.SetProto(c.mu.proto)
	encode(w)
	c.queueLocked(w.Bytes())
}

// deliver queues m for each subscription that matches it.
func (c *conn) deliver(m message) {
	c.mu.Lock()
	defer c.mu.Unlock()
	w := resp.NewWriter(c.s.opts.MaxOutputBytes)
	w.SetProto(c.mu.proto)
	if c.mu.channels[m.channel] {
		w.Push(3)
		w.BulkString("message")
		w.BulkString(m.channel)
		w.BulkString(m.payload)
	}
	for p := range c.mu.patterns {
		if glob.Match([]byte(p), []byte(m.channel), false) {
			w.Push(4)
			w.BulkString("pmessage")
			w.BulkString(p)
			w.BulkString(m.channel)
			w.BulkString(m.payload)
		}
	}
	c.queueLocked(w.Bytes())
}

func (c *conn) queueLocked(b []byte) {
	if len(b) == 0 || c.mu.ended {
		return
	}
	if len(c.mu.out)+len(b) > c.s.opts.MaxOutputBytes {
		c.rejectUnread()
		c.mu.ended = true
		_ = c.nc.Close() // makes readLoop exit
		return
	}
	c.mu.out = append(c.mu.out, b...)
	c.wakeWriter()
}

// awaitSent waits until the socket has taken all output, or is closed.
func (c *conn) awaitSent() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for (len(c.mu.out) > 0 || c.mu.sending) && !c.mu.ended {
		c.sent.Wait()
	}
}

func (c *conn) wakeWriter() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// closeAfterFlush lets writeLoop send what is queued and then closes the connection.
func (c *conn) closeAfterFlush() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.ended = true
	c.sent.Signal()
	c.wakeWriter()
}

func (c *conn) writeLoop() {
	defer c.nc.Close()
	defer c.closeAfterFlush() // ends awaitSent
	for range c.wake {
		c.mu.Lock()
		out, ended := c.mu.out, c.mu.ended
		c.mu.out, c.mu.sending = nil, true
		c.mu.Unlock()
		err := c.write(out)
		if connlimit.IsTimeout(err) {
			c.rejectUnread()
		}
		if err != nil || ended {
			return
		}
		c.mu.Lock()
		c.mu.sending = false
		c.sent.Signal()
		c.mu.Unlock()
	}
}

func (c *conn) write(out []byte) error {
	if len(out) == 0 {
		return nil
	}
	if err := c.nc.SetWriteDeadline(time.Now().Add(c.s.opts.WriteTimeout)); err != nil {
		return err
	}
	_, err := c.nc.Write(out)
	return err
}

// subscriptionCount returns the number of subscriptions. The caller must hold c.mu.
func (c *conn) subscriptionCount() int { return len(c.mu.channels) + len(c.mu.patterns) }

// Package memnet provides in-memory connections for nodes that run in simulated time (package
// bubble). Simulated time does not advance while a goroutine blocks on a real socket.
//
// [Pipe] makes one connection. A [Network] connects nodes by name, and partitions them.
package memnet

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"time"
)

// ErrReset is returned at both ends of a broken connection.
var ErrReset = errors.New("connection reset")

// maxBuffered limits the bytes in flight in one direction. It exceeds yamux's flow-control windows,
// so only a long partition under load reaches it. The connection then breaks, like a TCP connection
// whose data goes unacknowledged for too long.
const maxBuffered = 32 << 20

// halfConn is one direction of a connection: an ordered queue of bytes in flight. During a
// partition the bytes wait, as with TCP retransmission, until the link heals or one end gives up.
// It supports one reader and one writer at a time.
//
// It differs from TCP in two ways, because yamux holds locks while it waits for a connection. A
// goroutine blocked on such a lock stops simulated time, which would deadlock the holder.
//
//   - Writes never block. yamux holds a stream's locks while a window update or close waits for the
//     writing goroutine.
//   - Bytes written at the same simulated instant arrive together, and a partition does not split
//     them. yamux holds a stream's lock while it waits for the rest of a message, and lower layers
//     write a large message in several chunks.
type halfConn struct {
	mu            sync.Mutex
	queue         []chunk
	size          int
	last          chunk     // send and arrival times of the newest chunk
	lastReadSent  time.Time // send time of the chunk read last
	held          bool      // the link is cut in this direction
	closed        bool      // closed by the writer; EOF follows the queued bytes
	dropping      bool      // writes are discarded
	lost          bool      // a write was discarded
	readErr       error     // fails reads, unnoticed by the writer
	broken        bool
	readDeadline  time.Time
	writeDeadline time.Time
	arrived       chan struct{} // wakes the reader; capacity 1
	timer         *time.Timer   // owned by the reader
	delay         Delay
}

// chunk is what one write sent.
type chunk struct {
	sent, at time.Time // send time and arrival time
	b        []byte
}

func newHalfConn(late Delay) *halfConn {
	return &halfConn{delay: late, arrived: make(chan struct{}, 1)}
}

func notify(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// change calls fn under the lock and wakes the reader.
func (h *halfConn) change(fn func()) {
	h.mu.Lock()
	fn()
	h.mu.Unlock()
	notify(h.arrived)
}

func (h *halfConn) write(b []byte) (int, error) {
	late := h.delay(len(b)) // may take a lock that is ordered before h.mu
	h.mu.Lock()
	defer h.mu.Unlock()
	now := time.Now()
	switch {
	case h.dropping:
		h.lost = true
		return len(b), nil
	case h.broken:
		return 0, ErrReset
	case h.closed:
		return 0, io.ErrClosedPipe
	case !h.writeDeadline.IsZero() && !now.Before(h.writeDeadline):
		return 0, os.ErrDeadlineExceeded
	case h.size+len(b) > maxBuffered:
		h.broken = true
		notify(h.arrived)
		return 0, ErrReset
	}
	at := now.Add(late)
	if at.Before(h.last.at) || now.Equal(h.last.sent) {
		at = h.last.at
	}
	h.last = chunk{sent: now, at: at}
	h.queue = append(h.queue, chunk{now, at, bytes.Clone(b)})
	h.size += len(b)
	notify(h.arrived)
	return len(b), nil
}

// ready reports whether the oldest chunk can be read. Chunks sent at the same instant as the last
// one read stay readable during a partition.
func (h *halfConn) ready(now time.Time) bool {
	return len(h.queue) > 0 && !now.Before(h.queue[0].at) && (!h.held || h.queue[0].sent.Equal(h.lastReadSent))
}

// take moves what is ready to b.
func (h *halfConn) take(b []byte, now time.Time) (n int) {
	for n < len(b) && h.ready(now) {
		c := &h.queue[0]
		h.lastReadSent = c.sent
		k := copy(b[n:], c.b)
		n += k
		if c.b = c.b[k:]; len(c.b) == 0 {
			*c = chunk{}
			h.queue = h.queue[1:]
		}
	}
	h.size -= n
	return n
}

func (h *halfConn) read(b []byte) (int, error) {
	for {
		h.mu.Lock()
		now, until := time.Now(), h.readDeadline
		n, err := 0, error(nil)
		switch {
		case h.readErr != nil:
			err = h.readErr
		case h.broken:
			err = ErrReset
		case h.ready(now):
			n = h.take(b, now)
		case !h.held && h.closed && len(h.queue) == 0:
			err = io.EOF
		case !until.IsZero() && !now.Before(until):
			err = os.ErrDeadlineExceeded
		}
		if !h.held && len(h.queue) > 0 && (until.IsZero() || h.queue[0].at.Before(until)) {
			until = h.queue[0].at
		}
		h.mu.Unlock()
		if n > 0 || err != nil {
			return n, err
		}
		h.wait(until)
	}
}

// wait blocks until the reader is notified or until the given time, if it is not zero.
func (h *halfConn) wait(until time.Time) {
	if until.IsZero() {
		<-h.arrived
		return
	}
	if h.timer == nil {
		h.timer = time.NewTimer(time.Until(until))
	} else {
		h.timer.Reset(time.Until(until))
	}
	select {
	case <-h.arrived:
		h.timer.Stop()
	case <-h.timer.C:
	}
}

// Delay returns the latency for a write of the given size.
type Delay func(bytes int) time.Duration

// Addr is an endpoint's name and the kind of socket that it simulates.
type Addr struct{ Kind, Name string }

// Network implements net.Addr.
func (a Addr) Network() string { return a.Kind }
func (a Addr) String() string  { return a.Name }

// Conn is one end of a connection.
type Conn struct {
	// onBothClosed is called by Close if the other end is already closed. Set it before first use.
	onBothClosed func()

	in, out       *halfConn
	local, remote Addr
}

// Pipe returns both ends of a connection between a and b.
func Pipe(a, b Addr, there, back Delay) (ofA, ofB *Conn) {
	ab, ba := newHalfConn(there), newHalfConn(back)
	return &Conn{in: ba, out: ab, local: a, remote: b}, &Conn{in: ab, out: ba, local: b, remote: a}
}

// Hold suspends or resumes the delivery of what this end writes.
func (c *Conn) Hold(on bool) { c.out.change(func() { c.out.held = on }) }

// Break resets the connection at both ends. Data in flight is lost.
func (c *Conn) Break() {
	for _, h := range []*halfConn{c.in, c.out} {
		h.change(func() { h.broken = true })
	}
}

func (c *Conn) Read(b []byte) (int, error)  { return c.in.read(b) }
func (c *Conn) Write(b []byte) (int, error) { return c.out.write(b) }

// Close closes this end. The peer reads EOF after the remaining data.
func (c *Conn) Close() error {
	if c.shut() && c.onBothClosed != nil {
		c.onBothClosed()
	}
	return nil
}

// shut closes this end, and reports whether the other end is closed too.
func (c *Conn) shut() (both bool) {
	c.out.change(func() { c.out.closed = true })
	c.in.change(func() { c.in.broken, both = true, c.in.closed })
	return both
}

// LocalAddr implements net.Conn.
func (c *Conn) LocalAddr() net.Addr { return c.local }

// RemoteAddr implements net.Conn.
func (c *Conn) RemoteAddr() net.Addr { return c.remote }

// SetDeadline implements net.Conn.
func (c *Conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// SetReadDeadline implements net.Conn.
func (c *Conn) SetReadDeadline(t time.Time) error {
	c.in.change(func() { c.in.readDeadline = t })
	return nil
}

// SetWriteDeadline implements net.Conn.
func (c *Conn) SetWriteDeadline(t time.Time) error {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	c.out.writeDeadline = t
	return nil
}

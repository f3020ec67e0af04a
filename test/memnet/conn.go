// Package memnet has connections in memory, for nodes that live in simulated time (package bubble), which stands still while anybody waits for a socket of the kernel.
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

// ErrReset is what both ends see of a connection that was broken.
var ErrReset = errors.New("connection reset")

// wireBytes is what one direction of a connection holds at most. It is more than yamux' windows let a peer send that does not read, so that only a direction that was cut
// for long under load reaches it. Then the connection breaks, as TCP's does when what was sent is not acknowledged for too long.
const wireBytes = 32 << 20

// half is one direction of a connection: bytes on their way, in order. While the link is cut they wait, as TCP would send them again, until the link is mended or
// somebody gives up. One goroutine reads and one writes at a time.
//
// Two things are not as in TCP, both because of yamux, which holds locks while it waits for a connection: a goroutine that waits for a lock stops simulated time, so that what
// the holder waits for never comes.
//
//   - A write never waits. yamux holds locks of a stream while its window update or its end waits for the writing goroutine.
//   - What is written at one moment of simulated time arrives at one moment, and a cut does not part it. yamux holds a stream's lock while it waits for the rest of a
//     message, and the layers below it write a large message in several pieces.
type half struct {
	mu      sync.Mutex
	queue   []chunk
	size    int
	last    chunk     // the newest one's times
	taking  time.Time // when the chunk was written that the reader took last
	held    bool      // the link is cut in this direction
	closed  bool      // by the writer: EOF after what is on its way
	broken  bool
	rend    time.Time     // read deadline
	wend    time.Time     // write deadline
	arrived chan struct{} // capacity 1: something changed for the reader
	alarm   *time.Timer   // the reader's
	late    Delay
}

// chunk is what one write sent.
type chunk struct {
	sent, at time.Time // at: of its arrival
	b        []byte
}

func newHalf(late Delay) *half {
	return &half{late: late, arrived: make(chan struct{}, 1)}
}

func poke(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// change lets fn change the half and wakes its reader.
func (h *half) change(fn func()) {
	h.mu.Lock()
	fn()
	h.mu.Unlock()
	poke(h.arrived)
}

func (h *half) write(b []byte) (int, error) {
	late := h.late(len(b)) // may take a lock that comes before ours
	h.mu.Lock()
	defer h.mu.Unlock()
	now := time.Now()
	switch {
	case h.broken:
		return 0, ErrReset
	case h.closed:
		return 0, io.ErrClosedPipe
	case !h.wend.IsZero() && !now.Before(h.wend):
		return 0, os.ErrDeadlineExceeded
	case h.size+len(b) > wireBytes:
		h.broken = true
		poke(h.arrived)
		return 0, ErrReset
	}
	at := now.Add(late)
	if at.Before(h.last.at) || now.Equal(h.last.sent) {
		at = h.last.at
	}
	h.last = chunk{sent: now, at: at}
	h.queue = append(h.queue, chunk{now, at, bytes.Clone(b)})
	h.size += len(b)
	poke(h.arrived)
	return len(b), nil
}

// ready reports whether the oldest chunk can be read. The rest of what was sent at one moment can, though the link was cut meanwhile.
func (h *half) ready(now time.Time) bool {
	return len(h.queue) > 0 && !now.Before(h.queue[0].at) && (!h.held || h.queue[0].sent.Equal(h.taking))
}

// take moves what is ready to b.
func (h *half) take(b []byte, now time.Time) (n int) {
	for n < len(b) && h.ready(now) {
		c := &h.queue[0]
		h.taking = c.sent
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

func (h *half) read(b []byte) (int, error) {
	for {
		h.mu.Lock()
		now, until := time.Now(), h.rend
		n, err := 0, error(nil)
		switch {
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

// wait waits for a poke, or until the time if that is not zero.
func (h *half) wait(until time.Time) {
	if until.IsZero() {
		<-h.arrived
		return
	}
	if h.alarm == nil {
		h.alarm = time.NewTimer(time.Until(until))
	} else {
		h.alarm.Reset(time.Until(until))
	}
	select {
	case <-h.arrived:
		h.alarm.Stop()
	case <-h.alarm.C:
	}
}

// Delay says how long so many bytes take that are written now.
type Delay func(bytes int) time.Duration

// Addr is the name of an end, and the kind of socket that it stands for.
type Addr struct{ Kind, Name string }

// Network implements net.Addr.
func (a Addr) Network() string { return a.Kind }
func (a Addr) String() string  { return a.Name }

// Conn is one end of a connection.
type Conn struct {
	// Over, if set before the first use, is called by a Close that finds the other end closed.
	Over func()

	in, out       *half
	local, remote Addr
}

// Pipe returns both ends of a connection between a and b.
func Pipe(a, b Addr, there, back Delay) (ofA, ofB *Conn) {
	ab, ba := newHalf(there), newHalf(back)
	return &Conn{in: ba, out: ab, local: a, remote: b}, &Conn{in: ab, out: ba, local: b, remote: a}
}

// Hold keeps back what this end writes, or lets it go on.
func (c *Conn) Hold(on bool) { c.out.change(func() { c.out.held = on }) }

// Break ends the connection for both ends. What is on its way is lost.
func (c *Conn) Break() {
	for _, h := range []*half{c.in, c.out} {
		h.change(func() { h.broken = true })
	}
}

func (c *Conn) Read(b []byte) (int, error)  { return c.in.read(b) }
func (c *Conn) Write(b []byte) (int, error) { return c.out.write(b) }

// Close ends this end: the other one reads EOF once all has arrived.
func (c *Conn) Close() error {
	var both bool
	c.out.change(func() { c.out.closed = true })
	c.in.change(func() { c.in.broken, both = true, c.in.closed })
	if both && c.Over != nil {
		c.Over()
	}
	return nil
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
	c.in.change(func() { c.in.rend = t })
	return nil
}

// SetWriteDeadline implements net.Conn.
func (c *Conn) SetWriteDeadline(t time.Time) error {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	c.out.wend = t
	return nil
}

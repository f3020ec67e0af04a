package conn

import (
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"repld/internal/base/sockio"
	"repld/internal/base/tlsio"
	"repld/internal/redis/ending"
	"repld/internal/redis/resp"
)

// Presence finds out that a client has closed its sending side, in whichever way, and records that
// as [ending.InputClosed].
//
// A close arrives behind all earlier input, and with TLS it can be an encrypted record. So unless
// an event loop reports it, the connection is read ahead while the session waits. All other reads
// must therefore go through [Presence.Read].
type Presence struct {
	end    *ending.State
	conn   net.Conn        // nil if there is none
	polled bool            // an event loop reports the close
	socket syscall.RawConn // nil if the connection has none

	stopping atomic.Bool // tells readAhead to return

	// Owned by the goroutine that drives the session, and by readAhead while that runs.
	watching   chan struct{} // closed when readAhead returns; nil if it was not started
	ahead      pendingInput  // what readAhead or an event loop has received during a wait
	err        error         // what follows ahead
	beforeRead func()        // see [Presence.AnnounceReads]; may be nil
}

// pendingInput is input that the session has not seen.
type pendingInput []byte

// Space returns free memory behind the input.
func (b *pendingInput) Space() []byte {
	*b = slices.Grow(*b, 512)
	return (*b)[len(*b):cap(*b)]
}

// Advance adds n bytes of that memory to the input.
func (b *pendingInput) Advance(n int) { *b = (*b)[:len(*b)+n] }

// maxReadAhead limits the input that is read during a wait. Behind more input than this, only
// [Presence.Poll] notices a close.
const maxReadAhead = 64 << 10

// keepReadAhead is the largest buffer for that input that a connection on an event loop keeps.
const keepReadAhead = 4 << 10

// expiredDeadline is a deadline in the past. Setting it interrupts a blocked read.
var expiredDeadline = time.Unix(1, 0)

// NewPresence returns the Presence of the client of c, which may be nil.
func NewPresence(c net.Conn, end *ending.State) *Presence {
	return &Presence{conn: c, socket: socketOf(c), end: end}
}

// socketOf returns the socket below any layers of c, or nil.
func socketOf(c net.Conn) syscall.RawConn {
	switch c := c.(type) {
	case interface{ NetConn() net.Conn }:
		return socketOf(c.NetConn())
	case syscall.Conn:
		if raw, err := c.SyscallConn(); err == nil {
			return raw
		}
	}
	return nil
}

// Poll returns why the connection ends, if it does. It also asks the kernel, so it notices a close
// that no goroutine has handled yet. It does not block, and any goroutine may call it.
func (p *Presence) Poll() ending.Reason {
	if p.end.Reason() == 0 && p.socket != nil {
		closed := false
		switch err := p.socket.Control(func(fd uintptr) { closed = sockio.PeerClosed(fd) }); {
		case err != nil:
			p.end.Record(ending.SocketClosed)
		case closed:
			p.end.Record(ending.InputClosed)
		}
	}
	return p.end.Reason()
}

// Left reports whether the client's commands must stop waiting, according to [Presence.Poll].
func (p *Presence) Left() bool { return !p.Poll().Allows(ending.Wait) }

// WatchLeft is [Presence.Watch] followed by [Presence.Left], for a wait that is usually too short
// for watching to pay. It may be called only while the goroutine that drives the session waits.
func (p *Presence) WatchLeft() bool {
	p.Watch()
	return p.Left()
}

// Queues returns what the kernel holds for the connection. Any goroutine may call it.
func (p *Presence) Queues() (q sockio.Queues) {
	if p.socket != nil {
		_ = p.socket.Control(func(fd uintptr) { q = sockio.QueuesOf(fd) }) // fails only if closed
	}
	return q
}

// Watch makes sure that a close is noticed until the next [Presence.StopWatching]. The goroutine
// that drives the session calls it before a wait.
func (p *Presence) Watch() {
	if p.conn != nil && !p.polled && p.watching == nil && p.end.Allows(ending.Wait) {
		p.watching = make(chan struct{})
		p.stopping.Store(false)
		go p.readAhead()
	}
}

func (p *Presence) readAhead() {
	defer close(p.watching)
	for len(p.ahead) < maxReadAhead {
		// Idle timeouts do not apply during a wait. StopWatching sets its flag before its deadline.
		_ = p.conn.SetReadDeadline(time.Time{}) // fails only if closed, and then so does Read
		if p.stopping.Load() {
			return
		}
		n, err := p.conn.Read(p.ahead.Space())
		if p.ahead.Advance(n); err != nil && !isTimeout(err) {
			p.err = err
			p.end.Record(ending.InputClosed)
			return
		}
	}
}

func isTimeout(err error) bool {
	n, ok := errors.AsType[net.Error](err)
	return ok && n.Timeout()
}

// StopWatching ends the reading that [Presence.Watch] began, and reports whether there was any. If
// so, it has also cleared the read deadline.
func (p *Presence) StopWatching() bool {
	if p.watching == nil {
		return false
	}
	p.stopping.Store(true)
	_ = p.conn.SetReadDeadline(expiredDeadline) // fails only if closed, which also ends the read
	<-p.watching
	_ = p.conn.SetReadDeadline(time.Time{})
	p.watching = nil
	return true
}

// moveAhead gives in the input that was read ahead, and returns its length.
func (p *Presence) moveAhead(in *resp.Reader) (n int) {
	in.Feed(p.ahead)
	if n, p.ahead = len(p.ahead), p.ahead[:0]; cap(p.ahead) > keepReadAhead {
		p.ahead = nil
	}
	return n
}

// Socket returns the connection's socket, or nil.
func (p *Presence) Socket() syscall.RawConn { return p.socket }

// AnnounceReads makes [Presence.Read] call f once input has arrived, and before it takes that from
// the kernel. The connection must have a socket. nil ends that.
func (p *Presence) AnnounceReads(f func()) { p.beforeRead = f }

// Read returns the input that was read ahead, and then reads from the connection. The caller must
// have called [Presence.StopWatching] since the last wait.
func (p *Presence) Read(b []byte) (int, error) {
	if len(p.ahead) > 0 {
		n := copy(b, p.ahead)
		p.ahead = p.ahead[:copy(p.ahead, p.ahead[n:])]
		return n, nil
	}
	if p.err != nil {
		return 0, p.err
	}
	n, err := p.readAnnounced(b)
	if err != nil && !isTimeout(err) {
		p.end.Record(ending.InputClosed) // TLS can return the last input together with the close
	}
	return n, err
}

func (p *Presence) readAnnounced(b []byte) (int, error) {
	if p.beforeRead == nil {
		return p.conn.Read(b)
	}
	if secure, ok := p.conn.(*tlsio.Conn); ok { // which may have buffered input
		return secure.ReadAfter(p.announceInput, b)
	}
	if err := p.announceInput(); err != nil {
		return 0, err
	}
	return p.conn.Read(b)
}

func (p *Presence) announceInput() error {
	err := p.socket.Read(sockio.Readable)
	if err == nil {
		p.beforeRead()
	}
	return err
}

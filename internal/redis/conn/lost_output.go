package conn

import (
	"errors"
	"net"

	"golang.org/x/sys/unix"

	"repld/internal/base/sockio"
	"repld/internal/redis/ending"
)

// A client may send commands and close without reading the replies. A failed write therefore does
// not end its connection. The session executes the input that has arrived, its output is discarded,
// and the end of the input closes the connection (R25).

// loseOutput is called, on any goroutine, with the error of a write. It returns false if the server
// closes the connection anyway.
func (c *Conn) loseOutput(err error) (goesOn bool) {
	if errors.Is(err, net.ErrClosed) {
		c.end.Record(ending.SocketClosed)
	} else {
		c.end.Record(ending.OutputFailed)
	}
	if socket := c.presence.socket; socket != nil {
		// After an error such as ENOBUFS, the client is still there. It must get no reply behind
		// the gap, and a read must not wait for it. This fails only if the connection has ended.
		_ = socket.Control(func(fd uintptr) { _ = unix.Shutdown(int(fd), unix.SHUT_RDWR) })
	}
	return c.end.Allows(ending.Start)
}

// queueTarget is the connection as its output queue sees it. The queue would close it after a
// failed write.
type queueTarget struct {
	net.Conn
	c *Conn

	// The write of TryWrite. The function is created once, so that it does not allocate.
	unsent []byte
	send   func(fd uintptr) bool
}

func newQueueTarget(c *Conn) *queueTarget {
	t := &queueTarget{Conn: c.conn, c: c}
	t.send = func(fd uintptr) bool {
		n, _ := sockio.Send(fd, t.unsent) // Write meets an error again, unless it has passed
		t.unsent = t.unsent[n:]
		return true
	}
	return t
}

// TryWrite implements outbox.Conn, for a connection that has an event loop.
func (t *queueTarget) TryWrite(b []byte) int {
	c := t.c
	if !c.end.Allows(ending.Reply) {
		return 0 // Write discards it
	}
	if c.tls == nil {
		return t.trySend(b)
	}
	records, err := c.tls.Encrypt(b)
	if err != nil {
		return 0
	}
	return c.tls.Sent(t.trySend(records))
}

func (t *queueTarget) trySend(b []byte) int {
	t.unsent = b
	_ = t.c.raw.Write(t.send) // fails only before it sends anything
	n := len(b) - len(t.unsent)
	t.unsent = nil
	return n
}

// Write implements [net.Conn].
func (t *queueTarget) Write(b []byte) (int, error) {
	if t.c.end.Allows(ending.Reply) {
		if n, err := t.Conn.Write(b); err != nil && !t.c.loseOutput(err) {
			return n, err
		}
	}
	return len(b), nil
}

// Queues implements outbox.Conn.
func (t *queueTarget) Queues() sockio.Queues { return t.c.presence.Queues() }

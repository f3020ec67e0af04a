package tlsio

import (
	"errors"
	"net"
	"sync"
)

const (
	// maxUnsent limits the records that wait for the socket. Beyond the result of one Encrypt, only
	// the answers to a client's key updates add to them.
	maxUnsent = 2 * maxEncrypt
	// keepBytes is the largest buffer that a connection keeps between replies.
	keepBytes = 4 << 10
)

// largeBuffers holds the buffers, of maxUnsent bytes each, for records that exceed keepBytes.
var largeBuffers = sync.Pool{New: func() any { return new([maxUnsent]byte) }}

var (
	errWouldBlock error = wouldBlockError{}
	errUnread           = errors.New("tls: the client does not read the answers to its key updates")
)

// wouldBlockError is a temporary net.Error.
type wouldBlockError struct{}

func (wouldBlockError) Error() string   { return "no further record has arrived" }
func (wouldBlockError) Timeout() bool   { return true }
func (wouldBlockError) Temporary() bool { return true }

// transport is what crypto/tls sees in place of the socket. After the handshake, it only collects
// what is written. A record that a read produces, such as the answer to a key update, is therefore
// sent ahead of the next reply, as the protocol allows.
type transport struct {
	net.Conn
	established bool

	// Owned by the reading goroutine.
	polled     bool         // the caller reads the socket
	received   []byte       // what it has read
	beforeRead func() error // see [Conn.ReadAfter]; may be nil

	mu struct {
		sync.Mutex
		records []byte
		sent    int // length of the prefix of records that was sent
	}
}

func (t *transport) Read(b []byte) (int, error) {
	if t.beforeRead != nil {
		if err := t.beforeRead(); err != nil {
			return 0, err
		}
	}
	switch {
	case !t.polled:
		return t.Conn.Read(b)
	case len(t.received) == 0:
		return 0, errWouldBlock
	}
	n := copy(b, t.received)
	t.received = t.received[n:]
	return n, nil
}

func (t *transport) Write(b []byte) (int, error) {
	if !t.established {
		return t.Conn.Write(b)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	switch size := len(t.mu.records) + len(b); {
	case size > maxUnsent:
		return 0, errUnread
	case size > keepBytes && cap(t.mu.records) < maxUnsent:
		t.mu.records = append(largeBuffers.Get().(*[maxUnsent]byte)[:0], t.mu.records...)
	}
	t.mu.records = append(t.mu.records, b...)
	return len(b), nil
}

// unsent returns the records that wait for the socket. They stay valid until discard.
func (t *transport) unsent() []byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.records[t.mu.sent:]
}

// discard drops n bytes that were sent, and reports whether those were all.
func (t *transport) discard(n int) (all bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.sent += n; t.mu.sent < len(t.mu.records) {
		return false
	}
	if t.mu.records, t.mu.sent = t.mu.records[:0], 0; cap(t.mu.records) == maxUnsent {
		largeBuffers.Put((*[maxUnsent]byte)(t.mu.records[:maxUnsent]))
		t.mu.records = nil
	}
	return true
}

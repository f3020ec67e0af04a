// Package tlsio separates the encryption of a TLS connection from the I/O of its socket, so that an
// event loop can read and write many TLS connections in one system call, as it does plain ones.
//
//	socket ──▶ records ──▶ Decrypt ──▶ requests        replies ──▶ Encrypt ──▶ records ──▶ socket
//
// A [Conn] is also an ordinary net.Conn, and its user may change between the two ways at any time.
//
// # Assumptions
//
// crypto/tls keeps a partial record, and can read again, after its transport has returned a
// temporary error. It does the same after a read deadline. See also [reviewedGo].
package tlsio

import (
	"context"
	"crypto/tls"
	"net"
	"sync"
)

// maxEncrypt is the most plain bytes that are encrypted at a time. Their records fit into one call
// of sockio.Send.
const maxEncrypt = 48 << 10

// Conn is the server's end of a TLS connection. At most one goroutine at a time may call Read or
// Decrypt, and neither Encrypt nor Sent may be called during another of them or a Write.
//
// Close closes the socket without a close_notify alert, which could block on a stalled peer.
type Conn struct {
	net.Conn // the socket
	tls      *tls.Conn
	records  transport
	input    input

	writing   sync.Mutex // held during Write
	encrypted int        // plain bytes that are encrypted, and not yet reported as sent
}

// Accept runs the server's side of the handshake on socket.
func Accept(ctx context.Context, socket net.Conn, config *tls.Config) (*Conn, error) {
	return AcceptThrough(ctx, socket, socket, config)
}

// AcceptThrough is like [Accept], but uses a wrapper of socket until the handshake is complete.
func AcceptThrough(ctx context.Context, socket, wrapper net.Conn, config *tls.Config) (*Conn, error) {
	c := &Conn{Conn: socket, records: transport{Conn: wrapper}}
	c.tls = tls.Server(&c.records, config)
	if err := c.tls.HandshakeContext(ctx); err != nil {
		return nil, err
	}
	c.records.Conn = socket
	c.records.established = true
	c.input = newInput(c.tls)
	return c, nil
}

// HasVerifiedClient reports whether the client has shown a certificate of tls.Config.ClientCAs.
func (c *Conn) HasVerifiedClient() bool { return len(c.tls.ConnectionState().VerifiedChains) > 0 }

// NetConn returns the socket.
func (c *Conn) NetConn() net.Conn { return c.Conn }

// WrapSocket makes Read and Write use the socket through wrap. Neither may be in progress.
func (c *Conn) WrapSocket(wrap func(net.Conn) net.Conn) { c.records.Conn = wrap(c.Conn) }

// Read implements net.Conn.
func (c *Conn) Read(b []byte) (int, error) {
	defer c.input.release()
	return c.tls.Read(b)
}

// ReadAfter is like Read, but calls before ahead of each read of the socket, and fails with it.
func (c *Conn) ReadAfter(before func() error, b []byte) (int, error) {
	c.records.beforeRead = before
	defer func() { c.records.beforeRead = nil }()
	return c.Read(b)
}

// Write implements net.Conn. If the records of the last [Conn.Encrypt] were not sent completely, b
// must begin with the bytes that it was given.
func (c *Conn) Write(b []byte) (written int, err error) {
	c.writing.Lock()
	defer c.writing.Unlock()
	for written < len(b) {
		records, err := c.Encrypt(b[written:])
		if err != nil {
			return written, err
		}
		n, err := c.records.Conn.Write(records)
		if written += c.Sent(n); err != nil {
			return written, err
		}
	}
	return written, nil
}

// Buffer receives decrypted bytes.
type Buffer interface {
	// Space returns at least one free byte.
	Space() []byte
	// Advance records that n bytes of the space were filled.
	Advance(n int)
}

// Decrypt takes bytes that the caller has read from the socket, possibly none. It adds the contents
// of all complete records to into, including those that an earlier Read has left, and returns their
// length. It never blocks. The error is io.EOF if the client has sent close_notify.
func (c *Conn) Decrypt(received []byte, into Buffer) (total int, err error) {
	c.records.received, c.records.polled = received, true
	defer func() { c.records.received, c.records.polled = nil, false }()
	c.input.reserve(len(received))
	defer c.input.release()
	for err == nil {
		var n int
		n, err = c.tls.Read(into.Space())
		into.Advance(n)
		total += n
	}
	if err == errWouldBlock {
		err = nil
	}
	return total, err
}

// Encrypt returns the next bytes to write to the socket in order to send plain, which is not empty.
// The caller reports how many it wrote to [Conn.Sent], and passes the same plain bytes again until
// that has counted them. Encrypt never blocks.
func (c *Conn) Encrypt(plain []byte) (records []byte, err error) {
	if c.encrypted == 0 {
		if c.encrypted, err = c.tls.Write(plain[:min(len(plain), maxEncrypt)]); err != nil {
			return nil, err
		}
	}
	return c.records.unsent(), nil
}

// Sent records that n bytes of the result of [Conn.Encrypt] were written. It returns how many plain
// bytes are sent with that, which is 0 until all of their records are.
func (c *Conn) Sent(n int) (plain int) {
	if c.records.discard(n) {
		plain, c.encrypted = c.encrypted, 0
	}
	return plain
}

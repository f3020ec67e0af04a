package conn

import (
	"sync"

	"repld/internal/base/tlsio"
	"repld/internal/redis/ending"
)

// An event loop reads and writes the records of a TLS connection as it does the bytes of a plain
// one. This file has the steps between those records and the session.

// recordBuffer receives records until they are decrypted, which is before the loop waits again.
type recordBuffer [17 << 10]byte // the largest record fits

var recordBuffers = sync.Pool{New: func() any { return new(recordBuffer) }}

// readSpace returns the memory for the next read from the socket. The caller must pass the result
// of the read to takeInput or decrypt.
func (c *Conn) readSpace() []byte {
	if c.tls != nil {
		return recordBuffers.Get().(*recordBuffer)[:]
	}
	return c.session.Input().Space()
}

// unsentBytes returns what to write to the socket next. The session must have unsent output.
func (c *Conn) unsentBytes() ([]byte, error) {
	out := c.session.Output()[c.sent:]
	if c.tls != nil {
		return c.tls.Encrypt(out)
	}
	return out, nil
}

// decrypt adds the contents of the last read to into. Its results are those of takeInput.
func (c *Conn) decrypt(into tlsio.Buffer) (n int, ended bool) {
	received, ended := c.inspectRead()
	n, err := c.tls.Decrypt(c.buf[:received], into)
	if ended = ended || err != nil; ended {
		c.ready = true
		c.end.Record(ending.InputClosed)
	}
	recordBuffers.Put((*recordBuffer)(c.buf))
	c.buf = nil
	return n, ended
}

// readAhead decrypts what a TLS client sends while its session waits for the Backend. The poller
// cannot tell whether that contains a close_notify, with which the client leaves (R25).
func (c *Conn) readAhead() {
	if c.tls == nil || !c.ready {
		return
	}
	for ended := false; c.ready && !ended && len(c.presence.ahead) < maxReadAhead; {
		c.readSocket()
		_, ended = c.decrypt(&c.presence.ahead)
	}
	c.ready = true // the session has yet to get this input
}

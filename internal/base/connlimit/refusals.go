package connlimit

import (
	"io"
	"net"
	"sync/atomic"
	"time"
)

const (
	maxLingering = 4
	lingerTime   = 500 * time.Millisecond
	lingerBytes  = 64 << 10
)

// Refusals closes connections so that the client learns why. Closing a socket with unread input
// resets the connection, and the client may then report only that. A few connections at a time
// therefore stay open briefly. The zero value is ready for use.
type Refusals struct{ lingering atomic.Int32 }

// Close sends text, which must fit in the socket's buffer, and closes c. It does not wait for the
// client.
func (r *Refusals) Close(c net.Conn, text string) {
	_ = c.SetDeadline(time.Now().Add(lingerTime))
	if text != "" {
		_, _ = io.WriteString(c, text)
	}
	end := func() {
		_ = c.Close()
		r.lingering.Add(-1)
	}
	tcp, ok := c.(*net.TCPConn)
	if r.lingering.Add(1) > maxLingering || !ok {
		end()
		return
	}
	go func() {
		defer end()
		_ = tcp.CloseWrite()
		_, _ = io.CopyN(io.Discard, c, lingerBytes)
	}()
}

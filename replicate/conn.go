package replicate

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"time"
)

// sessionConn is the connection underneath a yamux session. It ends the session if nothing arrives
// for the idle timeout, which a live peer prevents by sending pings. Unlike a timeout on ping round
// trips, this also works on a congested link, where bytes keep arriving (W6, W8). It also coalesces
// the header and body of a yamux data frame into one write.
type sessionConn struct {
	net.Conn
	idle, write time.Duration
	// Owned by the reading goroutine.
	br      *bufio.Reader
	armedAt time.Time
	// Owned by the writing goroutine.
	header  [yamuxHeader]byte
	pending bool
	joined  []byte
}

const (
	yamuxHeader   = 12
	coalesceLimit = 64 << 10
	readBuffer    = 64 << 10
)

func newSessionConn(c net.Conn, idle, write time.Duration) *sessionConn {
	l := &sessionConn{Conn: c, idle: idle, write: write}
	l.br = bufio.NewReaderSize((*deadlineReader)(l), readBuffer)
	return l
}

// deadlineReader extends the read deadline before it blocks.
type deadlineReader sessionConn

func (r *deadlineReader) Read(b []byte) (int, error) {
	if now := time.Now(); now.Sub(r.armedAt) > r.idle/16 {
		r.armedAt = now
		if err := r.Conn.SetReadDeadline(now.Add(r.idle)); err != nil {
			return 0, err
		}
	}
	return r.Conn.Read(b)
}

func (l *sessionConn) Read(b []byte) (int, error) { return l.br.Read(b) }

// Write buffers the header of a data frame until the body, which is always the next write because
// yamux has a single writing goroutine.
func (l *sessionConn) Write(b []byte) (int, error) {
	if !l.pending && len(b) == yamuxHeader && b[1] == 0 && binary.BigEndian.Uint32(b[8:]) > 0 {
		copy(l.header[:], b)
		l.pending = true
		return len(b), nil
	}
	if err := l.Conn.SetWriteDeadline(time.Now().Add(l.write)); err != nil {
		return 0, err
	}
	if !l.pending {
		return l.Conn.Write(b)
	}
	l.pending = false
	var n int64
	var err error
	if len(b) <= coalesceLimit {
		l.joined = append(append(l.joined[:0], l.header[:]...), b...)
		var k int
		k, err = l.Conn.Write(l.joined)
		n = int64(k)
	} else {
		n, err = (&net.Buffers{l.header[:], b}).WriteTo(l.Conn)
	}
	return max(0, int(n)-yamuxHeader), err
}

// muxLogger forwards yamux's log output to slog at debug level, because its errors only follow from
// failures that the mesh reports itself.
type muxLogger struct{ log *slog.Logger }

// Print implements yamux.Logger.
func (l muxLogger) Print(v ...any) { l.debug(fmt.Sprint(v...)) }

// Printf implements yamux.Logger.
func (l muxLogger) Printf(format string, v ...any) { l.debug(fmt.Sprintf(format, v...)) }

// Println implements yamux.Logger.
func (l muxLogger) Println(v ...any) { l.debug(fmt.Sprintln(v...)) }

func (l muxLogger) debug(text string) {
	l.log.Debug("yamux message", "text", strings.TrimSpace(text))
}

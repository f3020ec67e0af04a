package outbox

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"repld/internal/base/sockio"
)

// drainingConn finishes no write, but its socket drains until a given time.
type drainingConn struct {
	net.Conn
	until time.Time
}

func (drainingConn) TryWrite([]byte) int { return 0 }

func (c drainingConn) Queues() sockio.Queues {
	return sockio.Queues{Unacknowledged: max(int(time.Until(c.until).Milliseconds()), 0)}
}

// R29: while its socket drains, a client is neither disconnected nor given more memory.
func TestSlowReaderIsHeldBackAndKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, far := net.Pipe()
		conn := drainingConn{far, time.Now().Add(time.Minute)}
		q := New(conn, nil, nil, 1<<30, 10*time.Second, func(int) {}, func(int) {})
		q.Add(make([]byte, 2*initialBufferLimit+1))
		if ok := q.WaitForCapacity(time.Time{}); !ok || time.Now().Before(conn.until) {
			t.Errorf("connected: %t, %v before the client stops reading", ok, time.Until(conn.until))
		}
		if q.WaitUntilSent() {
			t.Error("the client stays connected after it has stopped reading")
		}
		q.Drain()
	})
}

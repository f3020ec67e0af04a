package outbox

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// tlsAlert is the first byte of the record with which a TLS peer announces that it is closing.
const tlsAlert = 21

// WatchHangup calls gone if the peer closes a connection that is not being read. The caller must
// call stop before reading from the connection again.
func WatchHangup(conn net.Conn, gone func()) (stop func()) {
	plain := conn
	if c, ok := conn.(interface{ NetConn() net.Conn }); ok {
		plain = c.NetConn()
	}
	c, ok := plain.(syscall.Conn)
	if !ok {
		return func() {}
	}
	raw, err := c.SyscallConn()
	if err != nil {
		return func() {}
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		closed := false
		err := raw.Read(func(fd uintptr) bool {
			var first [1]byte
			n, _, err := unix.Recvfrom(int(fd), first[:], unix.MSG_PEEK|unix.MSG_DONTWAIT)
			closed = err == nil && (n == 0 || first[0] == tlsAlert && plain != conn) || err != nil && err != unix.EAGAIN
			return err != unix.EAGAIN // pending input is read later, and hides a hangup until then
		})
		if err == nil && closed {
			gone()
		}
	}()
	return func() {
		_ = conn.SetReadDeadline(time.Unix(1, 0)) // wakes the reader; fails only if already closed
		<-ended
		_ = conn.SetReadDeadline(time.Time{})
	}
}

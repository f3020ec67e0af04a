package outbox

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// tlsAlert begins the record by which the other end of a TLS connection says that it closes.
const tlsAlert = 21

// WatchHangup calls gone when the other end of a connection closes it while nobody reads it. stop ends that, and must be called before anybody does.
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
			return err != unix.EAGAIN // what it sends meanwhile is read later, and hides its end until then
		})
		if err == nil && closed {
			gone()
		}
	}()
	return func() {
		_ = conn.SetReadDeadline(time.Unix(1, 0)) // wakes the reader; an error means that it is closed
		<-ended
		_ = conn.SetReadDeadline(time.Time{})
	}
}

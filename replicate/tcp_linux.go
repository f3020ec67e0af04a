package replicate

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"repld/internal/base/sockio"
)

// minRetransmit is how soon a lost segment is sent again at the earliest; Linux's own least is 200 ms.
const minRetransmit = 50 * time.Millisecond

// tuned is c as sessions and links use it. Its reads and writes are those of package sockio, and the kernel sends a lost segment of a quiet stream again and again at short times, where it would double
// its patience each time: a link that was cut for 200 ms would be silent for 600 ms otherwise, one that was cut for a second for up to three, and whoever listens would take that for the peer's silence.
// It changes nothing for a stream that is full. What the kernel does not know is left out.
func tuned(c net.Conn) net.Conn {
	t, ok := c.(*net.TCPConn)
	if !ok {
		return c
	}
	raw, err := t.SyscallConn()
	if err != nil {
		return c
	}
	_ = raw.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_THIN_LINEAR_TIMEOUTS, 1)
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_RTO_MIN_US, int(minRetransmit.Microseconds()))
	})
	return sockio.Conn(c)
}

// wireOf looks for the socket below what wraps it.
func wireOf(c net.Conn) (w Wire) {
	for {
		if s, ok := c.(syscall.Conn); ok {
			raw, err := s.SyscallConn()
			if err != nil {
				return w
			}
			_ = raw.Control(func(fd uintptr) {
				if i, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
					w = Wire{RTT: time.Duration(i.Rtt) * time.Microsecond, Sent: i.Segs_out, Resent: i.Total_retrans}
				}
			})
			return w
		}
		wrapped, ok := c.(interface{ NetConn() net.Conn })
		if !ok {
			return w
		}
		c = wrapped.NetConn()
	}
}

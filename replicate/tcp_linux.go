//go:build !portable

package replicate

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"repld/internal/base/sockio"
)

// minRetransmit is the minimum TCP retransmission timeout. The Linux default is 200 ms.
const minRetransmit = 50 * time.Millisecond

// tuned returns c configured for a session or link. It does I/O through package sockio, and makes
// the kernel retransmit on a low-traffic connection at short, constant intervals instead of with
// exponential backoff.
//
// With backoff, a 200 ms outage would silence the connection for 600 ms, and a one-second outage
// for up to three seconds, which would look like a failed peer. Busy connections are not affected.
// Options that the kernel does not support are ignored.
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

// wireOf unwraps c to its socket and returns the socket's statistics.
func wireOf(c net.Conn) (w TCPStats) {
	for {
		if s, ok := c.(syscall.Conn); ok {
			raw, err := s.SyscallConn()
			if err != nil {
				return w
			}
			_ = raw.Control(func(fd uintptr) {
				if i, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
					// The peer reports the segments that it got twice, which were only late.
					lost := i.Total_retrans - min(i.Dsack_dups, i.Total_retrans)
					w = TCPStats{RTT: time.Duration(i.Rtt) * time.Microsecond, Sent: i.Segs_out, Resent: lost}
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

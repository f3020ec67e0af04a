package replicate

import (
	"context"
	"net"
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

// dialAgain is how long an attempt to connect is waited for before another one begins beside it.
const dialAgain = 200 * time.Millisecond

// dialTCP connects to addr.
func dialTCP(ctx context.Context, addr string) (net.Conn, error) {
	return dialEager(ctx, func(ctx context.Context) (net.Conn, error) { return new(net.Dialer).DialContext(ctx, "tcp", addr) })
}

// dialEager returns what the first attempt that ends comes to; the others are given up. Linux sends the first segment of a connection again only after a second: with one
// attempt, a link that was cut when it was sent is silent for up to a second after it is whole again.
func dialEager(ctx context.Context, attempt func(context.Context) (net.Conn, error)) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	type result struct {
		c   net.Conn
		err error
	}
	results := make(chan result)
	begin := func() {
		go func() {
			c, err := attempt(ctx)
			select {
			case results <- result{c, err}:
			case <-ctx.Done():
				if err == nil {
					_ = c.Close() // another one was faster, or nobody waits
				}
			}
		}()
	}
	defer cancel()
	again := time.NewTicker(dialAgain)
	defer again.Stop()
	begin()
	for {
		select {
		case r := <-results:
			return r.c, r.err
		case <-again.C:
			select { // after a standstill of this process both may be there: another attempt would only be given up
			case r := <-results:
				return r.c, r.err
			default:
				begin()
			}
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

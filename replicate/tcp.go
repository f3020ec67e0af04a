package replicate

import (
	"context"
	"net"
	"time"
)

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

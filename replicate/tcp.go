package replicate

import (
	"context"
	"net"
	"time"
)

// dialHedgeDelay is how long a dial may be pending before another one is started in parallel.
const dialHedgeDelay = 200 * time.Millisecond

// dialTCP connects to addr.
func dialTCP(ctx context.Context, addr string) (net.Conn, error) {
	return dialHedged(ctx, func(ctx context.Context) (net.Conn, error) { return new(net.Dialer).DialContext(ctx, "tcp", addr) })
}

// dialHedged starts a new attempt every dialHedgeDelay, returns the result of the first that
// finishes, and cancels the others. Linux retransmits a SYN only after one second, so a single
// attempt made during an outage could take up to a second longer than the outage.
//
// It differs from the clients' discovery.RacingDialer, which tries each address of a name once and
// goes on after a failure. Here all attempts go to the same peer, so the first refusal is final.
func dialHedged(ctx context.Context, attempt func(context.Context) (net.Conn, error)) (net.Conn, error) {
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
					_ = c.Close() // another attempt won, or the caller gave up
				}
			}
		}()
	}
	defer cancel()
	again := time.NewTicker(dialHedgeDelay)
	defer again.Stop()
	begin()
	for {
		select {
		case r := <-results:
			return r.c, r.err
		case <-again.C:
			select { // after a process pause both may be ready; avoid a useless attempt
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

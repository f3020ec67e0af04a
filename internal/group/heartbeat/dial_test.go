package heartbeat

import (
	"context"
	"net"
	"testing"
	"time"

	"repld/test/support/bubble"
)

// R30: the handshakes with a distant peer may take longer than one response.
func TestDialHasItsOwnTimeout(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		o := Options{Timeout: time.Second, DialTimeout: 2 * time.Second}
		o.Dial = func(ctx context.Context, _ Path) (net.Conn, int, error) {
			<-ctx.Done()
			return nil, 0, ctx.Err()
		}
		l, began := &link{agent: &Agent{o: o}}, time.Now()
		if _, _, err := l.dial(t.Context()); err == nil || time.Since(began) != o.DialTimeout {
			t.Errorf("the dial ended after %v: %v", time.Since(began), err)
		}
	})
}

package node

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"repld/test/support/bubble"
)

// No standby could be elected while they do not reach each other. That passes, but a removal lasts.
func TestRemovalNeedsConsentWhileStandbysAreApart(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, _ := newAutoCluster(t, func(name string, o *Options) {
			o.Failover.Startup = time.Second
			dial := o.Dial
			o.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
				if name != "a" && addr != "a" {
					return nil, errors.New("no route")
				}
				return dial(ctx, addr)
			}
		})
		c.start()
		c.waitSettled(c.waitElected(0))
		a := c.nodes["a"]
		a.mustSet("one")
		if r, err := a.remove("c", false); err == nil || !strings.Contains(err.Error(), "--without-failover") {
			t.Fatalf("without consent: %+v, %v", r, err)
		}
	})
}

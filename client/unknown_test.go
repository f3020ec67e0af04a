//go:build integration

package client

import (
	"context"
	"errors"
	"net"
	"testing"
)

// R13: ErrNoActive means that nothing was executed, so a lost reply rules it out.
func TestUnknownIsNeverNoActive(t *testing.T) {
	f := startFake(t, "active", 1, func(string) string { return "" })
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		if len(f.commands()) > 0 {
			cancel()
		}
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
	_, err := newClient(t, Options{Addrs: []string{f.addr}, Dial: dial}).Do(ctx, "id", "INCR", "n")
	if !errors.Is(err, ErrUnknown) || errors.Is(err, ErrNoActive) {
		t.Error(err)
	}
}

// R13: an error that a node gives before it looks up the id does not settle an earlier try.
func TestDoStaysUnknownAfterRejection(t *testing.T) {
	for reply, unknown := range map[string]bool{
		"-BUSY a script runs": true, "-NOPERM not allowed": true, "-WRONGTYPE not a string": false,
	} {
		tries := 0
		f := startFake(t, "active", 1, func(string) string {
			if tries++; tries == 1 {
				return "" // the connection breaks
			}
			return reply
		})
		_, err := newClient(t, Options{Addrs: []string{f.addr}}).Do(t.Context(), "id", "INCR", "n")
		var answered *ServerError
		if errors.Is(err, ErrUnknown) != unknown || !errors.As(err, &answered) {
			t.Errorf("%s: %v", reply, err)
		}
	}
}

package client

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A call ends at once only if no wait can give it access to a node.
func TestDeniedSocketFailsAtOnce(t *testing.T) {
	const socket = "/run/repld/client.sock"
	deny := func(_ context.Context, network, _ string) (net.Conn, error) {
		return nil, &net.OpError{Op: "dial", Net: network, Err: fs.ErrPermission}
	}
	for name, x := range map[string]struct {
		o      Options
		epoch  int64
		atOnce bool
	}{
		"socket":              {o: Options{Addrs: []string{socket}}, atOnce: true},
		"socket that worked":  {o: Options{Addrs: []string{socket}}, epoch: 1},
		"socket and TCP":      {o: Options{Addrs: []string{socket, "a:1"}}},
		"socket and Sentinel": {o: Options{Addrs: []string{socket}, Sentinels: []string{"a:1"}}},
		"Sentinel":            {o: Options{Sentinels: []string{"a:1"}}},
	} {
		synctest.Test(t, func(t *testing.T) {
			x.o.Name = "shop"
			x.o.Dial = deny
			c := newClient(t, x.o)
			c.mu.epoch = x.epoch
			began := time.Now()
			_, err := c.Write(t.Context(), "SET", "k", "v")
			if !errors.Is(err, ErrNoActive) || (time.Since(began) == 0) != x.atOnce {
				t.Fatalf("%s: after %s: %v", name, time.Since(began), err)
			}
			text := err.Error()
			if strings.Count(text, ErrNoActive.Error()) != 1 || strings.Count(text, "not sent") != 1 {
				t.Errorf("%s: the error repeats itself: %s", name, text)
			}
			if strings.Contains(text, "socket's group") != x.atOnce {
				t.Errorf("%s: %s", name, text)
			}
		})
	}
}

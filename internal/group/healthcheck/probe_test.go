//go:build integration

package healthcheck

import (
	"testing"
	"time"
)

// TestProbe checks real applications: a command, an HTTP server and a RESP server.
func TestProbe(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		o    Options
		well bool
	}{
		"command":        {Options{Command: []string{"true"}}, true},
		"command fails":  {Options{Command: []string{"false"}}, false},
		"command hangs":  {Options{Command: []string{"sleep", "60"}, Timeout: 50 * time.Millisecond}, false},
		"no such server": {Options{HTTP: "http://127.0.0.1:1/"}, false},
		"no such socket": {Options{RESP: "PING", Addr: "/nonexistent/socket"}, false},
	} {
		p := New(c.o, nil)
		if err := p.check(t.Context()); (err == nil) != c.well {
			t.Errorf("%s: %v", name, err)
		}
	}
}

//go:build integration

package healthcheck

import (
	"cmp"
	"testing"
	"time"

	"repld/internal/operate/settings"
)

// TestProbe checks real applications: a command, an HTTP server and a RESP server.
func TestProbe(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		o    settings.Probe
		well bool
	}{
		"command":        {settings.Probe{Command: []string{"true"}}, true},
		"command fails":  {settings.Probe{Command: []string{"false"}}, false},
		"command hangs":  {settings.Probe{Command: []string{"sleep", "60"}, Timeout: 50 * time.Millisecond}, false},
		"no such server": {settings.Probe{HTTP: "http://127.0.0.1:1/"}, false},
		"no such socket": {settings.Probe{RESP: "PING", Addr: "/nonexistent/socket"}, false},
	} {
		c.o.Timeout = cmp.Or(c.o.Timeout, settings.Default[settings.Probe]().Timeout)
		p := New(c.o, nil)
		if err := p.check(t.Context()); (err == nil) != c.well {
			t.Errorf("%s: %v", name, err)
		}
	}
}

//go:build integration

package daemon

import (
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"testing"
	"time"

	"repld/internal/base/connlimit"
)

// A client that requests metrics and does not read them holds its connection only for a limited
// time.
func TestWebClientThatDoesNotRead(t *testing.T) {
	d := &daemon{logger: slog.New(slog.DiscardHandler), process: &Process{files: connlimit.NewFDBudget(100)}}
	gone := make(chan struct{})
	endless := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		defer close(gone)
		for b := make([]byte, 64<<10); ; {
			if _, err := w.Write(b); err != nil {
				return
			}
		}
	})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := d.httpService(connlimit.Health, l, endless, 4, 100*time.Millisecond)
	ended := make(chan error, 1)
	go func() { ended <- s.serve() }()
	c, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := fmt.Fprint(c, "GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	select {
	case <-gone:
	case <-time.After(time.Minute):
		t.Error("the answer goes on for ever")
	}
	s.stop()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

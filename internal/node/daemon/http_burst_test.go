package daemon

import (
	"bufio"
	"io"
	"log/slog"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"repld/internal/base/connlimit"
	"repld/test/support/memnet"
)

// R29: on a full admin socket, a long request is not dropped for a newer one. Its connection gives
// way once it is idle.
func TestAdminRequestsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &daemon{logger: slog.New(slog.DiscardHandler), process: &Process{}, node: &groupSupervisor{}}
		l := memnet.Listen(memnet.Addr{})
		slow := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { time.Sleep(10 * time.Second) })
		s := d.httpService(connlimit.Admin, l, slow, 1, 0)
		defer s.stop()
		go func() {
			if err := s.serve(); err != nil {
				t.Error(err)
			}
		}()
		noDelay := func(int) time.Duration { return 0 }
		var clients []net.Conn
		for range 3 {
			near, far := memnet.Pipe(memnet.Addr{}, memnet.Addr{}, noDelay, noDelay)
			l.Offer(far)
			if _, err := io.WriteString(near, "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"); err != nil {
				t.Fatal(err)
			}
			clients = append(clients, near)
		}
		began := time.Now()
		for i, c := range clients {
			if line, err := bufio.NewReader(c).ReadString('\n'); line != "HTTP/1.1 200 OK\r\n" {
				t.Errorf("client %d: %q, %v", i, line, err)
			}
		}
		if took := time.Since(began); took > time.Minute {
			t.Errorf("the requests took %v: idle connections kept their slots", took)
		}
	})
}

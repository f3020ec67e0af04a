package daemon

import (
	"bufio"
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"repld/internal/base/connlimit"
	"repld/internal/base/maxprocs"
	"repld/test/support/memnet"
)

// withOneSlot serves h on a listener with one slot. get sends a request on a new connection, which
// has no buffer.
func withOneSlot(t *testing.T, kind connlimit.Listener, h http.HandlerFunc, test func(t *testing.T, get func(path string) net.Conn)) {
	synctest.Test(t, func(t *testing.T) {
		d := &daemon{logger: slog.New(slog.DiscardHandler), process: &Process{}, node: &groupSupervisor{}}
		l := memnet.Listen(memnet.Addr{})
		s := d.httpService(kind, l, h, 1, 0)
		defer s.stop()
		go func() {
			if err := s.serve(); err != nil {
				t.Error(err)
			}
		}()
		test(t, func(path string) net.Conn {
			near, far := net.Pipe()
			t.Cleanup(func() { _ = near.Close() })
			l.Offer(far)
			go sendGet(near, path)
			synctest.Wait()
			return near
		})
	})
}

func sendGet(c net.Conn, path string) {
	_, _ = io.WriteString(c, "GET "+path+" HTTP/1.1\r\nHost: localhost\r\n\r\n") // see the reply
}

// expectOK reads a response, and reports whether it ends the connection.
func expectOK(t *testing.T, c net.Conn) (last bool) {
	t.Helper()
	r, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil || r.StatusCode != http.StatusOK {
		t.Fatalf("%v, %v", r, err)
	}
	defer r.Body.Close()
	return r.Close
}

// R29: on a full listener, a long request is not dropped for a newer one. Its connection gives way
// once it is idle.
func TestHTTPRequestsWait(t *testing.T) {
	slow := func(http.ResponseWriter, *http.Request) { time.Sleep(10 * time.Second) }
	for _, kind := range []connlimit.Listener{connlimit.Admin, connlimit.Health} {
		withOneSlot(t, kind, slow, func(t *testing.T, get func(string) net.Conn) {
			began := time.Now()
			for _, c := range []net.Conn{get("/"), get("/"), get("/")} {
				expectOK(t, c)
			}
			if took := time.Since(began); took > time.Minute {
				t.Errorf("the %v requests took %v: idle connections kept their slots", kind, took)
			}
		})
	}
}

// R29: neither an unread response nor repeated requests keep a slot of the health port.
func TestHealthClientsYieldTheirSlots(t *testing.T) {
	h := func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/large" {
			_, _ = w.Write(make([]byte, 1<<20)) // fails on eviction
		}
	}
	withOneSlot(t, connlimit.Health, h, func(t *testing.T, get func(string) net.Conn) {
		get("/large")
		repeating := get("/")
		expectOK(t, repeating)
		waiting := get("/")
		sendGet(repeating, "/")
		if !expectOK(t, repeating) {
			t.Error("the connection stays open although another waits")
		}
		expectOK(t, waiting)
	})
}

// R29: a burst of requests for metrics takes turns, for which a health check does not wait.
func TestMetricsRequestsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var running atomic.Int64
		h := busyWhileHandling(connlimit.New(connlimit.Options{Max: 1}), http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			running.Add(1)
			<-t.Context().Done()
		}))
		c, _ := net.Pipe()
		ctx := context.WithValue(t.Context(), connKey{}, c)
		get := func(path string) {
			h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodGet, path, nil))
		}
		turns := maxprocs.Workers()
		for range turns + 5 {
			go get("/metrics")
		}
		go get("/livez")
		synctest.Wait()
		if n := running.Load(); n != int64(turns+1) {
			t.Errorf("%d handlers run, want %d", n, turns+1)
		}
	})
}

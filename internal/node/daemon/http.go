package daemon

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"repld/internal/base/connlimit"
	"repld/internal/base/maxprocs"
	"repld/internal/operate/admin"
)

// webTimeout limits how long a client may take to read a health or metrics response.
const webTimeout = 30 * time.Second

// httpService serves h on at most maxConns connections. timeout limits each response; 0 disables
// the limit, for streaming responses.
func (d *daemon) httpService(kind connlimit.Listener, l net.Listener, h http.Handler, maxConns int, timeout time.Duration) service {
	name := kind.String()
	limiter := connlimit.New(connlimit.Options{
		Listener:     kind,
		WaitWhenFull: true,
		Max:          maxConns,
		Files:        d.process.files,
		Reserved:     connlimit.Reservation{Kind: "http", Percent: 2},
		OnEvict: func(c net.Conn, why error) {
			d.logLimiter().Log(name+connlimit.RemoteHost(c), "http connection rejected",
				slog.String("at", name), slog.String("addr", c.RemoteAddr().String()), slog.Any("reason", why))
		},
	})
	ctx, stop := context.WithCancel(context.Background())
	s := &http.Server{
		Handler:           h,
		ConnContext:       admin.WithCaller,
		ReadHeaderTimeout: 10 * time.Second,
		IdleTimeout:       time.Minute,
		WriteTimeout:      timeout,
		MaxHeaderBytes:    64 << 10,
		ErrorLog:          slog.NewLogLogger(d.logger.Handler(), slog.LevelDebug),
	}
	if kind == connlimit.Health {
		s.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(admin.WithCaller(ctx, c), connKey{}, c)
		}
		s.Handler = busyWhileHandling(limiter, h)
	}
	s.ConnState = func(c net.Conn, st http.ConnState) {
		switch st {
		case http.StateNew: // runs before the next Accept
			if limiter.Admit(ctx, c, nil) != nil {
				_ = c.Close()
			}
		case http.StateActive:
			// Anybody can send a request to the health port and then not read the response.
			if kind == connlimit.Admin {
				limiter.MarkAuthenticated(c)
			}
		case http.StateIdle:
			if kind == connlimit.Admin {
				limiter.MarkIdle(c)
			}
		case http.StateClosed, http.StateHijacked:
			limiter.Release(c)
		default:
		}
	}
	return service{
		name: name,
		serve: func() error {
			if err := s.Serve(l); !errors.Is(err, http.ErrServerClosed) {
				return err
			}
			return nil
		},
		stop: func() {
			stop()
			_ = errors.Join(s.Close(), l.Close())
		},
	}
}

// connKey is the context key of the connection of a request.
type connKey struct{}

// busyWhileHandling keeps a connection from counting as stalled while h computes its response. If
// others wait for a slot, it ends the connection afterwards, so that repeated requests cannot keep
// one.
//
// Only a few requests gather metrics at a time. Hundreds would delay every other goroutine, so that
// a connection would seem stalled although its request has arrived.
func busyWhileHandling(limiter *connlimit.Limiter, h http.Handler) http.Handler {
	turns := make(chan struct{}, maxprocs.Workers())
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := r.Context().Value(connKey{}).(net.Conn)
		limiter.MarkAuthenticated(c) // unlike MarkBusy, so that a burst does not count as a flood
		defer limiter.MarkIdle(c)
		if limiter.HasWaiters() {
			w.Header().Set("Connection", "close")
		}
		endTurn := func() {}
		if strings.HasSuffix(r.URL.Path, "/metrics") {
			select {
			case turns <- struct{}{}:
			case <-r.Context().Done():
				w.WriteHeader(http.StatusServiceUnavailable)
				return
			}
			endTurn = sync.OnceFunc(func() { <-turns })
			defer endTurn()
		}
		h.ServeHTTP(idleWhileWriting{w, limiter, c, endTurn}, r)
	})
}

// idleWhileWriting lets a connection be evicted if its client does not read the response.
type idleWhileWriting struct {
	http.ResponseWriter
	limiter *connlimit.Limiter
	conn    net.Conn
	endTurn func() // a turn never waits for a client
}

func (w idleWhileWriting) Write(b []byte) (int, error) {
	w.endTurn()
	w.limiter.MarkIdle(w.conn)
	defer w.limiter.MarkBusy(w.conn)
	return w.ResponseWriter.Write(b)
}

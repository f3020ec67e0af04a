package certs

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"sync"
	"time"

	"repld/internal/base/certfiles"
	"repld/internal/base/connlimit"
	"repld/internal/base/tlsio"
)

// ServerOptions configure a listener for clients. The zero value of a field means its default.
type ServerOptions struct {
	// Certificates is required. If it has a CA, clients need a certificate from it.
	Certificates *certfiles.Loader
	Timeout      time.Duration // total wait of a handshake for its client. Default 30 s
	Logger       *slog.Logger  // default: discards
	// Limits shared by all listeners of the process. Default: the listener has its own.
	Handshakes *Handshakes
	LogLimiter *connlimit.LogLimiter // logs floods and failed handshakes. Default: writes to Logger
}

// Server is a listener that completes the TLS handshake (1.2 or newer) before Accept returns a
// connection. Handshakes run concurrently, so a stalled one blocks no other, and are limited in
// number and duration.
//
// Clients can resume sessions. crypto/tls then checks the expiry of their certificates again. The
// keys of the tickets belong to one tls.Config, so no ticket outlives a change of the files.
type Server struct {
	net.Listener
	o     ServerOptions
	ready chan net.Conn
	ctx   context.Context // canceled by Close
	stop  context.CancelFunc
	err   error // why accepting ended; set before ended is closed
	ended chan struct{}
	wg    sync.WaitGroup

	refusals connlimit.Refusals

	mu struct {
		sync.Mutex
		config *tls.Config
		from   *certfiles.Bundle // what config was made from
	}
}

// NewServer starts accepting on l. Closing the Server closes l.
func NewServer(l net.Listener, o ServerOptions) *Server {
	if o.Timeout == 0 {
		o.Timeout = 30 * time.Second
	}
	if o.Handshakes == nil {
		o.Handshakes = NewHandshakes(nil)
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.LogLimiter == nil {
		o.LogLimiter = connlimit.NewLogLimiter(o.Logger, nil)
	}
	s := &Server{Listener: l, o: o, ready: make(chan net.Conn), ended: make(chan struct{})}
	s.ctx, s.stop = context.WithCancel(context.Background())
	s.wg.Go(s.acceptLoop)
	return s
}

func serverConfig(b *certfiles.Bundle) *tls.Config {
	config := &tls.Config{MinVersion: tls.VersionTLS12, Certificates: b.Own, ClientCAs: b.Roots}
	config.WrapSession = func(cs tls.ConnectionState, session *tls.SessionState) ([]byte, error) {
		ticket, err := config.EncryptTicket(cs, session)
		if len(ticket) > maxTicketBytes || (b.Roots != nil && len(cs.VerifiedChains) == 0) {
			return []byte{0}, nil // crypto/tls must send a ticket; this one resumes nothing
		}
		return ticket, err
	}
	if b.Roots != nil {
		config.ClientAuth = tls.VerifyClientCertIfGiven // [Server.handshake] requires it
	}
	return config
}

// currentTLSConfig returns the configuration for the last valid files.
func (s *Server) currentTLSConfig() *tls.Config {
	s.mu.Lock()
	defer s.mu.Unlock()
	if b := s.o.Certificates.Current(); b != s.mu.from {
		s.mu.from, s.mu.config = b, serverConfig(b)
	}
	return s.mu.config
}

// acceptRetry is the delay after a temporary error, such as running out of file descriptors.
const acceptRetry = 50 * time.Millisecond

func (s *Server) acceptLoop() {
	defer close(s.ended)
	for {
		c, err := s.Listener.Accept()
		if err != nil {
			var t interface{ Temporary() bool }
			if s.ctx.Err() == nil && errors.As(err, &t) && t.Temporary() {
				select {
				case <-time.After(acceptRetry):
				case <-s.ctx.Done():
				}
				continue
			}
			s.err = err
			return
		}
		ctx, cancel := context.WithCancelCause(s.ctx)
		evict := func() { cancel(connlimit.ErrFlood) }
		// Waiting here keeps a flood of connections from becoming a flood of goroutines.
		if err := s.o.Handshakes.limiter.Admit(ctx, c, evict); err != nil {
			cancel(err)
			_ = c.Close()
			continue
		}
		s.wg.Go(func() {
			defer cancel(nil)
			limited := &handshakeConn{Conn: c, all: s.o.Handshakes, ctx: ctx, evict: evict, deadline: time.Now().Add(s.o.Timeout)}
			defer limited.release()
			if err := s.handshake(ctx, limited); err != nil {
				s.reportFailure(ctx, c, err)
				s.refuse(ctx, c, err)
			}
		})
	}
}

const noCertificateReply = "-ERR this port requires a client certificate of its CA: " +
	"configure one, as with redis-cli --cert FILE --key FILE\r\n"

var errNoCertificate = errors.New("tls: client didn't provide a certificate")

// handshake runs a handshake and passes the connection to Accept. If that takes long, it can be
// evicted, so that a listener on which nobody accepts cannot keep the slots of the others.
func (s *Server) handshake(ctx context.Context, limited *handshakeConn) error {
	c := limited.Conn
	config := s.currentTLSConfig()
	t, err := tlsio.AcceptThrough(ctx, c, limited, config)
	limited.endTurn()
	if err != nil {
		return err
	}
	if config.ClientCAs != nil && !t.HasVerifiedClient() {
		// redis-cli shows a TLS alert only as a closed connection.
		defer context.AfterFunc(ctx, func() { _ = c.Close() })()
		_, _ = io.WriteString(t, noCertificateReply)
		return errNoCertificate
	}
	if err := c.SetDeadline(time.Time{}); err != nil {
		return err
	}
	// The caller of Accept may lack a descriptor. It must not wait for this connection to stall.
	s.o.Handshakes.mark(c, (*connlimit.Limiter).MarkBusy)
	for late := time.After(handshakeGrace); ; {
		select {
		case s.ready <- t:
			s.o.Handshakes.started.MarkAuthenticated(c)
			s.o.Handshakes.limiter.MarkAuthenticated(c)
			return nil
		case <-late:
			s.o.Handshakes.mark(c, (*connlimit.Limiter).MarkIdle)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// refuse closes a connection whose handshake has failed. A client without TLS gets an error of the
// Redis protocol, and any other gets time to read what the handshake has sent.
func (s *Server) refuse(ctx context.Context, c net.Conn, err error) {
	header, isPlain := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case ctx.Err() != nil || errors.Is(err, os.ErrDeadlineExceeded):
		_ = c.Close()
	case isPlain && header.Conn != nil:
		s.refusals.Close(c, "-ERR this port requires TLS: use rediss:// or redis-cli --tls\r\n")
	default:
		s.refusals.Close(c, "")
	}
}

func (s *Server) reportFailure(ctx context.Context, c net.Conn, err error) {
	switch why := context.Cause(ctx); {
	case why == nil:
		connlimit.TLS.CountRejection(err)
		LogHandshakeError(s.o.LogLimiter, "tls handshake of a client failed", c, err)
	case errors.Is(why, connlimit.ErrFlood):
		s.o.LogLimiter.Log(connlimit.RemoteHost(c), "tls handshake aborted",
			slog.String("addr", c.RemoteAddr().String()), slog.Any("reason", why))
	}
}

// LogHandshakeError logs the failure of an inbound handshake. Each cause is limited separately, so
// that a health check, which only connects, does not hide a client on the same host.
func LogHandshakeError(to *connlimit.LogLimiter, msg string, c net.Conn, err error) {
	cause := err
	if op, ok := errors.AsType[*net.OpError](err); ok {
		cause = op.Err // without the port
	}
	to.Log(fmt.Sprint(connlimit.RemoteHost(c), " ", cause), msg, slog.String("addr", c.RemoteAddr().String()), slog.Any("error", err))
}

// Accept implements net.Listener.
func (s *Server) Accept() (net.Conn, error) {
	select {
	case c := <-s.ready:
		return c, nil
	case <-s.ended:
		return nil, s.err
	}
}

// Close implements net.Listener. Connections that Accept returned stay open.
func (s *Server) Close() error {
	s.stop()
	err := s.Listener.Close()
	s.wg.Wait()
	return err
}

package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"repld/internal/base/connlimit"
	"repld/internal/base/tlsio"
)

// ServerOptions configure a listener for clients. The zero value of a field means its default.
type ServerOptions struct {
	Cert, Key string // PEM files, required
	// CA of the required client certificates; if empty, none is required.
	ClientCA string
	Timeout  time.Duration // handshake timeout. Default 10 s
	// Limit on concurrent handshakes; when it is reached, the oldest one of the host with the most
	// is closed. Default 64.
	Max    int
	Logger *slog.Logger // default: discards
	// Connection budget shared by all listeners of the process; if nil, only Max applies.
	Files      *connlimit.FDBudget
	LogLimiter *connlimit.LogLimiter // logs floods and failed handshakes. Default: writes to Logger
}

// Check reads the files as NewServer does.
func (o ServerOptions) Check() error {
	_, err := (&Server{o: o}).loadTLSConfig()
	return err
}

// Server is a listener that completes the TLS handshake (1.2 or newer) before Accept returns a
// connection. Handshakes run concurrently, so a stalled one blocks no other, and are limited in
// number and duration.
type Server struct {
	net.Listener
	o       ServerOptions
	ready   chan net.Conn
	limiter *connlimit.Limiter
	ctx     context.Context // canceled by Close
	stop    context.CancelFunc
	err     error // why accepting ended; set before ended is closed
	ended   chan struct{}
	wg      sync.WaitGroup

	mu struct {
		sync.Mutex
		config *tls.Config
		tried  fileVersions
	}
}

// NewServer reads the files and starts accepting on l. Closing the Server closes l.
func NewServer(l net.Listener, o ServerOptions) (*Server, error) {
	if o.Timeout == 0 {
		o.Timeout = 10 * time.Second
	}
	if o.Max == 0 {
		o.Max = 64
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.LogLimiter == nil {
		o.LogLimiter = connlimit.NewLogLimiter(o.Logger, nil)
	}
	s := &Server{Listener: l, o: o, ready: make(chan net.Conn), ended: make(chan struct{})}
	s.limiter = connlimit.New(connlimit.Options{Max: o.Max, WaitWhenFull: true, Files: o.Files, Reserved: connlimit.Reservation{Kind: "handshake", Percent: 1}, OnEvict: func(c net.Conn, why error) {
		o.LogLimiter.Log(connlimit.RemoteHost(c), "tls handshake aborted", slog.String("addr", c.RemoteAddr().String()), slog.Any("reason", why))
	}})
	s.mu.tried = statFiles(s.files())
	config, err := s.loadTLSConfig()
	if err != nil {
		return nil, err
	}
	s.mu.config = config
	s.ctx, s.stop = context.WithCancel(context.Background())
	s.wg.Go(s.acceptLoop)
	return s, nil
}

func (s *Server) files() Files { return Files{CA: s.o.ClientCA, Cert: s.o.Cert, Key: s.o.Key} }

func (s *Server) loadTLSConfig() (*tls.Config, error) {
	chain, err := ReadCerts(s.o.Cert)
	if err != nil {
		return nil, err
	}
	key, err := readKey(s.o.Key)
	if err != nil {
		return nil, err
	}
	if err := checkKeyPair(key, chain[0]); err != nil {
		return nil, fmt.Errorf("key %s and certificate %s: %w", s.o.Key, s.o.Cert, err)
	}
	cert := tls.Certificate{PrivateKey: key, Leaf: chain[0]}
	for _, c := range chain {
		cert.Certificate = append(cert.Certificate, c.Raw)
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{cert}}
	if s.o.ClientCA != "" {
		cas, err := ReadCerts(s.o.ClientCA)
		if err != nil {
			return nil, err
		}
		config.ClientAuth, config.ClientCAs = tls.RequireAndVerifyClientCert, x509.NewCertPool()
		for _, c := range cas {
			config.ClientCAs.AddCert(c)
		}
	}
	return config, nil
}

// currentTLSConfig returns the TLS configuration, reloading the files if they have changed. If they
// are invalid, it keeps the previous configuration.
func (s *Server) currentTLSConfig() *tls.Config {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now := statFiles(s.files()); now != s.mu.tried {
		s.mu.tried = now
		config, err := s.loadTLSConfig()
		if err != nil {
			s.o.Logger.Error("certificates for clients not reloaded; the previous ones remain in use", "error", err)
		} else {
			s.mu.config = config
			s.o.Logger.Info("certificates for clients reloaded")
		}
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
		if s.limiter.Admit(s.ctx, c, nil) != nil {
			// A flood of connections must not become a flood of goroutines.
			_ = c.Close()
			continue
		}
		s.wg.Go(func() { s.handshake(c) })
	}
}

func (s *Server) handshake(c net.Conn) {
	ctx, cancel := context.WithTimeout(s.ctx, s.o.Timeout)
	defer cancel()
	t, err := tlsio.Accept(ctx, c, s.currentTLSConfig())
	defer s.limiter.Release(c)
	stays := s.limiter.MarkAuthenticated(c)
	if err != nil {
		if stays { // otherwise the eviction was already logged
			LogHandshakeError(s.o.LogLimiter, "tls handshake of a client failed", c, err)
		}
		_ = c.Close()
		return
	}
	select {
	case s.ready <- t:
	case <-s.ctx.Done():
		_ = c.Close()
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

package vip

import (
	"bufio"
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync"
)

// Interface is the network interface that holds the address.
type Interface interface {
	Hold() error // adds the address, or renews it for another Lifetime
	Drop() error
}

// server holds the address for one connection at a time.
type server struct {
	iface  Interface
	logger *slog.Logger
	mu     struct {
		sync.Mutex
		owner net.Conn // nil if the address is not held
	}
}

// Serve handles connections on l until ctx is done, then drops the address. allowed checks that a
// connection comes from the node; other connections are closed without a reply.
func Serve(ctx context.Context, l net.Listener, iface Interface, allowed func(net.Conn) error, logger *slog.Logger) error {
	s := &server{iface: iface, logger: logger}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = l.Close() })
	var open sync.WaitGroup
	defer open.Wait()
	for {
		conn, err := l.Accept()
		if err != nil {
			if cancel(); errors.Is(err, net.ErrClosed) {
				return nil
			}
			return err
		}
		if err := allowed(conn); err != nil {
			logger.Warn("connection refused", "error", err)
			_ = conn.Close()
			continue
		}
		open.Go(func() {
			defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
			s.serve(conn)
		})
	}
}

// serve handles one connection and releases its address when it closes for any reason.
func (s *server) serve(conn net.Conn) {
	defer conn.Close()
	defer s.releaseIfOwner(conn)
	in := bufio.NewReaderSize(conn, maxLine)
	for {
		line, err := in.ReadSlice('\n')
		if err != nil {
			return
		}
		answer := replyOK
		if err := s.handleRequest(conn, strings.TrimSpace(string(line))); err != nil {
			answer = replyErrorPrefix + strings.ReplaceAll(err.Error(), "\n", "; ")
		}
		if _, err := conn.Write([]byte(answer + "\n")); err != nil {
			return
		}
	}
}

func (s *server) handleRequest(conn net.Conn, request string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case request != requestHold && request != requestDrop:
		return errors.New("unknown request")
	case s.mu.owner != nil && s.mu.owner != conn:
		return errors.New("another process of this machine holds it")
	case request == requestDrop:
		return s.dropAddress()
	}
	if err := s.iface.Hold(); err != nil {
		return err
	}
	if s.mu.owner == nil {
		s.logger.Info("address acquired")
	}
	s.mu.owner = conn
	return nil
}

// dropAddress removes the address if it is held. The caller must hold s.mu.
func (s *server) dropAddress() error {
	if s.mu.owner == nil {
		return nil
	}
	if err := s.iface.Drop(); err != nil {
		return err // the address expires after Lifetime anyway
	}
	s.mu.owner = nil
	s.logger.Info("address released")
	return nil
}

func (s *server) releaseIfOwner(conn net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.owner != conn {
		return
	}
	if err := s.dropAddress(); err != nil {
		s.logger.Warn("cannot remove the address; it will expire automatically", "within", Lifetime, "error", err)
		s.mu.owner = nil
	}
}

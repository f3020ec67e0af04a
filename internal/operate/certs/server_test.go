//go:build integration

package certs

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"repld/internal/base/certfiles"
	"repld/internal/base/connlimit"
)

// echo serves lines over TLS until the test ends.
func echo(t *testing.T, o ServerOptions) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := NewServer(l, o)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			c, err := s.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				if line, err := bufio.NewReader(c).ReadString('\n'); err == nil {
					_, _ = c.Write([]byte(line))
				}
			}()
		}
	}()
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
		<-done
	})
	return l.Addr().String()
}

func echoRoundTrip(addr string, c *tls.Config) error {
	conn, err := tls.DialWithDialer(&net.Dialer{Timeout: patience}, "tcp", addr, c)
	if err != nil {
		return err
	}
	defer conn.Close()
	if _, err := conn.Write([]byte("hello\n")); err != nil {
		return err
	}
	line, err := bufio.NewReader(conn).ReadString('\n')
	if err == nil && line != "hello\n" {
		err = errors.New("wrong echo " + line)
	}
	return err
}

// Clients can connect with TLS 1.2 or newer and the required certificate, even while other
// connections hold handshakes half open. New connections get a replaced certificate.
//
// Security: SEC3.
// Faults: K3 (half-open TLS handshakes), K5 (handshake flood at the client port)
func TestServer(t *testing.T) {
	dir, other := newTestCA(t, "shop", P256, "a", "cli"), newTestCA(t, "shop", P256, "cli")
	pool := x509.NewCertPool()
	ca, err := ReadCerts(filepath.Join(dir, CACert))
	if err != nil {
		t.Fatal(err)
	}
	pool.AddCert(ca[0])
	good := func() *tls.Config { return &tls.Config{RootCAs: pool, ServerName: "a"} }
	addr := echo(t, ServerOptions{Certificates: withoutCA(t, dir),
		Handshakes: NewHandshakes(connlimit.NewFDBudget(8)), Timeout: time.Second})
	var unauthenticated []net.Conn
	for range 4 {
		c, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		unauthenticated = append(unauthenticated, c)
	}
	waitUntil(t, "a client gets in although all places are taken by those who say nothing", func() bool { return echoRoundTrip(addr, good()) == nil })
	for _, c := range unauthenticated {
		_ = c.Close()
	}
	old := good()
	old.MaxVersion = tls.VersionTLS11
	old.MinVersion = tls.VersionTLS10
	if err := echoRoundTrip(addr, old); err == nil {
		t.Error("TLS 1.1 gets in")
	}
	c, err := Renew(Request{Dir: dir, Node: "a"})
	if err != nil {
		t.Fatal(err)
	}
	seen := good()
	seen.VerifyConnection = func(s tls.ConnectionState) error {
		if s.PeerCertificates[0].SerialNumber.Cmp(c.SerialNumber) != 0 {
			return errors.New("the old certificate is shown")
		}
		return nil
	}
	if err := echoRoundTrip(addr, seen); err != nil {
		t.Error(err)
	}

	asks := echo(t, ServerOptions{Certificates: load(t, dir, "a").Loader})
	if err := echoRoundTrip(asks, good()); err == nil {
		t.Error("a client without a certificate gets in")
	}
	for from, ok := range map[string]bool{dir: true, other: false} {
		cfg := good()
		pair, err := tls.LoadX509KeyPair(filepath.Join(from, "cli.crt"), filepath.Join(from, "cli.key"))
		if err != nil {
			t.Fatal(err)
		}
		cfg.Certificates = []tls.Certificate{pair}
		if err := echoRoundTrip(asks, cfg); (err == nil) != ok {
			t.Errorf("certificate of %s: %v", from, err)
		}
	}
	mixed := Files{Cert: filepath.Join(dir, "a.crt"), Key: filepath.Join(dir, "cli.key")}
	if _, err := certfiles.Open(certfiles.Options{Files: mixed}); err == nil || !strings.Contains(err.Error(), "does not match") {
		t.Errorf("key of another certificate: %v", err)
	}
}

// A connection that only probes the port does not hide another failure from the same host.
func TestEachHandshakeFailureIsLogged(t *testing.T) {
	dir, causes := newTestCA(t, "shop", P256, "a"), make(chan string, 8)
	limiter := connlimit.NewLogLimiter(slog.New(slog.DiscardHandler), func(_ string, attrs ...slog.Attr) { causes <- attrs[1].String() })
	t.Cleanup(limiter.Close)
	addr := echo(t, ServerOptions{Certificates: withoutCA(t, dir), LogLimiter: limiter})
	for _, x := range []struct{ send, cause string }{{"", "EOF"}, {"PING\r\n", "does not look like a TLS handshake"}} {
		c, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = c.Write([]byte(x.send))
		_ = c.Close()
		waitUntil(t, "the log has "+x.cause, func() bool { return len(causes) > 0 && strings.Contains(<-causes, x.cause) })
	}
}

// withoutCA returns the certificate of node a, for a listener that requires none of its clients.
func withoutCA(t *testing.T, dir string) *certfiles.Loader {
	t.Helper()
	own := files(dir, "a")
	own.CA = ""
	l, err := certfiles.Open(certfiles.Options{Files: own})
	check(t, err)
	return l
}

func TestClientWithoutTLSIsToldWhy(t *testing.T) {
	dir := newTestCA(t, "shop", P256, "a")
	o := ServerOptions{Certificates: withoutCA(t, dir)}
	c, err := net.Dial("tcp", echo(t, o))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_, _ = c.Write([]byte(strings.Repeat("PING\r\n", 1000)))
	if got, err := io.ReadAll(c); err != nil || !strings.Contains(string(got), "requires TLS") {
		t.Errorf("%q, %v", got, err)
	}
}

// The refused client leaves with no session, which would also hide the certificate that it adds.
func TestClientWithoutCertificateIsToldWhy(t *testing.T) {
	dir := newTestCA(t, "shop", P256, "a", "cli")
	addr := echo(t, ServerOptions{Certificates: load(t, dir, "a").Loader})
	client := load(t, dir, "cli").Loader.Current()
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		config := &tls.Config{
			RootCAs: client.Roots, ServerName: "a", MaxVersion: version,
			ClientSessionCache: tls.NewLRUClientSessionCache(1),
		}
		for range 2 {
			err := echoRoundTrip(addr, config)
			if err == nil || !strings.Contains(err.Error(), noCertificateReply) {
				t.Errorf("%s: %v", tls.VersionName(version), err)
			}
		}
		config.Certificates = client.Own
		check(t, echoRoundTrip(addr, config))
		check(t, echoRoundTrip(addr, config)) // resumed
	}
}

package client

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"sync"
	"testing"
	"time"

	"repld/internal/base/discovery"
	"repld/internal/base/sleep"
	"repld/test/support/bubble"
)

// A resolver needs 5 s to pass a silent name server, and each new look-up begins with that one.
func TestSlowLookupIsNotBegunAgain(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.start("a:1", "active", 1, replyOK)
		lookup := func(ctx context.Context, _ string) ([]string, error) {
			return []string{"a"}, sleep.For(ctx, 5*time.Second)
		}
		d := discovery.RacingDialer{Lookup: lookup, Dial: w.dial}
		c := newClient(t, Options{Addrs: []string{"name:1"}, Dial: d.DialContext})
		if err := writeWithin(c, 11*time.Second, "SET", "k", "v"); err != nil {
			t.Error(err)
		}
	})
}

// slowListener delays the first read of each connection, as a node without processor time does.
type slowListener struct{ net.Listener }

func (l slowListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return &slowConn{Conn: c}, err
}

type slowConn struct {
	net.Conn
	first sync.Once
}

func (c *slowConn) Read(b []byte) (int, error) {
	c.first.Do(func() { time.Sleep(3 * time.Second) })
	return c.Conn.Read(b)
}

func TestSlowHandshakeSucceeds(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newWorld(t)
		l, listenErr := w.net.Attach("a:1").Listen()
		public, key, keyErr := ed25519.GenerateKey(nil)
		template := &x509.Certificate{DNSNames: []string{"a"}, NotAfter: time.Now().Add(time.Hour)}
		der, signErr := x509.CreateCertificate(rand.Reader, template, template, public, key)
		cert, err := x509.ParseCertificate(der)
		if err := errors.Join(listenErr, keyErr, signErr, err); err != nil {
			t.Fatal(err)
		}
		config := &tls.Config{
			Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}, RootCAs: x509.NewCertPool(),
		}
		config.RootCAs.AddCert(cert)
		serveFake(t, tls.NewListener(slowListener{l}, config), "active", 1, replyOK)
		c := w.client(Options{Addrs: []string{"a:1"}, TLS: config})
		// The search needs 3 s, and so does the pool.
		if err := writeWithin(c, 7*time.Second, "SET", "k", "v"); err != nil {
			t.Error(err)
		}
	})
}

// R39
func TestSilentAddressOfNameDelaysOnlyBriefly(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.start("a:1", "forwarding", 1, replyOK).Silence(true)
		w.start("b:1", "forwarding", 1, replyOK).Endpoint.Close()
		last := w.start("c:1", "forwarding", 1, replyOK)
		lookup := func(context.Context, string) ([]string, error) { return []string{"a", "b", "c"}, nil }
		d := discovery.RacingDialer{Lookup: lookup, Dial: w.dial}
		c := newClient(t, Options{Addrs: []string{"name:1"}, Dial: d.DialContext})
		if err := writeWithin(c, 500*time.Millisecond, "SET", "k", "v"); err != nil {
			t.Error(err)
		}
		last.Silence(true)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := d.DialContext(ctx, "tcp", "name:1"); err == nil {
			t.Error("connected although no address accepts")
		}
	})
}

package certs

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"repld/internal/base/certfiles"
	"repld/internal/base/connlimit"
	"repld/test/support/memnet"
)

// greeter is a Server in simulated time that sends one byte to each client. It has slots for four
// handshakes.
type greeter struct {
	*Server
	port   *memnet.Listener
	host   string      // of the next client
	ca     string      // the file of the CA of the clients
	client *tls.Config // its certificate is valid for a day
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func withGreeter(t *testing.T, test func(*testing.T, *greeter)) {
	synctest.Test(t, func(t *testing.T) {
		dir := newTestCA(t, "shop", Ed25519, "a")
		_, err := Issue(Request{Dir: dir, Node: "app", Lifetime: 24 * time.Hour})
		check(t, err)
		node, app := files(dir, "a"), files(dir, "app")
		pair, err := tls.LoadX509KeyPair(app.Cert, app.Key)
		check(t, err)
		ca, err := ReadCerts(node.CA)
		check(t, err)
		g := &greeter{
			port:   memnet.Listen(memnet.Addr{}),
			ca:     node.CA,
			client: &tls.Config{ServerName: "a", RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{pair}},
		}
		g.client.RootCAs.AddCert(ca[0])
		own, err := certfiles.Open(certfiles.Options{Files: node})
		check(t, err)
		g.Server = NewServer(g.port, ServerOptions{
			Certificates: own, Handshakes: NewHandshakes(connlimit.NewFDBudget(8)),
		})
		defer g.Close()
		go func() {
			for c, err := g.Accept(); err == nil; c, err = g.Accept() {
				_, _ = c.Write([]byte{1}) // the client reports a failure
			}
		}()
		test(t, g)
	})
}

type fromHost struct {
	net.Conn
	host string
}

func (c fromHost) RemoteAddr() net.Addr { return &net.UnixAddr{Name: c.host} }

func (g *greeter) dial() net.Conn {
	delay := func(int) time.Duration { return 100 * time.Millisecond }
	near, far := memnet.Pipe(memnet.Addr{}, memnet.Addr{}, delay, delay)
	if !g.port.Offer(fromHost{far, g.host}) {
		near.Break()
	}
	return near
}

func (g *greeter) connect() (resumed bool, err error) {
	c := tls.Client(g.dial(), g.client)
	defer c.Close()
	greeting := make([]byte, 1)
	if _, err = c.Read(greeting); err == nil && greeting[0] == noCertificateReply[0] {
		err = errNoCertificate
	}
	return c.ConnectionState().DidResume, err
}

// burst starts n clients that must be served.
func (g *greeter) burst(t *testing.T, n int) (wait func()) {
	var clients sync.WaitGroup
	for range n {
		clients.Go(func() {
			if _, err := g.connect(); err != nil {
				t.Error(err)
			}
		})
	}
	return clients.Wait
}

// R29: more clients than slots are all served, although silent connections had every slot.
func TestBurstOfHandshakes(t *testing.T) {
	withGreeter(t, func(t *testing.T, g *greeter) {
		for range 4 {
			g.dial()
		}
		began := time.Now()
		g.burst(t, 20)()
		if took := time.Since(began); took >= g.o.Timeout {
			t.Errorf("the clients waited for %v, until the silent connections timed out", took)
		}
	})
}

// R29: a connection needs the memory of a handshake only from its first byte, so a client may open
// more of them than that memory allows, and use them later.
func TestUnusedConnectionsKeepTheirPlace(t *testing.T) {
	withGreeter(t, func(t *testing.T, g *greeter) {
		g.o.Handshakes.FitToMemory(memoryPerHandshake)
		opened := []net.Conn{g.dial(), g.dial(), g.dial(), g.dial()}
		for i, c := range opened {
			<-time.After(handshakeGrace + time.Second)
			if _, err := tls.Client(c, g.client).Read(make([]byte, 1)); err != nil {
				t.Errorf("connection %d: %v", i, err)
			}
		}
	})
}

// R29: handshakes wait for their memory, and stalled ones give it up: soon to another host, and
// later to their own, which may only be busy.
func TestStalledHandshakesYieldTheirMemory(t *testing.T) {
	for host, least := range map[string]time.Duration{"other": handshakeGrace, "stalled": maxHostWait} {
		for _, stalled := range []int{3, 50} { // fewer and more than there are descriptors
			withGreeter(t, func(t *testing.T, g *greeter) {
				g.o.Handshakes.FitToMemory(memoryPerHandshake)
				g.host = "stalled"
				for range stalled {
					_, err := g.dial().Write([]byte{22}) // the first byte of a handshake record
					check(t, err)
				}
				<-time.After(time.Second)
				g.host = host
				began := time.Now()
				g.burst(t, 1)()
				took := time.Since(began)
				most := least + 3*handshakeGrace
				if host == "stalled" && stalled > 3 {
					most += maxHostWait // waiting handshakes hold the descriptors too
				}
				if took > most || (stalled == 3 && took < least-time.Second) {
					t.Errorf("behind %d handshakes, a client of the %s host was served after %v", stalled, host, took)
				}
			})
		}
	}
}

// R29: a handshake computes only in its turn, and is not closed for waiting for it.
func TestHandshakesWaitForTheirTurn(t *testing.T) {
	withGreeter(t, func(t *testing.T, g *greeter) {
		turns := g.o.Handshakes.turns
		for range cap(turns) {
			turns <- struct{}{}
		}
		time.AfterFunc(time.Minute, func() { <-turns })
		began := time.Now()
		g.burst(t, 6)()
		if time.Since(began) < time.Minute {
			t.Error("the handshakes ran without a turn")
		}
	})
}

func TestHandshakeLimitsAreCounted(t *testing.T) {
	withGreeter(t, func(t *testing.T, g *greeter) {
		before := connlimit.Rejections()
		_, err := io.ReadAll(g.dial())
		check(t, err)
		chain := &g.client.Certificates[0].Certificate
		for range maxHandshakeBytes / len((*chain)[0]) {
			*chain = append(*chain, (*chain)[0])
		}
		if _, err := g.connect(); err == nil {
			t.Error("an oversized handshake succeeded")
		}
		for _, reason := range []string{"timeout", "too_large"} {
			r := connlimit.Rejection{Listener: connlimit.TLS, Reason: reason}
			if n := connlimit.Rejections()[r] - before[r]; n != 1 {
				t.Errorf("%s was counted %d times", reason, n)
			}
		}
	})
}

func TestStaleTicketOfLargeChainIsHarmless(t *testing.T) {
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		withGreeter(t, func(t *testing.T, g *greeter) {
			g.client.MaxVersion = version
			g.client.ClientSessionCache = tls.NewLRUClientSessionCache(1)
			chain := &g.client.Certificates[0].Certificate
			for range maxHandshakeBytes * 2 / 3 / len((*chain)[0]) {
				*chain = append(*chain, (*chain)[0])
			}
			for range 2 {
				_, err := g.connect()
				check(t, err)
				g.currentTLSConfig().SetSessionTicketKeys([][32]byte{{1}}) // as after a restart
			}
		})
	}
}

func TestResumptionKeepsCertificateChecks(t *testing.T) {
	for name, invalidate := range map[string]func(*testing.T, *greeter){
		"expired certificate": func(*testing.T, *greeter) { time.Sleep(25 * time.Hour) },
		"replaced CA": func(t *testing.T, g *greeter) {
			check(t, os.Rename(files(newTestCA(t, "another", Ed25519), "").CA, g.ca))
		},
	} {
		for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
			t.Run(name+"/"+tls.VersionName(version), func(t *testing.T) {
				withGreeter(t, func(t *testing.T, g *greeter) {
					g.client.MaxVersion = version
					g.client.ClientSessionCache = tls.NewLRUClientSessionCache(1)
					for _, want := range []bool{false, true} {
						if resumed, err := g.connect(); err != nil || resumed != want {
							t.Fatalf("resumed: %t, want %t; error: %v", resumed, want, err)
						}
					}
					invalidate(t, g)
					if _, err := g.connect(); err == nil {
						t.Error("the client is still admitted")
					}
				})
			})
		}
	}
}

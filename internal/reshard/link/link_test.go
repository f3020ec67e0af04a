package link

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"repld/internal/operate/certs"
	"repld/internal/reshard/protocol"
)

func TestCallFollowsTheActive(t *testing.T) {
	withFakeGroup(t, func(g *fakeGroup) {
		c := g.connect("", "a:1") // it learns the others
		g.mustReach(c, "a:1", "b:1")
		g.mustReach(c, "b:1")
		if len(g.conns) != 2 {
			t.Errorf("%d connections", len(g.conns))
		}
		g.disconnect()
		g.mustReach(c, "b:1")
		g.active, g.members = "d:1", []string{"d:1", "b:1"}
		g.mustReach(c, "b:1", "d:1")

		reply, err := c.Call(g.t.Context(), "g", protocol.Request{Kind: protocol.KindSeal})
		if asked := g.asked(); protocol.CodeOf(err) != protocol.CodeRefused || len(reply.Nodes) != 2 || len(asked) != 1 {
			t.Errorf("a refusal gives %+v, %v after %v", reply, err, asked)
		}
	})
}

func TestCallPassesBrokenNodes(t *testing.T) {
	for broken, limit := range map[string]time.Duration{
		"down": dialTimeout, "paused": silenceTimeout, "*2\r\n$2\r\n{}\r\n$10\r\nhalf": silenceTimeout,
		"-LOADING wait\r\n": 0, "*3\r\n": 0, "*2\r\n$-1\r\n": 0, "*2\r\n$1\r\n{\r\n": 0, "*2\r\n$2\r\n{}\r\n$9999999999\r\n": 0,
	} {
		withFakeGroup(t, func(g *fakeGroup) {
			g.broken["a:1"] = broken
			c, began := g.connect("", g.members...), time.Now()
			if err := g.call(c); err != nil || time.Since(began).Round(100*time.Millisecond) != limit {
				t.Errorf("%q: after %v: %v", broken, time.Since(began), err)
			}
			g.asked()
			g.mustReach(c, "b:1")
		})
	}
}

func TestCallWithoutActive(t *testing.T) {
	withFakeGroup(t, func(g *fakeGroup) {
		g.active, g.broken["c:1"] = "", "-ERR unknown command\r\n"
		err := g.call(g.connect("", g.members...))
		want := "group g of cluster old has no reachable active: a:1: standby; b:1: standby; c:1: ERR unknown command"
		if err == nil || err.Error() != want {
			t.Error(err)
		}
	})
}

func TestCallEndsWithItsContext(t *testing.T) {
	withFakeGroup(t, func(g *fakeGroup) {
		g.broken["a:1"] = "paused"
		c, began := g.connect("", g.members...), time.Now()
		ctx, cancel := context.WithTimeout(g.t.Context(), time.Second)
		defer cancel()
		if _, err := c.Call(ctx, "g", protocol.Request{}); !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != time.Second {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		g.asked()
		g.mustReach(c, "b:1")
	})
}

func TestCallAllDoesNotWaitForStandbys(t *testing.T) {
	withFakeGroup(t, func(g *fakeGroup) {
		g.broken["c:1"] = "paused"
		c, began := g.connect("", "b:1", "a:1", "c:1"), time.Now()
		for range 2 {
			if _, err := c.CallAll(g.t.Context(), "g", protocol.Request{Kind: protocol.KindMoved}); err != nil {
				t.Error(err)
			}
			synctest.Wait()
		}
		asked := slices.Sorted(slices.Values(g.asked()))
		if c.Close(); !slices.Equal(asked, []string{"a:1", "a:1", "b:1", "b:1", "c:1"}) || time.Since(began) > time.Second {
			t.Errorf("asked %v in %v", asked, time.Since(began))
		}
	})
}

func writeFiles(t *testing.T, dir string, files map[string]string) string {
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// newAuthority returns a credentials directory with a CA and a client certificate, and the
// configuration of a server of that CA with the host name b.
func newAuthority(t *testing.T) (string, *tls.Config) {
	dir := t.TempDir()
	ca, err := certs.InitCA(certs.Request{Dir: dir, Cluster: "old"})
	for _, name := range []string{"client", "b"} {
		if err == nil {
			_, err = certs.Issue(certs.Request{Dir: dir, Node: name})
		}
	}
	pair, loadErr := tls.LoadX509KeyPair(filepath.Join(dir, "b.crt"), filepath.Join(dir, "b.key"))
	if err = errors.Join(err, loadErr); err != nil {
		t.Fatal(err)
	}
	server := &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: x509.NewCertPool()}
	server.ClientCAs.AddCert(ca)
	return dir, server
}

func TestTLSAndLogin(t *testing.T) {
	withFakeGroup(t, func(g *fakeGroup) {
		var dir string
		dir, g.tls = newAuthority(t)
		g.login, g.members = "operator pass word", nil
		c := g.connect(writeFiles(t, dir, map[string]string{userFile: "operator\n", passwordFile: "secret"}), "b:1")
		if err := g.call(c); err == nil || !strings.Contains(err.Error(), "WRONGPASS") || strings.Contains(err.Error(), "secret") {
			t.Errorf("wrong password: %v", err)
		}
		writeFiles(t, dir, map[string]string{passwordFile: "pass word\r\n"})
		g.mustReach(c, "b:1")

		otherDir, _ := newAuthority(t)
		for name, c := range map[string]protocol.Caller{"host": g.connect(dir, "a:1"), "authority": g.connect(otherDir, "b:1")} {
			if err := g.call(c); err == nil || !strings.Contains(err.Error(), "x509") {
				t.Errorf("another %s: %v", name, err)
			}
		}
	})
}

// A port that requires TLS closes a plain connection without a reply.
func TestMissingAuthority(t *testing.T) {
	c := &conn{r: bufio.NewReader(strings.NewReader("")), unproven: true}
	if _, err := c.readReply(); err == nil || !strings.Contains(err.Error(), "ca.crt") {
		t.Errorf("a new connection: %v", err)
	}
	c = &conn{r: bufio.NewReader(strings.NewReader("*2\r\n")), unproven: true}
	if _, err := c.readReply(); err == nil || strings.Contains(err.Error(), "ca.crt") {
		t.Errorf("in the middle of a reply: %v", err)
	}
}

func TestInvalidCredentials(t *testing.T) {
	public := writeFiles(t, t.TempDir(), map[string]string{passwordFile: "secret"})
	if err := os.Chmod(filepath.Join(public, passwordFile), 0o644); err != nil {
		t.Fatal(err)
	}
	for want, dir := range map[string]string{
		"no such file":         filepath.Join(t.TempDir(), "missing"),
		"others can read it":   public,
		"holds no certificate": writeFiles(t, t.TempDir(), map[string]string{caFile: ""}),
		"both or neither":      writeFiles(t, t.TempDir(), map[string]string{certFile: ""}),
		"needs ca.crt":         writeFiles(t, t.TempDir(), map[string]string{certFile: "", keyFile: ""}),
	} {
		if _, err := New(protocol.Cluster{Credentials: dir}, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

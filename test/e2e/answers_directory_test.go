//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"repld/internal/operate/admin"
	"repld/internal/operate/certs"
	"repld/internal/operate/config"
	"repld/internal/sharding"
)

// directoryAnswers adds the rows of TestAnswers for the slot directory.
func directoryAnswers(t *testing.T, row func(listener, who, sends, answer string)) {
	s := newTwoShards(t)
	s.startAll()
	s.await("a", 0, "slots status", "")
	row("admin socket, slot directory", "a process with access to the socket", "`GET "+admin.PathPlacement+"`", "an answer")

	type request struct{ method, path, body string }
	requests := []request{
		{"GET", "/reports", ""},
		{"GET", admin.GroupPrefix + "g1" + admin.Status.Path, ""},
		{"POST", admin.GroupPrefix + "g1" + admin.Verify.Path, "{}"},
		{"POST", "/publish/g1", "[]"},
	}
	to := sharding.Endpoint{Node: "a", Addr: s.loadConfig("a").PeerAddr()}
	for _, x := range []struct {
		who, certificate, name string
		requests               []request
	}{
		{"a data node", "b", "b", requests},
		{"a node that holds no data", "d", "d", requests},
		{"the certificate of `d`, claiming to be `b`", "d", "b", requests[:1]},
	} {
		client := s.directoryClient(x.certificate, x.name)
		for _, r := range x.requests {
			w := httptest.NewRecorder()
			client.Proxy(w, httptest.NewRequestWithContext(t.Context(), r.method, r.path, strings.NewReader(r.body)), to)
			answer := fmt.Sprint(w.Code)
			if w.Code == http.StatusBadGateway { // from Proxy, not from the node
				answer = "closed"
			}
			row("`listen`, slot directory", x.who, "`"+r.method+" "+r.path+"`", answer)
		}
	}
}

func (s *twoShards) loadConfig(node string) *config.Config {
	s.t.Helper()
	c, err := config.Load(config.LoadOptions{File: s.file(node, "repld.yml"), WithoutSecrets: true})
	if err != nil {
		s.t.Fatal(err)
	}
	return c
}

// directoryClient returns a Directory that has the certificate of node and calls itself name.
func (s *twoShards) directoryClient(node, name string) *sharding.Directory {
	s.t.Helper()
	c := s.loadConfig(node)
	id, err := certs.Load(certs.Options{Files: certs.Files{CA: c.TLS.CA, Cert: c.TLS.Cert, Key: c.TLS.Key}, Cluster: c.Cluster, Node: node})
	if err != nil {
		s.t.Fatal(err)
	}
	o := sharding.Options{
		Cluster: c.Cluster, Space: c.SlotSpace, Self: sharding.Endpoint{Node: name, Addr: c.PeerAddr()},
		TLS: id, Logger: slog.New(slog.DiscardHandler),
		Dial: func(ctx context.Context, addr string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
			if err != nil {
				return nil, err
			}
			context.AfterFunc(s.t.Context(), func() { _ = conn.Close() })
			_, err = io.WriteString(conn, "GRP1\x08.cluster") // selects the directory
			return conn, err
		},
	}
	for _, g := range c.Groups {
		o.Groups = append(o.Groups, sharding.Assignment{Group: g.Group, Slots: g.SlotSet()})
	}
	return sharding.NewDirectory(o)
}

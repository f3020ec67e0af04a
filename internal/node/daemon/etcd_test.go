package daemon

import (
	"bytes"
	"crypto/tls"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"repld/internal/operate/certs"
	"repld/internal/operate/config"
)

// The etcd client certificate may be renewed while the node runs. Each handshake uses the current
// file.
func TestEtcdCertificateIsReadAgain(t *testing.T) {
	t.Parallel()
	r := certs.Request{Dir: t.TempDir(), Cluster: "shop"}
	if _, err := certs.InitCA(r); err != nil {
		t.Fatal(err)
	}
	r.Node = "a"
	first, err := certs.Issue(r)
	if err != nil {
		t.Fatal(err)
	}
	pair := config.Etcd{Cert: filepath.Join(r.Dir, "a.crt"), Key: filepath.Join(r.Dir, "a.key")}
	secured, err := etcdTLS(&pair)
	if err != nil {
		t.Fatal(err)
	}
	secured.InsecureSkipVerify = true // the server's certificate is not under test
	own, err := tls.LoadX509KeyPair(pair.Cert, pair.Key)
	if err != nil {
		t.Fatal(err)
	}
	shown := func() string {
		t.Helper()
		here, there := net.Pipe()
		defer here.Close()
		defer there.Close()
		go func() { _ = tls.Client(here, secured).Handshake() }() // the server sees any error too
		s := tls.Server(there, &tls.Config{
			Certificates:           []tls.Certificate{own},
			ClientAuth:             tls.RequireAnyClientCert,
			SessionTicketsDisabled: true,
		})
		if err := s.Handshake(); err != nil {
			t.Fatal(err)
		}
		return s.ConnectionState().PeerCertificates[0].SerialNumber.String()
	}
	if got := shown(); got != first.SerialNumber.String() {
		t.Fatalf("shown %s, want %s", got, first.SerialNumber)
	}
	second, err := certs.Renew(r)
	if err != nil {
		t.Fatal(err)
	}
	if got := shown(); got != second.SerialNumber.String() {
		t.Fatalf("after it was renewed: shown %s, want %s", got, second.SerialNumber)
	}
}

// gRPC errors are logged as warnings, and its other messages are hidden.
func TestGRPCLog(t *testing.T) {
	t.Parallel()
	var b bytes.Buffer
	l := grpcLog{slog.New(slog.NewTextHandler(&b, nil))}
	l.Infof("connecting to %s", "etcd")
	l.Warningln("not connected")
	l.Errorf("too many %s", "pings")
	if text := b.String(); strings.Count(text, "\n") != 1 || !strings.Contains(text, `level=WARN msg=grpc text="too many pings"`) {
		t.Errorf("%s", text)
	}
}

//go:build e2e

package e2e

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"repld/failover/raftstore"
	"repld/internal/operate/certs"
	"repld/replicate"
	"repld/test/support/cluster"
)

var updateAnswers = flag.Bool("update", false, "rewrite testdata/answers.md")

const answersDoc = "testdata/answers.md"

const answersHead = `# Access by listener

This table shows how each listener of a running node responds to each kind of client.
` + "`make test-e2e PKG=./test/e2e RUN=TestAnswers TESTFLAGS=-update`" + ` generates it.
[Security](../../../docs/operating/security.md) explains the settings.

The cluster has TLS between its nodes and for clients over TCP, an ACL file with the user
` + "`shop`" + ` (` + "`~cart:* +@read +@write +@connection -@dangerous`" + `), no password, and a witness.
The rows of the slot directory come from a second cluster, with two groups in
[cluster mode](../../../docs/operating/cluster-mode.md).

| Listener | Client | Request | Response |
|---|---|---|---|
`

// TestAnswers probes every listener with each kind of credential and compares the responses with
// the table in testdata.
// Security: SEC8.
func TestAnswers(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	createCA(t, dir, "test", "b")
	createCA(t, in("other"), "test", "a")
	if err := os.WriteFile(in("acl"), []byte("user shop on >pw ~cart:* +@read +@write +@connection -@dangerous\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	c := cluster.Processes(t, cluster.Spec{
		Nodes: append(cluster.Hot("b", "c"), cluster.Witness("a")), K: 1, Token: "{store: raft}", Sentinel: true, Web: true,
		Client: fmt.Sprintf("  acl_file: %s\n  tls_cert: %s\n  tls_key: %s\n", in("acl"), in("b.crt"), in("b.key")),
	})
	b := c.Node("b")
	b.MustPromote()
	cluster.Until(t, time.Minute, func() error { return b.Redis().Set(t.Context(), "cart:1", "x", 0).Err() })

	var page bytes.Buffer
	page.WriteString(answersHead)
	row := func(listener, who, sends, answer string) {
		fmt.Fprintf(&page, "| %s | %s | %s | %s |\n", listener, who, sends, answer)
	}
	ask := func(listener, who string, dial func() (net.Conn, error), login string, lines ...string) {
		for _, line := range lines {
			row(listener, who, "`"+line+"`", classifyReply(t, dial, login, line))
		}
	}
	unix := func() (net.Conn, error) { return net.Dial("unix", b.Socket) }
	plain := func() (net.Conn, error) { return net.Dial("tcp", b.TCP) }
	secure := func() (net.Conn, error) {
		return tls.Dial("tcp", b.TCP, &tls.Config{InsecureSkipVerify: true})
	}
	guide := func() (net.Conn, error) { return net.Dial("tcp", b.SentinelAddr) }
	const web = `POST / HTTP/1.1\r\nHost: b\r\n\r\nFLUSHALL`
	ask("client socket", "a process with access to the socket", unix, "", "PING", "GET cart:1", "SHUTDOWN", web)
	ask("client socket", "the user `shop`", unix, "AUTH shop pw", "GET cart:1", "GET other", "FLUSHALL", "CLIENT LIST")
	ask("client socket", "a client that guesses a password", unix, "", "AUTH shop x", "AUTH default x")
	ask("`client.tcp`", "plain text", plain, "", "PING")
	ask("`client.tcp`", "an unauthenticated client", secure, "", "PING", "GET cart:1", "INFO", "COMMAND COUNT", web)
	ask("`client.tcp`", "the user `shop`", secure, "AUTH shop pw", "GET cart:1", "GET other", "FLUSHALL")
	ask("`sentinel.listen`", "any client", guide, "", "PING", "SENTINEL get-master-addr-by-name test", "SENTINEL failover test", "GET cart:1", web)
	for _, x := range []struct{ method, path string }{
		{"GET", "/livez"}, {"GET", "/readyz"}, {"GET", "/active"}, {"GET", "/standby"}, {"GET", "/metrics"}, {"GET", "/"}, {"GET", "/debug/pprof/"}, {"GET", "/v1/status"}, {"POST", "/v1/promote"},
	} {
		row("`admin.http`", "any client", "`"+x.method+" "+x.path+"`", webAnswer(t, x.method, "http://"+b.Web+x.path))
	}

	own := c.TLSDir()
	for _, x := range []struct {
		who, dir, file, name string
		says                 string // substring of the expected error
	}{
		{"a certificate of another CA, with the same names", in("other"), "a", "a", "unknown authority"},
		{"the certificate of `c`, claiming to be `a`", own, "c", "a", "certificate"},
	} {
		_, err := meshTo(t, b, x.dir, x.file, x.name)
		if err == nil || !strings.Contains(err.Error(), x.says) {
			t.Errorf("%s: %v", x.who, err)
		}
		row("`listen`", x.who, "a session", "refused")
	}
	if _, err := readReplyLines(func() (net.Conn, error) { return net.Dial("tcp", b.Addr) }, "GET / HTTP/1.1\r\n\r\n", 1); err == nil {
		t.Error("plain text is answered at the peer port")
	}
	row("`listen`", "plain text", "anything", "closed")
	c.Node("a").Stop() // the test now uses a's certificate
	m, err := meshTo(t, b, own, "a", "a")
	if err != nil {
		t.Fatal(err)
	}
	for _, kind := range []string{"log", "forward", raftstore.KindCall} {
		s, err := m.Open(t.Context(), "b", kind, "default")
		if err != nil {
			t.Fatal(err)
		}
		wait := time.Minute // a refusal is expected
		if kind == raftstore.KindCall {
			wait = time.Second // no refusal is expected
		}
		_ = s.SetReadDeadline(time.Now().Add(wait))
		_, err = s.Read(make([]byte, 1))
		answer := "refused"
		if errors.Is(err, os.ErrDeadlineExceeded) || err != nil && strings.Contains(err.Error(), "deadline") || err != nil && strings.Contains(err.Error(), "timeout") {
			answer = "taken"
		}
		row("`listen`", "the certificate of the witness `a`", "a stream of kind `"+kind+"`", answer)
		_ = s.Close()
	}
	directoryAnswers(t, row)

	have, err := os.ReadFile(answersDoc)
	if err != nil {
		t.Fatal(err)
	}
	if bytes.Equal(have, page.Bytes()) {
		return
	}
	if !*updateAnswers {
		t.Fatalf("%s is out of date: make test-e2e PKG=./test/e2e RUN=TestAnswers TESTFLAGS=-update; now it is\n%s", answersDoc, page.Bytes())
	}
	if err := os.WriteFile(answersDoc, page.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
}

// createCA creates a CA and node certificates in dir.
func createCA(t *testing.T, dir, name string, nodes ...string) {
	t.Helper()
	if _, err := certs.InitCA(certs.Request{Dir: dir, Cluster: name}); err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes {
		if _, err := certs.Issue(certs.Request{Dir: dir, Node: n}); err != nil {
			t.Fatal(err)
		}
	}
}

// classifyReply sends login, unless it is empty, and then line. It returns the reply as the table
// words it.
func classifyReply(t *testing.T, dial func() (net.Conn, error), login, line string) string {
	t.Helper()
	send, lines := strings.ReplaceAll(line, `\r\n`, "\r\n")+"\r\n", 1
	if login != "" {
		send, lines = login+"\r\n"+send, 2
	}
	all, err := readReplyLines(dial, send, lines)
	if login != "" {
		first, rest, _ := strings.Cut(all, "\r\n")
		if first != "+OK" {
			t.Errorf("%s: %q, %v", login, all, err)
		}
		all = rest
	}
	reply, _, _ := strings.Cut(all, "\r\n")
	switch {
	case reply == "":
		return "closed"
	case reply[0] == '-':
		code, _, _ := strings.Cut(reply, " ")
		return "`" + code + "`"
	case reply[0] == '+':
		return "`" + reply + "`"
	}
	return "an answer"
}

// readReplyLines sends a request and returns the first lines of the reply, or fewer if the
// connection closes. It returns an error if nothing was received.
func readReplyLines(dial func() (net.Conn, error), send string, lines int) (string, error) {
	c, err := dial()
	if err != nil {
		return "", err
	}
	defer c.Close()
	if _, err := io.WriteString(c, send); err != nil {
		return "", err
	}
	_ = c.SetReadDeadline(time.Now().Add(30 * time.Second))
	r := bufio.NewReader(c)
	if _, err := r.Peek(1); err != nil {
		return "", err
	}
	all := ""
	for range lines {
		line, _ := r.ReadString('\n') // EOF is also a valid response
		all += line
	}
	return all, nil
}

func webAnswer(t *testing.T, method, url string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader("{}"))
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	return fmt.Sprint(resp.StatusCode)
}

// meshTo connects to a node's peer port as name, using the certificate dir/file.crt. It returns an
// error if no session is established.
func meshTo(t *testing.T, to *cluster.Node, dir, file, name string) (*replicate.Mesh, error) {
	t.Helper()
	id, err := certs.Load(certs.Options{Files: certs.Files{CA: filepath.Join(dir, certs.CACert), Cert: filepath.Join(dir, file+".crt"), Key: filepath.Join(dir, file+".key")}, Cluster: "test", Node: file})
	if err != nil {
		t.Fatal(err)
	}
	raw, err := net.DialTimeout("tcp", to.Addr, 10*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	_ = raw.Close()
	m, err := replicate.NewMesh(replicate.MeshOptions{
		Cluster: "test", Node: name, Incarnation: [16]byte{7}, Peers: []replicate.Peer{{Name: to.Name, Addr: to.Addr}}, WrapClient: id.WrapClient, WrapServer: id.WrapServer, Authenticate: certs.Verify,
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- m.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		<-ended
	})
	err = errors.New("nothing was said")
	cluster.Until(t, time.Minute, func() error {
		switch p := m.Peers()[0]; {
		case p.Connected:
			err = nil
		case p.LastError != "":
			err = errors.New(p.LastError)
		default:
			return err
		}
		return nil
	})
	return m, err
}

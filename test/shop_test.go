//go:build e2e

package test

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"repld/test/cluster"
)

// shop is a cluster as `replctl init` writes it, on machines that are addresses here.
type shop struct {
	t     *testing.T
	dir   string            // has a folder for each node
	hosts map[string]string // by node
	ports map[string]string // by flag of init
	nodes map[string]*exec.Cmd
}

// newShop writes the files of a cluster; nodes are named as for init, without their hosts: "w:witness".
func newShop(t *testing.T, nodes ...string) *shop {
	t.Helper()
	s := &shop{t: t, dir: filepath.Join(t.TempDir(), "shop"), hosts: map[string]string{}, ports: map[string]string{}, nodes: map[string]*exec.Cmd{}}
	args := []string{"init", "shop", "--dir", s.dir}
	for i, n := range nodes {
		name, role, _ := strings.Cut(n, ":")
		s.hosts[name] = "127.0.0." + string(rune('2'+i))
		args = append(args, strings.TrimSuffix(name+"="+s.hosts[name]+":"+role, ":"))
	}
	for _, name := range []string{"port", "client-port", "sentinel-port"} {
		_, s.ports[name], _ = strings.Cut(cluster.FreeAddr(t), ":")
		args = append(args, "--"+name, s.ports[name])
	}
	if out, err := exec.Command(cluster.Binary(t, "replctl"), args...).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return s
}

// file is one of a node's.
func (s *shop) file(node, name string) string { return filepath.Join(s.dir, node, name) }

// edit replaces text in a node's configuration, and adds lines to it.
func (s *shop) edit(node, old, new, more string) {
	s.t.Helper()
	path := s.file(node, "repld.yml")
	text, err := os.ReadFile(path)
	if err != nil {
		s.t.Fatal(err)
	}
	if !strings.Contains(string(text), old) {
		s.t.Fatalf("%s of %s has no %q:\n%s", path, node, old, text)
	}
	if err := os.WriteFile(path, []byte(strings.Replace(string(text), old, new, 1)+more), 0o600); err != nil {
		s.t.Fatal(err)
	}
}

// socket is a node's admin socket.
func (s *shop) socket(node string) string { return s.dir + "." + node + ".admin" }

// start runs a node, below other programs if any are given. Sockets and data are in folders of the test.
func (s *shop) start(node string, below ...string) {
	s.t.Helper()
	run := s.dir + "." + node
	args := append(below, cluster.Binary(s.t, "repld"), "--config", s.file(node, "repld.yml"), "--admin-socket", s.socket(node), "--admin-http", "")
	if text, err := os.ReadFile(s.file(node, "repld.yml")); err == nil && strings.Contains(string(text), "data: /var/lib/repld\n") {
		args = append(args, "--data", run+".data")
	}
	if _, err := os.Stat(s.file(node, "password")); err == nil {
		args = append(args, "--client-socket", run+".client")
	}
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stderr = &strings.Builder{}
	if err := cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	s.nodes[node] = cmd
	s.t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if s.t.Failed() {
			s.t.Logf("node %s:\n%s", node, cmd.Stderr)
		}
	})
}

// password is that of a first user.
func (s *shop) password(user string) string {
	s.t.Helper()
	return strings.TrimSpace(read(s.t, s.file("users/"+user, "password")))
}

// tls is how a first user connects, with nothing but its own folder.
func (s *shop) tls(user string) *tls.Config {
	s.t.Helper()
	dir := "users/" + user
	own, err := tls.LoadX509KeyPair(s.file(dir, user+".crt"), s.file(dir, user+".key"))
	if err != nil {
		s.t.Fatal(err)
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM([]byte(read(s.t, s.file(dir, "ca.crt"))))
	return &tls.Config{RootCAs: pool, Certificates: []tls.Certificate{own}}
}

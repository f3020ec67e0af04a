package setup

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"repld/internal/operate/certs"
	"repld/internal/operate/config"
)

func cluster(t *testing.T, nodes ...string) *Cluster {
	t.Helper()
	c := &Cluster{Name: "shop", Dir: filepath.Join(t.TempDir(), "shop"), Port: 7600, ClientPort: 6379, SentinelPort: 26379, Users: []User{{Name: "app"}}}
	for _, s := range nodes {
		n, err := ParseNode(s)
		if err != nil {
			t.Fatal(err)
		}
		c.Nodes = append(c.Nodes, n)
	}
	if c.HasPairs() {
		c.SyncPolicy = "shrink"
	}
	return c
}

// The generated configuration loads unchanged, and the certificates name the host.
func TestWrite(t *testing.T) {
	for _, nodes := range [][]string{
		{"a=192.0.2.11", "b=192.0.2.12", "w=192.0.2.13:witness"},
		{"a=db1.example.com", "b=db2.example.com", "c=db3.example.com"},
		{"a=2001:db8::1", "b=[2001:db8::2]", "w=[2001:db8::3]:witness"},
		{"alone=192.0.2.11"},
	} {
		c := cluster(t, nodes...)
		c.Address, c.Archive, c.ExtraNames = "192.0.2.50/24", "file://"+t.TempDir(), []string{"shop.example.com"}
		if err := c.WriteFiles(); err != nil {
			t.Fatal(nodes, err)
		}
		for _, n := range c.Nodes {
			dir := filepath.Join(c.Dir, n.Name)
			o, err := config.Load(config.LoadOptions{File: filepath.Join(dir, ConfigFile)})
			if err != nil {
				t.Errorf("%s: %v", n.Name, err)
				continue
			}
			if len(o.Warnings) > 0 || o.Node != n.Name || len(nodes) > 1 && len(o.Peers) != len(nodes) {
				t.Errorf("%s: %v, %+v", n.Name, o.Warnings, o)
			}
			all, err := certs.ReadCerts(filepath.Join(dir, n.Name+".crt"))
			if err != nil {
				t.Fatal(err)
			}
			for _, host := range []string{n.Host, "192.0.2.50", "shop.example.com"} {
				if err := all[0].VerifyHostname(host); err != nil {
					t.Errorf("%s: %v", n.Name, err)
				}
			}
		}
		if err := c.WriteFiles(); err == nil {
			t.Errorf("%v: written twice", nodes)
		}
	}
}

// A node gets only its own key and no user's password. A user's certificate is not valid for a
// node.
func TestSecretsAreIsolated(t *testing.T) {
	c := cluster(t, "a=192.0.2.11", "b=192.0.2.12", "w=192.0.2.13:witness")
	if err := c.WriteFiles(); err != nil {
		t.Fatal(err)
	}
	password, err := os.ReadFile(filepath.Join(c.Dir, "users/app/password"))
	if err != nil {
		t.Fatal(err)
	}
	for dir, want := range map[string]string{"a": "a.crt a.key ca.crt client-ca.crt password repld.yml users.acl", "w": "ca.crt repld.yml w.crt w.key", "users/app": "app.crt app.key ca.crt connection.env password"} {
		paths, _ := filepath.Glob(filepath.Join(c.Dir, dir, "*"))
		var names []string
		for _, path := range paths {
			names = append(names, filepath.Base(path))
			if info, err := os.Stat(path); err != nil || info.Mode() != 0o600 {
				t.Errorf("%s: %v, %v", path, info, err)
			}
			if text, _ := os.ReadFile(path); dir != "users/app" && bytes.Contains(text, bytes.TrimSpace(password)) {
				t.Errorf("%s has the password of a user", path)
			}
		}
		if got := strings.Join(names, " "); got != want {
			t.Errorf("%s has %s, want %s", dir, got, want)
		}
	}
	user, err := certs.ReadCerts(filepath.Join(c.Dir, "users/app/app.crt"))
	nodes, err2 := certs.ReadCerts(filepath.Join(c.Dir, "a/ca.crt"))
	if err != nil || err2 != nil {
		t.Fatal(err, err2)
	}
	if user[0].CheckSignatureFrom(nodes[0]) == nil || len(certs.Names(user[0])) > 0 {
		t.Errorf("a user's certificate is of %s, and names %v", user[0].Issuer, certs.Names(user[0]))
	}
}

func TestCheck(t *testing.T) {
	for want, nodes := range map[string][]string{
		"add a third data node":     {"a=192.0.2.11", "b=192.0.2.12"},
		"two nodes are named a":     {"a=192.0.2.11", "a=192.0.2.12", "b=192.0.2.13"},
		"both at 192.0.2.11":        {"a=192.0.2.11", "b=192.0.2.11", "c=192.0.2.13"},
		"another folder":            {"users=192.0.2.11"},
		"not a valid node name":     {"../a=192.0.2.11"},
		"no node holds data":        {"a=192.0.2.11:witness"},
		"no standby to fail over":   {"a=192.0.2.11", "v=192.0.2.12:witness", "w=192.0.2.13:witness"},
		"a failure of that machine": {"a=192.0.2.11", "b=192.0.2.12", "w=192.0.2.12:witness"},
	} {
		if err := cluster(t, nodes...).Check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v, want %q", nodes, err, want)
		}
	}
	c := cluster(t, "a=192.0.2.11")
	if c.Address = "192.0.2.50"; c.Check() == nil {
		t.Error("an address without its network is taken")
	}
	for _, names := range []string{"app,app:read", "default", "ca", "app:write", "a b", ""} {
		c := cluster(t, "a=192.0.2.11")
		c.Users = nil
		for name := range strings.SplitSeq(names, ",") {
			c.Users = append(c.Users, ParseUser(name))
		}
		if c.Check() == nil {
			t.Errorf("the users %q are taken", names)
		}
	}
	for _, s := range []string{"a", "a=", "=h", "a=h:7600", "a=h h", "a=x/y"} {
		if n, err := ParseNode(s); err == nil {
			t.Errorf("%q is taken for %+v", s, n)
		}
	}
}

func TestNewClusterRemovesCopiedUsers(t *testing.T) {
	if s := newSaved(t, 0); !s.load("a").Client.RemoveCopied {
		t.Error(s.read("a/repld.yml"))
	}
}

func TestImpossiblePortsAreRefused(t *testing.T) {
	for _, port := range []int{0, -1, 65536} {
		c := cluster(t, "a=192.0.2.11")
		c.Port, c.ClientPort, c.SentinelPort = port, port, port
		err := c.WriteFiles()
		if err == nil || strings.Count(err.Error(), "want a port from 1 to 65535") != 3 {
			t.Errorf("port %d: %v", port, err)
		}
	}
}

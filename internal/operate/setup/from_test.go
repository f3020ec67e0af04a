package setup

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"repld/internal/operate/certs"
	"repld/internal/operate/config"
)

var threeMachines = []string{"a=192.0.2.11", "b=192.0.2.12", "w=192.0.2.13:witness"}

// replacement writes old, and returns a cluster on these nodes that replaces it.
func replacement(t *testing.T, old *Cluster, instance string, nodes ...string) *Cluster {
	t.Helper()
	must(t, old.WriteFiles())
	from, err := ReadOldCluster(old.Dir)
	must(t, err)
	c, d := cluster(t, nodes...), from.Defaults(instance)
	c.Name, c.From, c.Instance = "shop2", from, instance
	c.Shards, c.Port, c.ClientPort, c.SentinelPort = d.Shards, d.Port, d.ClientPort, d.SentinelPort
	return c
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func readText(t *testing.T, c *Cluster, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(c.Dir, path))
	must(t, err)
	return string(text)
}

// verifyCert checks the certificate in a PEM text against the authority in another.
func verifyCert(t *testing.T, c *Cluster, name, authority string, usage x509.ExtKeyUsage) *x509.Certificate {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(filepath.Join(c.Dir, name+".crt"), filepath.Join(c.Dir, name+".key"))
	must(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(authority))
	_, err = pair.Leaf.Verify(x509.VerifyOptions{Roots: roots, KeyUsages: []x509.ExtKeyUsage{usage}})
	must(t, err)
	return pair.Leaf
}

// The clients of the old cluster and the new nodes are at home in both clusters, but no node of the
// new one can pass for one of the old. That includes a node that is added later.
func TestFromSharesCredentials(t *testing.T) {
	old := cluster(t, threeMachines...)
	c := replacement(t, old, "shop2", threeMachines...)
	c.Shards = 4
	must(t, c.WriteFiles())
	added, err := AddNode(c.Name, c.Dir, Node{Name: "d", Host: "192.0.2.14"})
	if must(t, err); len(added.Differing) > 0 {
		t.Error("the settings of the instance are not read back")
	}

	for _, node := range []string{"a", "d"} {
		leaf := verifyCert(t, c, node+"/"+node, readText(t, old, "users/app/ca.crt"), x509.ExtKeyUsageServerAuth)
		if names := certs.Names(leaf); names[0] != "shop2/"+node {
			t.Errorf("node %s has the names %v", node, names)
		}
		verifyCert(t, old, "a/a", readText(t, c, node+"/reshard/ca.crt"), x509.ExtKeyUsageServerAuth)
		verifyCert(t, c, node+"/reshard/client", readText(t, old, "a/client-ca.crt"), x509.ExtKeyUsageClientAuth)
		verifyCert(t, old, "users/app/app", readText(t, c, node+"/client-ca.crt"), x509.ExtKeyUsageClientAuth)
		for own, inherited := range map[string]string{"users.acl": "users.acl", "password": "password", "reshard/password": "password"} {
			if readText(t, c, node+"/"+own) != readText(t, old, "a/"+inherited) {
				t.Errorf("%s of node %s is not the old %s", own, node, inherited)
			}
		}
		o, err := config.Load(config.LoadOptions{File: filepath.Join(c.Dir, node, ConfigFile)})
		if must(t, err); o.Data != "/var/lib/repld-shop2" || o.Admin.Socket != "/run/repld-shop2/admin.sock" || o.Admin.HTTP != "127.0.0.1:7780" {
			t.Errorf("node %s has %s and %+v", node, o.Data, o.Admin)
		}
	}
	if _, err := os.Stat(filepath.Join(c.Dir, "w", ReshardDir)); err == nil {
		t.Error("the witness has the operator's password")
	}
	env := readText(t, c, "users/app/"+ConnectionFile)
	if !strings.Contains(env, "REDIS_NODES=192.0.2.11:6479,") || !strings.Contains(env, readText(t, old, "users/app/password")) {
		t.Errorf("connection settings:\n%s", env)
	}
	if c.WriteFiles() == nil {
		t.Error("written twice")
	}
}

func TestFromSingleNode(t *testing.T) {
	old := cluster(t, "alone=db.example.com")
	old.Shards, old.NoClientCerts = 1, true
	c := replacement(t, old, "", threeMachines...)
	must(t, c.WriteFiles())
	credentials, err := readFiles(filepath.Join(c.Dir, "a", ReshardDir))
	if must(t, err); len(credentials) != 2 || strings.Contains(readText(t, c, "a/"+ConfigFile), "tls_ca") || c.Shards != 1 {
		t.Errorf("%d credentials, %d shards, or client certificates", len(credentials), c.Shards)
	}
	if addrs := c.From.ClientAddrs(); !slices.Equal(addrs, []string{"db.example.com:6379"}) {
		t.Errorf("the old cluster is at %v", addrs)
	}
	o, err := config.Load(config.LoadOptions{File: filepath.Join(old.Dir, "alone", ConfigFile)})
	if must(t, err); o.ClientAddr() != "db.example.com:6379" {
		t.Errorf("the old node announces %q", o.ClientAddr())
	}
}

func TestFromRefusals(t *testing.T) {
	for want, change := range map[string]func(*Cluster){
		"another name":       func(c *Cluster) { c.Name = "shop" },
		"valid cluster name": func(c *Cluster) { c.Name = "Shop 2" },
		"--instance NAME":    func(c *Cluster) { c.Instance = "" },
		"want a-z":           func(c *Cluster) { c.Instance = "../x" },
		"repld-address":      func(c *Cluster) { c.Address = "192.0.2.50/24" },
		"uses port 7600":     func(c *Cluster) { c.Port = 7600 },
		"uses port 6379":     func(c *Cluster) { c.ClientPort, c.Shards = 6377, 3 },
	} {
		c := replacement(t, cluster(t, threeMachines...), "two", threeMachines...)
		change(c)
		if err := c.WriteFiles(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
		if _, err := os.Stat(c.Dir); err == nil {
			t.Errorf("%s: files were written", want)
		}
	}
}

func TestFromWithOtherWaysIn(t *testing.T) {
	old := cluster(t, threeMachines...)
	old.Address, old.ForwardPort, old.ExtraNames = "192.0.2.50/24", 6400, []string{"db.example.com"}
	c := replacement(t, old, "", "d=192.0.2.21", "e=192.0.2.22", "f=192.0.2.23")
	c.Address, c.ForwardPort, c.ExtraNames = "", 0, nil
	if got := strings.Join(c.OmittedFlags(), ", "); got != "--address, --forward-port, --also db.example.com" {
		t.Error(got)
	}
	c.Address = "192.0.2.50/25"
	if err := c.WriteFiles(); err == nil || !strings.Contains(err.Error(), "both actives") {
		t.Error(err)
	}
}

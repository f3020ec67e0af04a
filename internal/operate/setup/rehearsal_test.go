package setup

import (
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func rehearsal(t *testing.T) (production, spare *Cluster) {
	production = cluster(t, threeMachines...)
	production.Archive, production.Address = "file:///backup", "192.0.2.50/24"
	production.ArchiveKey, production.NewArchiveKey = ArchiveKeyFile, []byte("key")
	spare = replacement(t, production, "", "a=192.0.2.21")
	spare.Name, spare.Rehearsal = production.Name, true
	return production, spare
}

func TestRehearsalKnowsOnlyTheCredentials(t *testing.T) {
	production, spare := rehearsal(t)
	must(t, spare.WriteFiles())
	for _, name := range []string{"a/users.acl", "a/archive.key", "users/app/app.crt"} {
		if readText(t, spare, name) != readText(t, production, name) {
			t.Errorf("%s differs", name)
		}
	}
	all, err := readFiles(filepath.Join(spare.Dir, "a"))
	must(t, err)
	for name, content := range all {
		for _, text := range []string{"file:///backup", "192.0.2.1", "192.0.2.50"} {
			if strings.Contains(string(content), text) {
				t.Errorf("%s names %s", name, text)
			}
		}
	}
}

func TestRehearsalSharesNothing(t *testing.T) {
	for remedy, change := range map[string]func(*Cluster){
		"spare machines": func(c *Cluster) { c.Nodes[0].Host = "192.0.2.13" },
		"another one":    func(c *Cluster) { c.Address = "192.0.2.50/16" },
		"omit --archive": func(c *Cluster) { c.Archive = "file:///backup/" },
		"the name of":    func(c *Cluster) { c.Name = "other" },
	} {
		_, spare := rehearsal(t)
		change(spare)
		if err := spare.WriteFiles(); !strings.Contains(fmt.Sprint(err), remedy) {
			t.Errorf("want %q: %v", remedy, err)
		}
	}
}

func TestCertificatesStayValidWithOnlyAuthorities(t *testing.T) {
	old, c := cluster(t, threeMachines...), cluster(t, threeMachines...)
	must(t, old.WriteFiles())
	for _, n := range old.Nodes {
		must(t, os.RemoveAll(filepath.Join(old.Dir, n.Name)))
		if got := HasOnlyAuthorities(old.Dir); got != n.Witness {
			t.Errorf("without the folder of %s: %t", n.Name, got)
		}
	}
	c.Authorities = old.Dir
	must(t, c.WriteFiles())
	verifyCert(t, c, "a/a", readText(t, old, "users/app/ca.crt"), x509.ExtKeyUsageServerAuth)
	verifyCert(t, old, "users/app/app", readText(t, c, "a/client-ca.crt"), x509.ExtKeyUsageClientAuth)
}

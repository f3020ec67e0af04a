package setup

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"repld/internal/operate/certs"
	"repld/internal/operate/config"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// loadJoined loads the configuration of an added node before and after its invitation by active.
func loadJoined(t *testing.T, c *Cluster, active *config.Config, n Node) *config.Config {
	t.Helper()
	path := filepath.Join(c.Dir, n.Name, ConfigFile)
	text, err := os.ReadFile(path)
	noError(t, err)
	noError(t, os.WriteFile(path, []byte(strings.Replace(string(text), "/var/lib/repld", t.TempDir(), 1)), 0o600))
	waiting, err := config.Load(config.LoadOptions{File: path})
	noError(t, err)
	peer := config.Peer{Name: n.Name, Addr: net.JoinHostPort(n.Host, "7600")}
	if n.Witness {
		peer.Role = config.RoleWitness
	}
	invitation, err := active.Invitation(n.Name, append([]config.Peer{peer}, active.Peers...))
	noError(t, err)
	noError(t, os.WriteFile(waiting.InvitationPath(), invitation, 0o600))
	joined, err := config.Load(config.LoadOptions{File: path})
	noError(t, err)
	return joined
}

// An added node gets the same client settings as the initial nodes. A witness gets no secrets.
func TestAdd(t *testing.T) {
	for _, address := range []string{"", "192.0.2.50/24"} {
		c := cluster(t, "a=192.0.2.11", "b=192.0.2.12", "w=192.0.2.13:witness")
		c.Address, c.Archive, c.ExtraNames, c.ClientPort = address, "file://"+t.TempDir(), []string{"shop.example.com"}, 6400
		noError(t, c.WriteFiles())
		a, err := config.Load(config.LoadOptions{File: filepath.Join(c.Dir, "a", ConfigFile)})
		noError(t, err)
		for _, n := range []Node{{Name: "c", Host: "192.0.2.14"}, {Name: "d", Host: "db4.example.com"}, {Name: "x", Host: "192.0.2.15", Witness: true}} {
			if added, err := AddNode("shop", c.Dir, n); err != nil {
				t.Fatalf("%s: %+v, %v", n.Name, added, err)
			}
			got := loadJoined(t, c, a, n)
			if n.Witness {
				if _, err := os.Stat(filepath.Join(c.Dir, n.Name, PasswordFile)); err == nil {
					t.Error("the witness got the password")
				}
				continue
			}
			if got.ClientAddr() != n.Host+":6400" || got.Client.Password != a.Client.Password || got.Client.ACL != a.Client.ACL ||
				got.Archive.URL != c.Archive || got.Client.AddressFrom != a.Client.AddressFrom {
				t.Errorf("%s is reached at %q with %+v and %+v", n.Name, got.ClientAddr(), got.Client, got.Archive)
			}
			chain, err := certs.ReadCerts(got.Client.TLSCert)
			noError(t, err)
			for host, want := range map[string]bool{n.Host: true, "shop.example.com": true, "192.0.2.50": address != "", "192.0.2.11": false} {
				if err := chain[0].VerifyHostname(host); (err == nil) != want {
					t.Errorf("certificate of %s for %s: %v, want valid=%t", n.Name, host, err, want)
				}
			}
		}
	}
}

// Add can be repeated after an interruption or a success, and refuses a name that is taken.
func TestAddRepeated(t *testing.T) {
	c := cluster(t, "a=192.0.2.11", "b=192.0.2.12", "w=192.0.2.13:witness")
	noError(t, c.WriteFiles())
	_, err := certs.Issue(c.certRequest(CADir, "c")) // simulate an interrupted run
	noError(t, err)
	for range 2 {
		_, err := AddNode("shop", c.Dir, Node{Name: "c", Host: "192.0.2.14"})
		noError(t, err)
	}
	for _, name := range []string{"a", "c", UsersDir} {
		if _, err := AddNode("shop", c.Dir, Node{Name: name, Host: "192.0.2.99"}); err == nil {
			t.Errorf("the name %s was accepted", name)
		}
	}
}

// Without client certificates there is no client CA, also for a node that is added later.
func TestNoClientCerts(t *testing.T) {
	c := cluster(t, "a=192.0.2.11", "b=192.0.2.12", "w=192.0.2.13:witness")
	c.NoClientCerts = true
	if err := c.WriteFiles(); err != nil {
		t.Fatal(err)
	}
	if added, err := AddNode("shop", c.Dir, Node{Name: "c", Host: "192.0.2.14"}); err != nil || len(added.Differing) > 0 {
		t.Fatalf("%+v, %v", added, err)
	}
	for _, node := range []string{"a", "c"} {
		o, err := config.Load(config.LoadOptions{File: filepath.Join(c.Dir, node, ConfigFile)})
		if err != nil {
			t.Fatal(err)
		}
		if client := o.Client; client.TLSCA != "" || client.TLSCert == "" || client.PasswordFile == "" {
			t.Errorf("%s: %+v", node, client)
		}
	}
	for _, unwanted := range []string{ClientCADir, "a/" + ClientCAFile, "users/app/app.key"} {
		if _, err := os.Stat(filepath.Join(c.Dir, unwanted)); err == nil {
			t.Errorf("%s exists", unwanted)
		}
	}
	if text, err := os.ReadFile(filepath.Join(c.Dir, UsersDir, "app", ConnectionFile)); err != nil || strings.Contains(string(text), "app.crt") {
		t.Errorf("%s, %v", text, err)
	}
}

func TestUnknownUserRole(t *testing.T) {
	if err := checkUsers([]User{ParseUser("app:admin")}); err == nil {
		t.Error("an unknown role is accepted")
	}
}

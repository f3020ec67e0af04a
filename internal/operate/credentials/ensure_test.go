package credentials

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"repld/internal/base/userfolder"
	"repld/internal/operate/certs"
	"repld/internal/operate/kube"
	"repld/internal/operate/setup"
)

// namespace is an [API] in memory.
type namespace struct {
	secrets   map[string]*kube.Secret
	claims    map[string]string
	unchecked bool
	written   []string                // SECRET/KEY
	before    func(name string) error // if set, it runs before each creation
}

func (n *namespace) ReadSecret(_ context.Context, name string) (*kube.Secret, error) {
	return n.secrets[name], nil
}

func (n *namespace) CreateSecret(ctx context.Context, s kube.Secret) error {
	if n.before != nil {
		if err := n.before(s.Name); err != nil {
			return err
		}
	}
	if n.secrets[s.Name] != nil {
		return errors.New("conflict")
	}
	n.secrets[s.Name] = &kube.Secret{Name: s.Name, Labels: s.Labels, Data: keys{}}
	return n.UpdateSecret(ctx, s)
}

func (n *namespace) UpdateSecret(_ context.Context, s kube.Secret) error {
	for key, value := range s.Data {
		n.secrets[s.Name].Data[key] = value
		n.written = append(n.written, s.Name+"/"+key)
	}
	return nil
}

func (n *namespace) ReadClaim(_ context.Context, name, _ string) (string, error) {
	return n.claims[name], nil
}

func (n *namespace) AnnotateClaim(_ context.Context, name, _, value string) error {
	n.claims[name] = value
	return nil
}

func (n *namespace) StartsWithout(context.Context, string, string, []string) (bool, error) {
	return n.unchecked, nil
}

func newRelease() (*Release, *namespace) {
	n := &namespace{secrets: map[string]*kube.Secret{}, claims: map[string]string{}}
	return &Release{
		API: n, Namespace: "ns", Name: "db", Cluster: "shop", Logger: slog.New(slog.DiscardHandler),
		Nodes:   []setup.Node{{Name: "db-0", Host: "db-0.db"}},
		Service: "db-forward", Services: []string{"db-forward"}, Port: 6380,
	}, n
}

func installed(t *testing.T) (*Release, *namespace) {
	r, n := newRelease()
	must(t, r.Ensure(t.Context()))
	return r, n
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// checkWrites runs Ensure, which must write exactly the given keys.
func checkWrites(t *testing.T, r *Release, n *namespace, want string) {
	t.Helper()
	n.written = nil
	must(t, r.Ensure(t.Context()))
	slices.Sort(n.written)
	if got := strings.Join(n.written, " "); got != want {
		t.Errorf("wrote %q, want %q", got, want)
	}
}

// mount returns a directory with the keys of a Secret.
func mount(t *testing.T, s *kube.Secret) string {
	dir := t.TempDir()
	for key, value := range s.Data {
		must(t, os.WriteFile(filepath.Join(dir, key), value, 0o600))
	}
	return dir
}

func TestLaterRunsChangeOnlyCertificatesAndAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, n := installed(t)
		checkWrites(t, r, n, "")
		r.Renewal = "a"
		checkWrites(t, r, n, "db/db-0.crt db/renewed-a")
		checkWrites(t, r, n, "")
		r.Namespace = "other"
		checkWrites(t, r, n, "db-client/host db-client/url db/db-0.crt")
		time.Sleep(certs.NodeLifetime - 31*24*time.Hour)
		checkWrites(t, r, n, "")
		time.Sleep(2 * 24 * time.Hour)
		checkWrites(t, r, n, "db/db-0.crt")
		r.Nodes = append(r.Nodes, setup.Node{Name: "db-1", Host: "db-1.db"})
		checkWrites(t, r, n, "db-client/connection.env db/db-1.crt db/db-1.key")
		n.secrets["db"].Data["users.acl"] = []byte("user app on >edited")
		n.secrets["db-client"].Data["password"] = []byte("edited")
		checkWrites(t, r, n, "db-client/agent-url db-client/connection.env db-client/url")
		n.secrets["db-client"].Data["password"] = []byte("edited\n")
		checkWrites(t, r, n, "db-client/password")
		delete(n.secrets, "db-authority")
		n.unchecked = true
		checkWrites(t, r, n, "")
	})
}

func TestEditedPasswordIsPublishedOnceTheNodesHaveIt(t *testing.T) {
	const published = "db-client/agent-url db-client/connection.env db-client/url"
	for _, remedy := range []struct{ users, writes string }{
		{"user app on >former >edited", published},
		{setup.ACLLine("app", "edited", "~*"), published},
		{"# user app on >former", published},
		{"", ""}, // the former password is put back
	} {
		r, n := installed(t)
		nodes, app := n.secrets["db"].Data, n.secrets["db-client"].Data
		former := app["password"]
		app["password"], n.written = []byte("edited"), nil
		nodes["users.acl"] = append(nodes["users.acl"], "user other on >edited"...)
		if err := r.Ensure(t.Context()); !errors.Is(err, ErrRefused) || n.written != nil {
			t.Fatalf("got %v and the writes %v", err, n.written)
		}
		if remedy.users == "" {
			app["password"] = former
		} else {
			nodes["users.acl"] = []byte(remedy.users)
		}
		checkWrites(t, r, n, remedy.writes)

		nodes["users.acl"] = []byte("user app on >revoked-all-others")
		checkWrites(t, r, n, "")
	}
}

func TestClientSecretIsAFolder(t *testing.T) {
	r, n := installed(t)
	for _, r.Insecure = range []bool{false, true} {
		must(t, r.Ensure(t.Context()))
		f, err := userfolder.Read(mount(t, n.secrets["db-client"]))
		must(t, err)
		line := setup.ACLLine(f.User, f.Password, setup.RoleWrite.ACLRules())
		if users := string(n.secrets["db"].Data["users.acl"]); users != line || (f.TLS == nil) != r.Insecure {
			t.Errorf("insecure=%v: the folder is %+v, and the users are %s", r.Insecure, f, users)
		}
	}
}

func TestSettingsFitAnotherPod(t *testing.T) {
	r, n := newRelease()
	r.Sentinel, r.Nodes = "main", append(r.Nodes, setup.Node{Name: "db-1", Host: "db-1.db"})
	must(t, r.Ensure(t.Context()))
	data := n.secrets["db-client"].Data
	env, agent := string(data[setup.ConnectionFile]), string(data["agent-url"])
	if strings.Contains(env, "REDIS_SOCKET") || !strings.Contains(env, "REDIS_MASTER_NAME=main\n") ||
		!strings.HasSuffix(agent, "@127.0.0.1:6379") {
		t.Errorf("got %s and:\n%s", agent, env)
	}
}

func TestEditOfTheDerivedUsersIsNotUndone(t *testing.T) {
	r, n := newRelease()
	r.Insecure = true
	must(t, r.Ensure(t.Context()))
	data := n.secrets["db"].Data
	data[insecureUsersKey] = []byte("user default on >new")
	if err := r.Ensure(t.Context()); !errors.Is(err, ErrRefused) {
		t.Fatalf("got %v", err)
	}
	data["users.acl"] = []byte("user app on >new")
	delete(data, insecureUsersKey)
	checkWrites(t, r, n, "db/users-insecure.acl db/users-insecure.sha256")
	data["users.acl"] = []byte("user app on >newer")
	checkWrites(t, r, n, "db/users-insecure.acl db/users-insecure.sha256")
}

func TestPasswordAloneFollowsTheLineOfApp(t *testing.T) {
	got, err := insecureUsers("# a comment\nuser app on >a >b ~cart:* +get", "secret\n")
	must(t, err)
	want := "\nuser default on >a >b ~cart:* +get\n" + setup.ACLLine("operator", "secret", "~* %R~repld:log* &* +@all")
	if !strings.HasSuffix(got, want) {
		t.Errorf("got %q", got)
	}
	for _, users := range []string{"", "user app on\nuser default on", "user operator on\nuser app on"} {
		if _, err := insecureUsers(users, "secret"); err == nil {
			t.Errorf("%q is accepted", users)
		}
	}
}

// Another run, which may itself be interrupted, overtakes this one before each of its writes.
func TestConcurrentRunsAgree(t *testing.T) {
	names := []string{"db-authority", "db-client", "db"}
	for _, overtaken := range names {
		for _, interrupted := range append(names, "") {
			r, n := newRelease()
			n.before = func(name string) error {
				if name != overtaken {
					return nil
				}
				n.before = func(name string) error {
					if name == interrupted {
						return errors.New("interrupted")
					}
					return nil
				}
				_ = r.Ensure(t.Context()) // it may be interrupted
				n.before = nil
				return nil
			}
			if err := r.Ensure(t.Context()); errors.Is(err, ErrRefused) {
				t.Fatal(err)
			}
			must(t, r.Ensure(t.Context()))
			slices.Sort(n.written)
			line := setup.ACLLine("app", string(n.secrets["db-client"].Data["password"]), "")
			if len(slices.Compact(slices.Clone(n.written))) != len(n.written) ||
				!bytes.HasPrefix(n.secrets["db"].Data["users.acl"], []byte(strings.TrimSpace(line))) {
				t.Errorf("at %s and %s: wrote %v", overtaken, interrupted, n.written)
			}
		}
	}
}

func TestRefusalsWriteNothing(t *testing.T) {
	_, other := installed(t)
	for want, damage := range map[string]func(*Release, *namespace){
		"did not make the Secret db,": func(_ *Release, n *namespace) { n.secrets["db"].Labels = nil },
		"missing (db-client)":         func(_ *Release, n *namespace) { delete(n.secrets, "db-client") },
		"db-authority is missing":     func(_ *Release, n *namespace) { delete(n.secrets, "db-authority") },
		"db has no password":          func(_ *Release, n *namespace) { delete(n.secrets["db"].Data, "password") },
		"from another authority":      func(_ *Release, n *namespace) { n.secrets["db"] = other.secrets["db"] },
		"set cluster=shop":            func(r *Release, _ *namespace) { r.Cluster = "other" },
		"under other credentials":     func(_ *Release, n *namespace) { n.claims["data-db-0"] = "1234" },
		"served under them: data-db-0": func(_ *Release, n *namespace) {
			n.claims["data-db-0"] = "1234"
			clear(n.secrets)
		},
		"installed without credentials.generate": func(_ *Release, n *namespace) {
			n.unchecked = true
			clear(n.secrets)
		},
		"issue the certificate of db-0": func(r *Release, n *namespace) {
			r.Renewal, n.secrets["db"].Data["db-0.key"] = "", []byte("x")
		},
		"a renewal does not help": func(*Release, *namespace) { time.Sleep(certs.CALifetime - time.Hour) },
	} {
		synctest.Test(t, func(t *testing.T) {
			r, n := installed(t)
			n.written, r.Renewal, r.Port = nil, "a", 6381
			damage(r, n)
			err := r.Ensure(t.Context())
			if !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), want) || n.written != nil {
				t.Errorf("got %v and the writes %v, want %s", err, n.written, want)
			}
		})
	}
}

func TestClaimKeepsItsAuthorityUntilItIsAdopted(t *testing.T) {
	r, n := installed(t)
	_, other := installed(t)
	volume := t.TempDir()
	bind := func(of *namespace) error {
		return r.BindClaim(t.Context(), "db-0", filepath.Join(mount(t, of.secrets["db"]), "ca.crt"), volume)
	}
	must(t, os.Mkdir(filepath.Join(volume, "lost+found"), 0o700))
	must(t, bind(n))
	must(t, os.WriteFile(filepath.Join(volume, "identity"), nil, 0o600))
	must(t, errors.Join(bind(n), r.Ensure(t.Context())))
	bound := maps.Clone(n.claims)
	if err := bind(other); !errors.Is(err, ErrRefused) || !maps.Equal(n.claims, bound) {
		t.Fatalf("with another authority: %v", err)
	}
	n.claims["data-db-0"] = adopt
	must(t, bind(other))
	if err := bind(n); !errors.Is(err, ErrRefused) {
		t.Errorf("with the former authority: %v", err)
	}
	clear(n.claims)
	if err := bind(other); !errors.Is(err, ErrRefused) || strings.Contains(err.Error(), "saved") {
		t.Errorf("with data and no annotation: %v", err)
	}
}

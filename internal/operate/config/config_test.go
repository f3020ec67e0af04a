package config_test

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/spf13/pflag"

	"repld/internal/operate/config"
	"repld/internal/operate/settings"
	"repld/test/support/seed"
)

func write(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "repld.yml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// The annotated example documents the settings. It must load, and the defaults that it shows must
// be the real ones.
func TestExample(t *testing.T) {
	c, err := config.Load(config.LoadOptions{File: "../../../repld.yml"})
	if err != nil {
		t.Fatal(err)
	}
	if len(c.Warnings) > 0 {
		t.Errorf("warnings %q", c.Warnings)
	}
	minimal, err := config.Load(config.LoadOptions{File: write(t, `{cluster: shop, node: a, data: /var/lib/repld,
		tls: {ca: /etc/repld/tls/ca.crt, cert: /etc/repld/tls/a.crt, key: /etc/repld/tls/a.key},
		peers: [{name: a, addr: "192.0.2.11:7600"}, {name: b, addr: "192.0.2.12:7600"}, {name: c, addr: "192.0.2.13:7600", mode: lagged}]}`)})
	if err != nil {
		t.Fatal(err)
	}
	if got, want := values(t, c), values(t, minimal); got != want {
		t.Errorf("the example does not show the defaults\nexample:\n%s\ndefaults:\n%s", got, want)
	}
	text, err := os.ReadFile("../../../repld.yml")
	if err != nil {
		t.Fatal(err)
	}
	sections, section := map[string]string{}, ""
	for line := range strings.SplitSeq(string(text), "\n") {
		if m := topKey.FindStringSubmatch(line); m != nil {
			section = m[1]
		}
		sections[section] += line + "\n"
	}
	set := pflag.NewFlagSet("", pflag.ContinueOnError)
	config.AddFlags(set)
	set.VisitAll(func(f *pflag.Flag) {
		key := strings.ReplaceAll(f.Name, "-", "_")
		section, name, _ := strings.Cut(key, "_")
		if sections[key] == "" && !strings.Contains(sections[section], " "+strings.TrimPrefix(name, "etcd_")+":") {
			t.Errorf("the example does not mention the setting of --%s", f.Name)
		}
	})
}

// topKey matches a top-level key of the example, even if it is commented out.
var topKey = regexp.MustCompile(`^(?:# )?([a-z_]+):`)

// values is Print without the comments.
func values(t *testing.T, c *config.Config) string {
	t.Helper()
	text, err := c.EffectiveYAML()
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for line := range strings.SplitSeq(string(text), "\n") {
		line, _, _ = strings.Cut(line, "#")
		if strings.TrimSpace(line) != "" {
			out = append(out, strings.TrimRight(line, " "))
		}
	}
	return strings.Join(out, "\n")
}

func TestPrecedence(t *testing.T) {
	path := write(t, "cluster: shop\nnode: a\ndata: d\nlog:\n  level: warn\nwal:\n  codec: zstd\nlimits:\n  queue_bytes: 1MiB\n")
	t.Setenv("REPLD_WAL_CODEC", "none")
	t.Setenv("REPLD_LIMITS_QUEUE_BYTES", "2MiB")
	set := pflag.NewFlagSet("", pflag.ContinueOnError)
	config.AddFlags(set)
	if err := set.Parse([]string{"--limits-queue-bytes=3MiB", "--client-standby-reads"}); err != nil {
		t.Fatal(err)
	}
	c, err := config.Load(config.LoadOptions{File: path, Flags: set})
	if err != nil {
		t.Fatal(err)
	}
	if c.Log.Level != "warn" || c.WAL.Codec != "none" || c.Limits.QueueBytes != 3<<20 || c.Log.Format != "text" || !c.Client.StandbyReads {
		t.Fatalf("file %s, environment %s, flag %s, default %s", c.Log.Level, c.WAL.Codec, c.Limits.QueueBytes, c.Log.Format)
	}
	if c.Data != filepath.Join(filepath.Dir(path), "d") || c.Admin.Socket != c.Data+"/admin.sock" {
		t.Fatalf("paths: %s, %s", c.Data, c.Admin.Socket)
	}
	text, err := c.EffectiveYAML()
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"level: warn # " + path + ":5", "codec: none # REPLD_WAL_CODEC", "queue_bytes: 3MiB # --limits-queue-bytes", "format: text # default"} {
		if !strings.Contains(string(text), want) {
			t.Errorf("print has no %q:\n%s", want, text)
		}
	}
	// The printed output is itself an equivalent configuration.
	again, err := config.Load(config.LoadOptions{File: write(t, string(text)), Flags: set})
	if err != nil {
		t.Fatal(err)
	}
	if values(t, again) != values(t, c) {
		t.Errorf("printed settings load as\n%s\nwant\n%s", values(t, again), values(t, c))
	}
}

// A variable that is named like a section, such as a token for another program, is only a warning.
func TestVariableNamedLikeSection(t *testing.T) {
	t.Setenv("REPLD_TOKEN", "x")
	t.Setenv("REPLD_LOG", "debug")
	t.Setenv("REPLD_LOG_FORMAT", "json")
	c, err := config.Load(config.LoadOptions{File: write(t, "cluster: shop\nnode: a\ndata: d\n")})
	if err != nil {
		t.Fatal(err)
	}
	if c.Token.Store != config.StoreFile || c.Log != (config.Log{Level: "info", Format: "json"}) || len(c.Warnings) != 2 {
		t.Errorf("token %+v, log %+v, warnings %q", c.Token, c.Log, c.Warnings)
	}
}

// A setting whose description gives 0 a meaning accepts it.
func TestDocumentedZeroIsAccepted(t *testing.T) {
	for _, f := range settings.Fields(&config.Config{}) {
		if strings.Contains(f.Doc, " 0: ") || strings.Contains(f.Doc, " 0s: ") {
			if err := f.SetText("0"); err != nil {
				t.Errorf("%s: %v", f.Key, err)
			}
		}
	}
}

func TestEnvironmentOnly(t *testing.T) {
	t.Setenv("REPLD_CLUSTER", "shop")
	t.Setenv("REPLD_NODE", "b")
	t.Setenv("REPLD_DATA", "/d")
	t.Setenv("REPLD_PEERS", "a=127.0.0.1:7601, b=127.0.0.1:7602")
	t.Setenv("REPLD_INSECURE", "true")
	t.Setenv("REPLD_SYNK_K", "1")
	c, err := config.Load(config.LoadOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if c.Listen != "127.0.0.1:7602" || len(c.OtherPeers()) != 1 || c.OtherPeers()[0].Name != "a" || c.Sync.K != 1 {
		t.Fatalf("listen %s, others %v, k %d", c.Listen, c.OtherPeers(), c.Sync.K)
	}
	if len(c.Warnings) != 1 || !strings.Contains(c.Warnings[0], "REPLD_SYNK_K") {
		t.Fatalf("warnings %q", c.Warnings)
	}
	t.Setenv("REPLD_STOP_TIMEOUT", "soon")
	var fault *config.Error
	if _, err := config.Load(config.LoadOptions{}); !errors.As(err, &fault) || fault.Problems[0].Place != "REPLD_STOP_TIMEOUT" {
		t.Fatalf("error %v", err)
	}
}

// Each transcript holds a file and all its problems. "load" shows the errors at startup; "check"
// also shows those that only a strict check rejects.
// Security: SEC1.
// Faults: H4 (unknown keys and bad values)
func TestRefused(t *testing.T) {
	datadriven.RunTest(t, "testdata/refused.txt", func(t *testing.T, d *datadriven.TestData) string {
		path := write(t, d.Input)
		c, err := config.Load(config.LoadOptions{File: path})
		if d.Cmd == "check" {
			if err != nil {
				t.Fatalf("%s: a start refuses it: %v", d.Pos, err)
			}
			warnings := len(c.Warnings)
			var fault *config.Error
			if _, err = config.Load(config.LoadOptions{File: path, Strict: true}); errors.As(err, &fault) && len(fault.Problems) != warnings {
				t.Errorf("%s: a start warns of %d of %d problems", d.Pos, warnings, len(fault.Problems))
			}
		}
		if err == nil && d.Cmd == "check" && len(c.Warnings) > 0 {
			return "accepted, with a warning: " + strings.Join(c.Warnings, "\n  ") + "\n"
		}
		if err == nil {
			return "accepted\n"
		}
		return strings.ReplaceAll(err.Error(), filepath.Dir(path)+"/", "") + "\n"
	})
}

// Security: SEC10, SEC16.
func TestPasswordFile(t *testing.T) {
	dir := t.TempDir()
	load := func() (*config.Config, error) {
		return config.Load(config.LoadOptions{File: write(t, "cluster: x\nnode: a\ndata: /d\nclient: {tcp: \"0.0.0.0:6379\", insecure: true, password_file: "+dir+"/p}")})
	}
	if _, err := load(); err == nil || !strings.Contains(err.Error(), "no such file") {
		t.Fatalf("missing file: %v", err)
	}
	if err := os.WriteFile(dir+"/p", []byte("secret\n"), 0o640); err != nil {
		t.Fatal(err)
	}
	if _, err := load(); err == nil || !strings.Contains(err.Error(), "0600") {
		t.Fatalf("readable by the group: %v", err)
	}
	if err := os.Chmod(dir+"/p", 0o400); err != nil {
		t.Fatal(err)
	}
	c, err := load()
	if err != nil || c.Client.Password != "secret" {
		t.Fatalf("password %q, %v", c.Client.Password, err)
	}
	if text, _ := c.EffectiveYAML(); strings.Contains(string(text), "secret") {
		t.Fatal("the password is shown")
	}
}

// A caller that only needs a socket path does not need access to the password files.
func TestWithoutSecrets(t *testing.T) {
	c, err := config.Load(config.LoadOptions{WithoutSecrets: true, File: write(t, `{cluster: x, node: a, data: /d, client: {tcp: "127.0.0.1:6379", password_file: none, acl_file: none},
		sentinel: {listen: "127.0.0.1:26379", password_file: none}, token: {store: etcd, etcd: {endpoints: ["https://h:1"], user: u, password_file: none}}}`)})
	if err != nil || c.Admin.Socket != "/d/admin.sock" {
		t.Fatalf("%+v, %v", c, err)
	}
}

func TestEtcdPasswordMustBeUTF8(t *testing.T) {
	password := filepath.Join(t.TempDir(), "password")
	file := write(t, `{cluster: x, node: a, data: /d, token: {store: etcd,
		etcd: {endpoints: ["https://h:1"], user: u, password_file: "`+password+`"}}}`)
	load := func(text string) error {
		if err := os.WriteFile(password, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := config.Load(config.LoadOptions{File: file})
		return err
	}
	if err := load("caf\xe9\n"); err == nil || !strings.Contains(err.Error(), "not UTF-8") {
		t.Errorf("Latin-1: %v", err)
	}
	if err := load("café\n"); err != nil {
		t.Errorf("UTF-8: %v", err)
	}
}

// Print includes every field of a peer.
func TestPrintPeers(t *testing.T) {
	load := func(text string) *config.Config {
		c, err := config.Load(config.LoadOptions{File: write(t, text)})
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	c := load(`{cluster: x, node: a, data: /d, insecure: true, token: {store: raft}, peers: [{name: a, addr: "h1:1"}, {name: b, addr: "h2:1", client: "h2:2", heartbeat: "h2:3", mode: lagged},
		{name: c, addr: "h3:1", heartbeat: "h3:3", role: witness}]}`)
	text, err := c.EffectiveYAML()
	if err != nil {
		t.Fatal(err)
	}
	if again := load(string(text)); !reflect.DeepEqual(again.Peers, c.Peers) {
		t.Errorf("printed peers load as\n%+v\nwant\n%+v", again.Peers, c.Peers)
	}
}

// An ACL file needs the same permissions as a password file, and likewise allows listening for
// other hosts.
// Security: SEC10, SEC16.
func TestACLFile(t *testing.T) {
	dir := t.TempDir()
	load := func() (*config.Config, error) {
		return config.Load(config.LoadOptions{File: write(t, "cluster: x\nnode: a\ndata: /d\nclient: {tcp: \"0.0.0.0:6379\", insecure: true, acl_file: "+dir+"/u}")})
	}
	if _, err := load(); err == nil || !strings.Contains(err.Error(), "no such file") {
		t.Fatalf("missing file: %v", err)
	}
	if err := os.WriteFile(dir+"/u", []byte("user a on >secret +@all\n"), 0o604); err != nil {
		t.Fatal(err)
	}
	if _, err := load(); err == nil || !strings.Contains(err.Error(), "0600") {
		t.Fatalf("readable by others: %v", err)
	}
	if err := os.Chmod(dir+"/u", 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := load()
	if err != nil || c.Client.ACL != "user a on >secret +@all\n" {
		t.Fatalf("%v", err)
	}
	if text, _ := c.EffectiveYAML(); strings.Contains(string(text), "secret") {
		t.Fatal("passwords are shown")
	}
}

func TestUnreadableFile(t *testing.T) {
	if _, err := config.Load(config.LoadOptions{File: t.TempDir() + "/none.yml"}); !errors.Is(err, os.ErrNotExist) {
		t.Fatalf("error %v", err)
	}
}

// Common spellings of values are accepted, and those of the previous release keep their meaning.
func TestSpellings(t *testing.T) {
	const base = "cluster: shop\nnode: a\ndata: /d\n"
	for spelled, plain := range map[string]string{
		"wal: {retain: 1G, segment_size: 64M}":                      "wal: {retain: 1GiB, segment_size: 64MiB}",
		"wal: {retain: 2000MB}":                                     "wal: {retain: 2000000000}",
		"checkpoints: {age: 1d, every: 5 m}":                        "checkpoints: {age: 24h, every: 5m}",
		"checkpoints: {age: 1w2d12h}":                               "checkpoints: {age: 228h}",
		"verify: {every: 0}":                                        "verify: {every: 0s}",
		"client: {standby_reads: yes}":                              "client: {standby_reads: true}",
		"client: {standby_reads: True}":                             "client: {standby_reads: true}",
		"client: {standby_reads: \"on\"}":                           "client: {standby_reads: true}",
		"client: {standby_reads: No, reads: Local}":                 "client: {standby_reads: false, reads: local}",
		"client: {socket_mode: 660}":                                "client: {socket_mode: 0660}",
		"log: {level: WARNING, format: JSON}":                       "log: {level: warn, format: json}",
		"client: {max_bulk: ~, events: null}\nwal: ~":               "",
		"\ufefflog: {level: warn}":                                  "log: {level: warn}",
		"log:\r\n  level: warn\r\n":                                 "log: {level: warn}",
		"peers: [{name: a, addr: 'h:1', client: ~}]\ninsecure: yes": "peers: [{name: a, addr: 'h:1'}]\ninsecure: true",
	} {
		var got [2]string
		for i, text := range []string{spelled, plain} {
			mark := ""
			if rest, ok := strings.CutPrefix(text, "\ufeff"); ok {
				mark, text = "\ufeff", rest
			}
			c, err := config.Load(config.LoadOptions{File: write(t, mark+base+text)})
			if err != nil {
				t.Errorf("%q: %v", text, err)
				break
			}
			got[i] = values(t, c)
		}
		if got[0] != got[1] {
			t.Errorf("%q means\n%s\nwant\n%s", spelled, got[0], got[1])
		}
	}
}

// Password and ACL files mean the same however an editor saved them. White space around a password
// may be intended, so it is kept, with a warning.
func TestSecretFileEncodings(t *testing.T) {
	for saved, want := range map[string]string{
		"secret": "secret", "secret\n": "secret", "secret\r\n": "secret", "\ufeffsecret\r\n": "secret", "\xff\xfes\x00e\x00c\x00\r\x00\n\x00": "sec", "secret \n": "secret ",
	} {
		dir := t.TempDir()
		for name, text := range map[string]string{"p": saved, "u": "\ufeffuser a on >x +@all\r\nuser b off", "c.yml": "{cluster: shop, node: a, data: d, client: {password_file: p, acl_file: u}}"} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		c, err := config.Load(config.LoadOptions{File: filepath.Join(dir, "c.yml")})
		if err != nil {
			t.Fatal(err)
		}
		if string(c.Client.Password) != want || !strings.HasPrefix(string(c.Client.ACL), "user a") {
			t.Errorf("%q is read as %q, users %q", saved, string(c.Client.Password), string(c.Client.ACL))
		}
		if told := strings.Contains(strings.Join(c.Warnings, ""), "white space"); told != strings.HasSuffix(want, " ") {
			t.Errorf("%q: warnings %q", saved, c.Warnings)
		}
	}
}

// An empty required setting is rejected with its location.
func TestEmptyRequiredSettings(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f.yml")
	if err := os.WriteFile(path, []byte("cluster: ''\nnode: |\ndata: \"\"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := config.Load(config.LoadOptions{File: path})
	for _, want := range []string{"f.yml:1: cluster: is empty", "f.yml:2: node: is empty", "f.yml:3: data: is empty"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

// FuzzLoad: no file makes Load panic, and what it accepts is complete.
func FuzzLoad(f *testing.F) {
	seed.Add(f, "cluster: shop\nnode: a\ndata: /d\n")
	seed.Add(f, "a: &x [*x]\npeers: [{name: [1]}]\nsync: {k: 99999999999999999999}")
	seed.Add(f, "<<: {node: a}\n? [a]\n: b\n")
	path := filepath.Join(f.TempDir(), "f.yml")
	f.Fuzz(func(t *testing.T, text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		c, err := config.Load(config.LoadOptions{File: path})
		if err != nil {
			return
		}
		if c.Cluster == "" || c.Node == "" || c.Data == "" || c.Listen == "" || c.Client.Socket == "" || c.Stop.Timeout <= time.Duration(0) {
			t.Fatalf("accepted with holes: %+v", c)
		}
		if _, err := c.EffectiveYAML(); err != nil {
			t.Fatal(err)
		}
	})
}

// Credentials in URLs are not printed. Unsafe settings cause a warning but do not prevent startup.
func TestSafety(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(dir+"/key", []byte("AGE-SECRET-KEY-1\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	text := `{cluster: shop, node: a, data: d, archive: {url: "s3://KEY:se/cret@bucket/p?endpoint=h:1", key_file: key}, client: {tcp: "127.0.0.1:6379"},
		sentinel: {listen: "0.0.0.0:26379", announce: "192.0.2.1:26379", failover: true}}`
	if err := os.WriteFile(dir+"/c.yml", []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := config.Load(config.LoadOptions{File: dir + "/c.yml"})
	if err != nil {
		t.Fatal(err)
	}
	if said := strings.Join(c.SecurityWarnings, "\n"); len(c.SecurityWarnings) != 2 || !strings.Contains(said, "archive.key_file") || !strings.Contains(said, "sentinel.failover") {
		t.Errorf("dangers: %s", said)
	}
	if out, err := c.EffectiveYAML(); err != nil || strings.Contains(string(out), "cret") || !strings.Contains(string(out), "s3://KEY:***@bucket/p") {
		t.Errorf("%v\n%s", err, out)
	}
	if _, err := config.Load(config.LoadOptions{File: dir + "/c.yml", Strict: true}); err == nil || strings.Contains(err.Error(), "cret") {
		t.Errorf("checked: %v", err)
	}
}

// A reload applies some settings and reports the others as needing a restart. Whether a password is
// required is fixed at startup.
func TestReloadSettings(t *testing.T) {
	load := func(text string) *config.Config {
		t.Helper()
		dir := t.TempDir()
		for name, secret := range map[string]string{"p": "one", "q": "two"} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(secret), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if err := os.WriteFile(filepath.Join(dir, "c"), []byte("{cluster: shop, node: a, data: /d, "+text+"}"), 0o600); err != nil {
			t.Fatal(err)
		}
		c, err := config.Load(config.LoadOptions{File: filepath.Join(dir, "c")})
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	const three = `insecure: true, token: {store: raft}, ` +
		`peers: [{name: a, addr: "a:1"}, {name: b, addr: "b:1"}, {name: c, addr: "c:1"}]`
	for _, x := range []struct{ was, is, waiting, password string }{
		{three, three + ", sync: {policy: block}", "", ""}, // the default
		{three + ", sync: {policy: shrink}", three, "sync.policy", ""},
		{"log: {level: info}", "log: {level: debug}, hooks: {timeout: 3s}, client: {idle_timeout: 5s}", "", ""},
		{"client: {password_file: p}", "client: {password_file: q}", "", "two"},
		{"client: {password_file: p}", "client: {}", "client.password_file", "one"},
		{"client: {}", "client: {password_file: p}", "client.password_file", ""},
		{"wal: {retain: 2G}", "limits: {stall: 9s}", "wal.retain limits.stall", ""},
		// Not output_limit, which is derived from it.
		{"client: {max_bulk: 1M}", "client: {max_bulk: 2M}", "client.max_bulk", ""},
	} {
		was, is := load(x.was), load(x.is)
		now, changes := was.Reload(is)
		if got := strings.Join(changes.Restart, " "); got != x.waiting || string(now.Client.Password) != x.password {
			t.Errorf("%s → %s: waiting %q, password %q", x.was, x.is, got, string(now.Client.Password))
		}
		if x.waiting == "" && now.Log.Level != is.Log.Level {
			t.Errorf("%s: not in force", x.is)
		}
		if _, again := now.Reload(was); x.waiting != "" && len(again.Restart) != 0 {
			t.Errorf("%s → %s and back: %v wait", x.was, x.is, again)
		}
	}
}

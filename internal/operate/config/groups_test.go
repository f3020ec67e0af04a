package config_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"repld/internal/operate/config"
)

const threeNodes = `cluster: shop
node: a
data: d
insecure: true
failover: {mode: automatic}
peers: [{name: a, addr: "ha:1", client: "ha:6379"}, {name: b, addr: "hb:1"}, {name: s, addr: "hs:1"}]
`

func loadStrict(t *testing.T, file string) *config.Config {
	t.Helper()
	c, err := config.Load(config.LoadOptions{File: file, Strict: true})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestGroups(t *testing.T) {
	c := loadStrict(t, write(t, threeNodes+`state: {cache: 90MiB}
groups:
- name: default
- {name: orders, nodes: [a, s], sync: {policy: shrink}, state: {cache: 1GiB}, client: {tcp: "127.0.0.1:6380"}}
- {name: carts, nodes: [b, s], client: {tcp: "127.0.0.1:6381"}}
`))
	printed, err := c.EffectiveYAML()
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []*config.Config{c, loadStrict(t, write(t, string(printed)))} {
		for i, want := range []string{"data d client.sock 30MiB block shop ha:6379", "data group-orders orders.sock 1GiB shrink orders ha:6380", "witness group-carts"} {
			g := c.Groups[i]
			if got := fmt.Sprintln(g.Role, filepath.Base(g.Data), filepath.Base(g.Client.Socket), g.State.Cache, g.Sync.Policy, g.SentinelName(), g.ClientAddr()); !strings.HasPrefix(got, want) {
				t.Errorf("%s has %s, want %s", g.Group, got, want)
			}
			if got := strings.Join(g.AllGroups, " "); got != "default orders carts" {
				t.Errorf("%s knows the groups %s", g.Group, got)
			}
		}
	}
}

func TestGroupsRefused(t *testing.T) {
	for text, want := range map[string]string{
		"[]":                            "list of 1 to 64",
		"[orders]":                      "has to be a mapping",
		"[{name: ../x}]":                "is not a valid name",
		"[{name: x}, {name: x}]":        "listed twice",
		"[{name: x, nodes: [q, a, b]}]": `"q" is not among`,
		"[{name: x, listen: 'h:1'}]":    "same for all groups",
		"[{name: x, synk: {k: 1}}]":     "did you mean sync?",
		"[{name: x, data: e}, {name: z, data: e}]":  "groups x and z both have",
		"[{name: x}, {name: z}]\nsync: {k: 7}":      "can never acknowledge",
		"[{name: x}]\nclient: {tcp: '127.0.0.1:1'}": "move it into that group's entry",
		"[{name: x}]": "holds the group default",
	} {
		file := write(t, threeNodes+"groups: "+text)
		if err := os.MkdirAll(filepath.Join(filepath.Dir(file), "d/groups/default"), 0o700); err != nil {
			t.Fatal(err)
		}
		if _, err := config.Load(config.LoadOptions{File: file}); strings.Count(fmt.Sprint(err), want) != 1 {
			t.Errorf("%s: want %q once, got %v", text, want, err)
		}
	}
}

// A witness is not told to add a group for the files that a data node has left in its directory.
func TestWitnessOnDirectoryOfDataNode(t *testing.T) {
	for dir, want := range map[string]string{"token": "add {name: default}", "wal": "an empty data directory"} {
		file := write(t, `{cluster: shop, node: w, role: witness, data: d, insecure: true, failover: {mode: automatic}, groups: [{name: x}],
  peers: [{name: a, addr: "ha:1"}, {name: b, addr: "hb:1"}, {name: w, addr: "hw:1", role: witness}]}`)
		if err := os.MkdirAll(filepath.Join(filepath.Dir(file), "d/groups/default", dir), 0o700); err != nil {
			t.Fatal(err)
		}
		if _, err := config.Load(config.LoadOptions{File: file}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("with %s: want %q, got %v", dir, want, err)
		}
	}
}

// A joining node inherits the cluster-wide settings, with lower precedence than its own. It
// inherits no setting that runs a program.
func TestInvitation(t *testing.T) {
	host := loadStrict(t, write(t, threeNodes+"heartbeat: {suspect: 2s}\nsync: {policy: shrink}"))
	file := write(t, "{cluster: shop, node: d, data: ., insecure: true, join: ['ha:1'], failover: {lease: 1s}}")
	c := loadStrict(t, file)
	// Two voters, which a configuration file may not have.
	text, err := host.Invitation("d", []config.Peer{host.Self(), {Name: "d", Addr: "hd:1"}})
	if err != nil || !c.HasToJoin() {
		t.Fatal(err, c.HasToJoin())
	}
	if err := os.WriteFile(c.InvitationPath(), append(text, "hooks.on_alarm: [/bin/true]\nof_a_later_program: 1\n"...), 0o600); err != nil {
		t.Fatal(err)
	}
	c = loadStrict(t, file)
	got := fmt.Sprintln(c.Listen, c.Token.Store, c.Failover.Mode, c.Heartbeat.Suspect,
		c.Failover.Lease, c.Sync.Members, c.Sync.Policy, c.Hooks.OnAlarm)
	if want := "hd:1 raft automatic 2s 1s [a d] shrink []\n"; got != want {
		t.Errorf("%swant %s", got, want)
	}
	later := loadStrict(t, write(t, "{cluster: shop, node: d, data: "+c.Data+", insecure: true, peers: [{name: d, addr: 'hd:2'}, {name: e, addr: 'he:2'}, {name: f, addr: 'hf:2'}]}"))
	if later.Token.Store != config.StoreRaft || later.Listen != "hd:2" || len(later.Sync.Members) != 3 {
		t.Errorf("with peers in the place of join: token in %s, at %s, members %v", later.Token.Store, later.Listen, later.Sync.Members)
	}
	if err := os.WriteFile(c.InvitationPath(), text[:len(text)/8], 0o600); err != nil || !loadStrict(t, file).HasToJoin() {
		t.Errorf("a damaged file is not asked for anew: %v", err)
	}
}

// R41: check-config names a sync.k of 0 that the node's own file does not have.
func TestInheritedZeroStandbysAreReported(t *testing.T) {
	const own = "cluster: shop\nnode: d\ndata: .\ninsecure: true\njoin: ['ha:1']\n"
	file := write(t, own)
	host := loadStrict(t, write(t, threeNodes))
	host.Sync.K = 0
	text, err := host.Invitation("d", append(host.Peers, config.Peer{Name: "d", Addr: "hd:1"}))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(loadStrict(t, file).InvitationPath(), text, 0o600); err != nil {
		t.Fatal(err)
	}
	_, err = config.Load(config.LoadOptions{File: file, Strict: true})
	if !strings.Contains(fmt.Sprint(err), "set k: 1") {
		t.Errorf("the check reports %v", err)
	}
	if err := os.WriteFile(file, []byte(own+"sync: {k: 1}"), 0o600); err != nil {
		t.Fatal(err)
	}
	if k := loadStrict(t, file).Sync.K; k != 1 {
		t.Errorf("k is %d after the remedy", k)
	}
}

// An inherited delay applies only to a node that configures neither mode nor apply_delay.
func TestInheritedDelay(t *testing.T) {
	host := loadStrict(t, write(t, threeNodes+"sync: {policy: shrink}"))
	text, err := host.Invitation("d", []config.Peer{host.Self(), {Name: "d", Addr: "hd:1"}})
	if err != nil {
		t.Fatal(err)
	}
	for own, want := range map[string]string{"": "lagged 1h0m0s", "mode: hot": "hot 0s", "mode: lagged, apply_delay: 5m": "lagged 5m0s"} {
		file := write(t, "{cluster: shop, node: d, data: ., insecure: true, join: ['ha:1'], "+own+"}")
		if err := os.WriteFile(loadStrict(t, file).InvitationPath(), []byte(string(text)+config.InheritedDelay(time.Hour)), 0o600); err != nil {
			t.Fatal(err)
		}
		if c := loadStrict(t, file); fmt.Sprint(c.Mode, " ", c.ApplyDelay) != want {
			t.Errorf("with %q: got %s %s, want %s", own, c.Mode, c.ApplyDelay, want)
		}
	}
}

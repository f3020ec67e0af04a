package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSlotAssignment(t *testing.T) {
	const valid = `cluster: shop
node: a
data: /var/lib/repld-example
insecure: true
failover: {mode: automatic}
peers: [{name: a, addr: "a:1"}, {name: b, addr: "b:1"}, {name: c, addr: "c:1"}, {name: d, addr: "d:1"}]
slot_space: s
groups:
  - {name: g1, slots: 0-99, nodes: [a, b], witnesses: [c], client: {tcp: "127.0.0.1:2"}}
  - {name: g2, slots: 100-16383, nodes: [b, c, d], client: {tcp: "127.0.0.1:3"}}
`
	path := filepath.Join(t.TempDir(), "repld.yml")
	for _, x := range []struct{ old, new, want string }{
		{"", "", "<nil>"},
		{"0-99", "0-104", "g1 and g2 both have slots 100-104"},
		{"0-99", "0-94", "no group has slots 95-99"},
		{"0-99", "99-0", "ascending range"},
		{"slot_space: s", "", "leaves 100-16383 without an owner"},
		{"[c]", "[x]", `"x" is not among the peers`},
		{"[c]", "[a]", "a is listed twice"},
		{"g1", "default", "cannot be named default"},
		{`"127.0.0.1:3"`, `"127.0.0.1:3", announce: x`, "client.announce"},
		{"slot_space: s", "slot_space: s\nclient: {announce: \":9\"}", "applies to a single group"},
		{`, client: {tcp: "127.0.0.1:3"}`, "", "set client.tcp"},
	} {
		if err := os.WriteFile(path, []byte(strings.Replace(valid, x.old, x.new, 1)), 0o600); err != nil {
			t.Fatal(err)
		}
		c, err := Load(LoadOptions{File: path})
		if !strings.Contains(fmt.Sprint(err), x.want) {
			t.Errorf("%+v: got %v", x, err)
		}
		if err == nil && (len(c.Groups[0].Peers) != 3 || c.Groups[0].HasToJoin() || !c.Groups[1].HasToJoin()) {
			t.Errorf("a must open only g1, with three members; got peers %v and %v", c.Groups[0].Peers, c.Groups[1].Peers)
		}
	}
}

func TestAnnouncedClientAddr(t *testing.T) {
	const text = `cluster: shop
node: a
data: /var/lib/repld-example
insecure: true
peers: [{name: a, addr: "a:1", client: "a.example:2"}, {name: b, addr: "b:1"}, {name: c, addr: "c:1"}]
slot_space: s
groups:
  - {name: g1, slots: 0-9, nodes: [a, b], client: {tcp: "127.0.0.1:2"}}
  - {name: g2, slots: 10-99, nodes: [a, b], client: {tcp: "127.0.0.1:3", announce: ":30003"}}
  - {name: g3, slots: 100-16383, nodes: [b, c], client: {tcp: "127.0.0.1:4", announce: "nat.example:30004"}}
`
	path := filepath.Join(t.TempDir(), "repld.yml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := Load(LoadOptions{File: path})
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{"a.example:2", "a.example:30003", "nat.example:30004"} {
		if got := c.Groups[i].ClientAddr(); got != want {
			t.Errorf("%s is announced as %s, want %s", c.Groups[i].Group, got, want)
		}
	}
}

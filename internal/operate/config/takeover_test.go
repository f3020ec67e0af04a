package config_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/base/datadir"
	"repld/internal/operate/config"
)

// R41: whether a node must choose a policy depends on the current members, which its file may lack.
func TestPairIsJudgedByMembershipRecord(t *testing.T) {
	all := failover.Roster{{Name: "a"}, {Name: "b"}, {Name: "c"}, {Name: "w", Witness: true}}
	for _, x := range []struct {
		name, third, left string
		isPair            bool
	}{
		{"the witness has become a data node", `{name: w, addr: "h3:1", role: witness}`, "w", false},
		{"a data node has left", `{name: c, addr: "h3:1"}`, "c", true},
	} {
		data := t.TempDir()
		dir := filepath.Join(data, datadir.Groups, config.DefaultGroup)
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		record := &failover.Members{Roster: all, Left: []string{x.left}, Moved: true}
		if err := failover.WriteMembers(vfs.Default, dir, record); err != nil {
			t.Fatal(err)
		}
		file := write(t, `{cluster: shop, node: a, data: `+data+`, insecure: true, failover: {mode: automatic},
			peers: [{name: a, addr: "h1:1"}, {name: b, addr: "h2:1"}, `+x.third+`]}`)
		_, err := config.Load(config.LoadOptions{File: file, Strict: true})
		if (err != nil) != x.isPair || (x.isPair && !strings.Contains(err.Error(), "sync.policy: shrink")) {
			t.Errorf("%s: the check returns %v", x.name, err)
		}
	}
}

// R41: a single data node with witnesses requires a standby as soon as it has one, and so does the
// node that it invites.
func TestFirstStandbyIsSynchronous(t *testing.T) {
	c := loadStrict(t, write(t, `{cluster: shop, node: a, data: /d, insecure: true, failover: {mode: manual},
		peers: [{name: a, addr: "h1:1"}, {name: v, addr: "h2:1", role: witness}, {name: w, addr: "h3:1", role: witness}]}`))
	text, err := c.Invitation("b", append(c.Peers, config.Peer{Name: "b", Addr: "h4:1"}))
	if err != nil || c.Sync.K != 1 || !strings.Contains(string(text), "sync.k: 1\n") {
		t.Errorf("k is %d, and the invitation: %v\n%s", c.Sync.K, err, text)
	}
	printed, err := c.EffectiveYAML()
	if err != nil {
		t.Fatal(err)
	}
	if k := loadStrict(t, write(t, string(printed))).Sync.K; k != 1 {
		t.Errorf("the printed configuration has k = %d", k)
	}
}

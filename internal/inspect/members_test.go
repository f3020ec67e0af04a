package inspect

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
		voters            []string
	}{
		{"the witness has become a data node", `{name: w, addr: "h3:1", role: witness}`, "w", false, nil},
		{"a data node has left", `{name: c, addr: "h3:1"}`, "c", true, nil},
		{"no policy helps two voters", `{name: c, addr: "h3:1"}`, "c", false, []string{"a", "b"}},
	} {
		data := t.TempDir()
		dir := filepath.Join(data, datadir.Groups, config.DefaultGroup)
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		record := &failover.Members{Roster: all, Left: []string{x.left}, Moved: true, Voters: x.voters}
		if err := failover.WriteMembers(vfs.Default, dir, record); err != nil {
			t.Fatal(err)
		}
		text := []byte(`{cluster: shop, node: a, data: ` + data + `, insecure: true, failover: {mode: automatic},
			peers: [{name: a, addr: "h1:1"}, {name: b, addr: "h2:1"}, ` + x.third + `]}`)
		_, err := config.Load(config.LoadOptions{Text: text, Strict: true, Members: ReadMembers})
		if (err != nil) != x.isPair || (x.isPair && !strings.Contains(err.Error(), "sync.policy: shrink")) {
			t.Errorf("%s: the check returns %v", x.name, err)
		}
	}
}

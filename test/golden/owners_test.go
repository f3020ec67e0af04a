package golden

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/archive"
	"repld/internal/group/restore/rules"
	"repld/internal/kv"
	"repld/internal/kv/layout"
	"repld/internal/restore/builder"
)

// TestResultOwnerAndUserRows reads what the commands in owners/write.sh have stored.
func TestResultOwnerAndUserRows(t *testing.T) {
	record, err := rules.ReadRecord(vfs.Default, "owners")
	must(t, err)
	rows := record.Content.UserRows
	if len(rows) != 2 || !strings.HasPrefix(rows["app"], "on #7692c3ad") || rows[layout.OverridesUser] != "off ~app" {
		t.Errorf("the record has the users %q", rows)
	}

	source, dir := t.TempDir(), t.TempDir()
	must(t, os.CopyFS(source, os.DirFS("owners/archive")))
	ar, err := archive.Open(t.Context(), archive.Options{URL: "file://" + source, Cluster: "golden"})
	must(t, err)
	_, err = builder.Run(t.Context(), builder.Options{Archive: ar, Of: "golden", Dir: dir, Cluster: "copy", Node: "a"})
	must(t, err)
	state, err := kv.Open(kv.Options{FS: vfs.Default, Dir: filepath.Join(dir, "groups/default/state")})
	must(t, err)
	defer state.Close()
	owners := map[string]uint64{}
	must(t, state.EachResult(t.Context(), func(r kv.Result) { owners[string(r.Reply)] = r.Request }))
	if len(owners) != 1 || owners["\x02$6\r\nsecret\r\n"] != xxhash.Sum64String("app")|1 {
		t.Errorf("the replies and their owners are %#v", owners)
	}
}

package golden

import (
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/group/restore/rules"
	"repld/internal/group/users"
	"repld/internal/kv/layout"
)

func TestKeptUsers(t *testing.T) {
	k, err := rules.ReadKeptUsers(vfs.Default, "overrides")
	must(t, err)
	overrides, rotated := k.Changes[layout.OverridesUser], k.Changes["rotated"]
	if k.After.LSN != 2 || overrides != "off &added ~removed ~rotated" || !strings.HasPrefix(rotated, "on #") {
		t.Errorf("%+v", k)
	}
}

// TestFingerprintsAndNewestUsers reads what the commands in fingerprints/write.sh have stored.
func TestFingerprintsAndNewestUsers(t *testing.T) {
	// The tilde says that app had a line.
	if rows := users.FirstRows(vfs.Default, []string{"fingerprints"}); !strings.Contains(rows[layout.OverridesUser], "~app") {
		t.Errorf("a new group begins with %q", rows)
	}
	record, err := rules.ReadRecord(vfs.Default, "fingerprints")
	must(t, err)
	if n := record.Newest; n.End.LSN != 4 || !strings.HasPrefix(n.Rows["app"], "on #7692c3ad") {
		t.Errorf("the newest users are %+v", n)
	}
}

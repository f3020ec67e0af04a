package golden

import (
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/group/restore/rules"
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

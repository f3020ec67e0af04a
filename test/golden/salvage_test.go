package golden

import (
	"slices"
	"testing"

	"repld/internal/group/restore/rules"
	"repld/internal/kv/layout"
	"repld/internal/operate/admin"
	"repld/wal"
)

// TestUnfinishedAndResolvedSalvage reads the settings that salvage/write.sh has stored.
func TestUnfinishedAndResolvedSalvage(t *testing.T) {
	var unfinished []string
	settings := map[string]*string{}
	eachArchivedRecord(t, "salvage/archive", 2, func(r wal.Record) error {
		must(t, layout.ApplyToSettings(r, settings))
		awaited, err := rules.DecodeAwaited(admin.ValueOrZero(settings[rules.AwaitedSetting]))
		for _, r := range awaited.Ranges {
			unfinished = append(unfinished, r.Unfinished)
		}
		return err
	})
	want := []string{"", "replctl salvage apply default/3-304-f54d3fb166c6f29c --except 'DEL stock'"}
	if got := slices.Compact(unfinished); !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
	if got := admin.ValueOrZero(settings["salvage-resolved"]); got != `["DEL stock"]` {
		t.Errorf("the resolution has the exceptions %q", got)
	}
}

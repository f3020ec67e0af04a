package failover

import (
	"encoding/json"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/durable"
	"repld/internal/base/envelope"
	"repld/internal/base/strictjson"
)

// replacing returns the record of the active b, in which d has joined in order to replace a.
func replacing(t *testing.T) *Members {
	t.Helper()
	m := &Members{Epoch: 3, Change: 4, Holder: "b", Voters: []string{"a", "b", "c", "d"}, Leased: true, Moved: true}
	i := Intent{Replacement: Replacement{Old: "a", New: "d"}, OldIncarnation: "a1"}.WithDelay("a", Delay{For: time.Hour}).WithDelay("d", Delay{time.Hour, true})
	m, err := m.WithIntent(i)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// A stored record may lack the intent, although its settings are newer.
func TestIntentMergesApartFromSettings(t *testing.T) {
	m := replacing(t)
	relayed := *m
	relayed.Intent = Intent{}
	later := relayed.Begin(4, "c", m.Voters, true, time.Second)
	for name, got := range map[string]*Members{
		"relayed first": new(Members).Merge(&relayed).Merge(m), "relayed last": m.Merge(&relayed),
		"newer settings first": later.Merge(m), "newer settings last": m.Merge(later),
	} {
		if !reflect.DeepEqual(got.Intent, m.Intent) {
			t.Errorf("%s: the intent is %+v", name, got.Intent)
		}
	}
	cleared, _ := m.WithIntent(Intent{})
	if got := cleared.Merge(m); got != cleared {
		t.Errorf("an older intent returned: %+v", got.Intent)
	}
	// An intent of a later epoch than the settings must not make a change ineffective.
	m.Intent.Epoch = 9
	if cleared, _ = m.WithIntent(Intent{}); m.Merge(cleared).Intent.Delays != nil {
		t.Error("the change was lost in the merge")
	}
	if huge := (Intent{Epoch: 99, OldIncarnation: strings.Repeat("x", maxIntentBytes)}); m.Merge(&Members{Intent: huge}) != m {
		t.Error("an oversized intent was adopted")
	}
	// The move has ended, and the group has later moved back to a.
	m.Incarnations = map[string]Lineage{"a": Lineage{Number: 1, Present: "a1"}.Next("a2")}
	if r, pending := m.Replacing(); pending {
		t.Errorf("%v is pending again", r)
	}
}

func TestIntentInFile(t *testing.T) {
	m := replacing(t)
	slot, err := encodeMembers(m)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := decodeMembers(slot); err != nil || !reflect.DeepEqual(got, m) {
		t.Fatalf("got %+v, %v", got, err)
	}
	// Older releases decode the first envelope strictly.
	_, doc, _ := envelope.Decode(membersMagic, slot)
	var fields map[string]json.RawMessage
	if err := strictjson.Decode(doc, &fields); err != nil || fields["intent"] != nil {
		t.Fatalf("the first envelope is %s: %v", doc, err)
	}
	// A damaged intent comes from the other slot, or else is left out.
	disk, file := vfs.NewMem(), slices.Concat(slot, slot)
	for i, want := range []*Members{m, m.withoutIntent()} {
		file[i*membersSlotSize+2*envelope.HeaderSize+len(doc)] ^= 1
		if err := durable.WriteFile(disk, MembersFile, slices.Clone(file)); err != nil {
			t.Fatal(err)
		}
		if got, err := ReadMembers(disk, ""); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("with %d damaged slots: got %+v, %v", i+1, got, err)
		}
	}
}

func TestReplacementEndsWithRemoval(t *testing.T) {
	everyone := Propagation{Knows: func(string) bool { return true }}
	for leaves, pendingMeanwhile := range map[string]bool{"a": true, "d": false, "c": true} {
		m := replacing(t).Leave(leaves, "")
		if _, pending := m.Replacing(); pending != pendingMeanwhile {
			t.Errorf("while %s leaves: pending is %v", leaves, pending)
		}
		before := m
		for !m.IsOut(leaves) {
			next, waits := m.Advance(everyone)
			if next == nil {
				t.Fatal(waits)
			}
			m = m.Merge(next)
		}
		m = before.Merge(m)
		if _, pending := m.Replacing(); pending != (leaves == "c") || pending != (m.Intent.Replacement != Replacement{}) {
			t.Errorf("after %s has left: %+v", leaves, m.Intent)
		}
		if _, lagged := m.Intent.Delays[leaves]; lagged {
			t.Errorf("%s keeps its delay", leaves)
		}
	}
}

func TestGoldenIntent(t *testing.T) {
	const golden = "../test/golden/intent"
	want := replacing(t)
	if *writeGolden && os.Mkdir(golden, 0o755) == nil {
		if err := WriteMembers(vfs.Default, golden, want); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := ReadMembers(vfs.Default, golden); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
}

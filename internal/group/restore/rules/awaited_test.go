package rules

import (
	"fmt"
	"testing"

	"repld/internal/operate/admin"
	"repld/wal"
)

// R37: the ranges of a restore are added once, and only to the cluster that has undone them.
func TestAwaitedRanges(t *testing.T) {
	restore := func(history, name string) admin.Branch {
		return admin.Branch{History: history, Awaits: []admin.AwaitedRange{{Name: name}}}
	}
	first := restore("A", "5-9-a")
	stored := Awaited{}.With("shop", first)
	for name, c := range map[string]struct {
		got  Awaited
		want string
	}{
		"next active":  {stored.With("shop", first), "[{5-9-a  }]"},
		"later member": {stored.With("shop", admin.Branch{}), "[{5-9-a  }]"},
		"salvaged":     {stored.Without("7-9-a").With("shop", first), "[]"},
		"other range":  {stored.Without("5-19-a"), "[{5-9-a  }]"},
		"next restore": {stored.With("shop", restore("B", "3-6-b")), "[{3-6-b  } {5-9-a  }]"},
		"renamed copy": {stored.With("staging", admin.Branch{}), "[]"},
	} {
		decoded, err := DecodeAwaited(c.got.Encode())
		if got := fmt.Sprint(decoded.Ranges); err != nil || got != c.want {
			t.Errorf("%s: got %s, want %s: %v", name, got, c.want, err)
		}
	}
}

// R37: a restore that undoes another keeps its wait, unless the target includes that range.
func TestRestoreKeepsEarlierWait(t *testing.T) {
	var f Facts
	f.Archived.Awaited = Awaited{Ranges: []admin.AwaitedRange{{Name: "5-9-a"}}}.Encode()
	for fork, want := range map[wal.LSN]string{2: "[{3-6-b CLEAR } {5-9-a  }]", 9: "[{3-6-b CLEAR }]"} {
		b := admin.Branch{Fork: fork, Saved: "3-6-b", Writes: 2, Target: admin.RestoreTarget{Before: "CLEAR"}}
		if got := fmt.Sprint(f.Awaits(b)); got != want {
			t.Errorf("after LSN %d: got %s, want %s", fork, got, want)
		}
	}
}

// R37: the command for a range must not repeat the mistake to which a second restore has moved on.
func TestLaterTargetReplacesTheMistake(t *testing.T) {
	var f Facts
	first := Awaited{Ranges: []admin.AwaitedRange{{Name: "5-9-a", Except: "DEL user:*"}}}
	f.Archived.Awaited = first.Encode()
	f.Machines = []Machine{{Node: "a"}}
	b := admin.Branch{Fork: 6, Discarded: []string{"a"}, Target: admin.RestoreTarget{Before: "DEL cart:*"}}
	if got := fmt.Sprint(f.Awaits(b)); got != "[{5-9-a DEL cart:* }]" {
		t.Errorf("got %s", got)
	}
}

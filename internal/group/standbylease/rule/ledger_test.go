package rule

import (
	"strings"
	"testing"

	"repld/wal"
)

// R32: a lease outlasts only a change that drops other members.
func TestUnaffected(t *testing.T) {
	set := func(k int, members string) wal.SyncSet {
		return wal.SyncSet{K: k, Members: strings.Split(members, "")}
	}
	for _, x := range []struct {
		next wal.SyncSet
		want string
	}{{set(1, "b"), "b"}, {set(1, "bc"), ""}, {set(3, "bcd"), ""}} {
		if got := strings.Join(Unaffected(set(2, "bc"), x.next), ""); got != x.want {
			t.Errorf("%v: got %q, want %q", x.next, got, x.want)
		}
	}
}

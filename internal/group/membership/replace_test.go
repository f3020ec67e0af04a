package membership

import (
	"strings"
	"testing"

	"repld/failover"
	"repld/internal/operate/admin"
)

// One new node never stands in for two old ones, nor the reverse. Repeating a command is allowed.
func TestOneReplacementAtATime(t *testing.T) {
	idle := &failover.Members{Voters: []string{"a", "b", "c"}, Left: []string{"gone"}}
	replacing := &failover.Members{
		Voters:  []string{"a", "b", "c"},
		Joining: failover.Joining{Node: "d"},
		Intent:  failover.Intent{Replacement: failover.Replacement{Old: "c", New: "d"}},
	}
	type request = admin.AddNodeRequest
	for name, c := range map[string]struct {
		members *failover.Members
		req     request
		present bool
		refusal string
	}{
		"begin":                {idle, request{Node: "d", Replaces: "c"}, false, ""},
		"repeat":               {replacing, request{Node: "d", Replaces: "c"}, true, ""},
		"repeat after the end": {idle, request{Node: "c", InPlaceOf: "gone"}, true, ""},
		"second old node":      {replacing, request{Node: "d", Replaces: "b"}, true, "d is still replacing c"},
		"second new node":      {replacing, request{Node: "e", InPlaceOf: "c"}, false, "replctl node remove d"},
		"by a member":          {idle, request{Node: "b", Replaces: "c"}, true, "b is already a member"},
		"of a removed node":    {idle, request{Node: "d", InPlaceOf: "gone"}, false, "gone is not a member"},
	} {
		got := strings.Join(checkReplacement(c.members, c.req, c.present), "; ")
		if (got == "") != (c.refusal == "") || !strings.Contains(got, c.refusal) {
			t.Errorf("%s: the refusal is %q, want %q", name, got, c.refusal)
		}
	}
}

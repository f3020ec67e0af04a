package group

import (
	"strings"
	"testing"

	"repld/failover"
)

func TestRestoreIsOfferedOnlyIfEveryDataNodeIsEmpty(t *testing.T) {
	for _, c := range []struct {
		b    failover.Answer
		want bool
	}{
		{failover.Answer{Node: "b", Reachable: true, Blank: true}, true},
		{failover.Answer{Node: "b", Reachable: true}, false},
		{failover.Answer{Node: "b"}, false},
	} {
		a := failover.Answer{Node: "a", Reachable: true, Blank: true, Earlier: archivedDataFact}
		p := failover.TakeoverInput{Nodes: []string{"a", "b"}, Answers: []failover.Answer{a, c.b, {Node: "w"}}}
		got := withRestore([]string{"start w", "give up"}, p)
		if strings.Contains(got[1], "replctl restore") != c.want {
			t.Errorf("%+v: %q", c.b, got)
		}
	}
}

package failover

import (
	"fmt"
	"strings"
	"testing"

	"repld/wal"
)

// R18: no epoch is spent on a fast-forward that cannot succeed.
func TestStatelessSourceMustHaveTheRecords(t *testing.T) {
	sync := wal.SyncSet{Version: 1, Members: []string{"b", "c"}, K: 1}
	answer := func(node string, end wal.LSN) Answer {
		return Answer{
			Node: node, Reachable: true, Voter: true, Role: RoleStandby, Epoch: 1, Holder: "a",
			Sync: sync, Position: wal.Position{Epoch: 1, LSN: end},
		}
	}
	for start, refused := range map[wal.LSN]bool{10: false, 11: true} {
		b := answer("b", 20)
		b.LogStart, b.Stateless = start, "discarded"
		plan := Decide(DecisionInput{
			Candidate: "c", Nodes: []string{"a", "b", "c"}, Answers: []Answer{b, answer("c", 10)},
		})
		if strings.Contains(fmt.Sprintf("%#v", plan), "b cannot send") != refused {
			t.Errorf("the log of b starts after %d: %+v", start, plan)
		}
	}
}

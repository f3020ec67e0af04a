package switchover

import (
	"slices"
	"testing"

	"repld/failover"
	"repld/replicate"
	"repld/wal"
)

// R18: a switchover ranks as an election does, so a few more applied records do not decide.
func TestTargetsFollowRanking(t *testing.T) {
	all := map[string]standby{}
	add := func(name string, applied wal.LSN, b failover.Beat) {
		s := replicate.StandbyStatus{Name: name, State: replicate.StateStream, Counts: true, Applied: applied}
		all[name] = standby{s, b}
	}
	add("b", 100_009, failover.Beat{Zone: "far"})
	add("c", 100_000, failover.Beat{Zone: "main"})
	add("d", 100_000, failover.Beat{Zone: "main", Priority: 1})
	add("e", 0, failover.Beat{Zone: "main", Priority: 2})
	got, _ := rankTargets(all, failover.Ranking{PreferZone: "main"}, failover.AtShutdown)
	if want := []string{"d", "c", "b", "e"}; !slices.Equal(got, want) {
		t.Errorf("the targets are %v, want %v", got, want)
	}
}

package group

import (
	"testing"

	"repld/replicate"
)

// INFO and ROLE list exactly the standbys that WAIT counts. WAIT does not count a standby that is
// blank or has lost records (R11).
func TestClientsSeeOnlyCountedStandbys(t *testing.T) {
	got := redisStandbys([]replicate.StandbyStatus{
		{Name: "blank", Purpose: replicate.Follow, State: replicate.StateSnapshot},
		{Name: "catching up", Purpose: replicate.Follow, State: replicate.StateStream, Durable: 3},
		{Name: "restored", Purpose: replicate.Follow, State: replicate.StateStream, Voter: true, Durable: 5, Regressed: 9},
		{Name: "sound", Purpose: replicate.Follow, State: replicate.StateStream, Voter: true, Counts: true, Durable: 9},
	}, func(string) string { return "" })
	if len(got) != 1 || got[0].Name != "sound" {
		t.Errorf("clients see %+v", got)
	}
}

package switchover

import (
	"maps"
	"slices"

	"repld/failover"
	"repld/replicate"
)

// standby is a possible target of a switchover.
type standby struct {
	replicate.StandbyStatus
	beat failover.Beat // its last one
}

// rankTargets returns the standbys that can take over on an occasion, best first, and the reasons
// against the others that are in sync.
func rankTargets(
	all map[string]standby, r failover.Ranking, on failover.Occasion,
) (targets []string, refusals []failover.Refusal) {
	beatOf := func(name string) failover.Beat {
		b := all[name].beat
		b.Position.LSN = all[name].Applied // writes pause until the target has applied its log
		return b
	}
	for _, name := range r.Order(slices.Collect(maps.Keys(all)), beatOf) {
		s := all[name]
		if s.State != replicate.StateStream || !s.Counts {
			continue
		}
		if why := checkTarget(s.Name, s.beat.Condition(), on); why != nil {
			refusals = append(refusals, *why)
		} else {
			targets = append(targets, s.Name)
		}
	}
	return targets, refusals
}

// checkTarget returns why a standby that is in sync cannot take over, or nil. Its stream says more
// about its log than c, which is from the last heartbeat.
func checkTarget(name string, c failover.Condition, on failover.Occasion) *failover.Refusal {
	c.Blank, c.Incomplete = false, false
	return c.CheckLead(name, on, false)
}

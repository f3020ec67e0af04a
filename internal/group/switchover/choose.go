package switchover

import (
	"cmp"
	"slices"

	"repld/failover"
	"repld/replicate"
)

// standby is a possible target of a switchover.
type standby struct {
	replicate.StandbyStatus
	condition    failover.Condition
	secondChoice bool
}

// rankTargets returns the standbys that can take over on an occasion, best first, and the reasons
// against the others that are in sync.
func rankTargets(all []standby, on failover.Occasion) (targets []string, refusals []failover.Refusal) {
	for _, s := range slices.SortedFunc(slices.Values(all), compareTargets) {
		if s.State != replicate.StateStream || !s.Counts {
			continue
		}
		if why := checkTarget(s.Name, s.condition, on); why != nil {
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

// compareTargets orders standbys by the first criteria of an election, and then by how little they
// have left to apply.
func compareTargets(a, b standby) int {
	flaws := func(s standby) []bool {
		c := s.condition
		return []bool{c.Lagged, c.Full, s.secondChoice, c.Sick != "", c.Slow()}
	}
	return cmp.Or(slices.CompareFunc(flaws(a), flaws(b), falseFirst), cmp.Compare(b.Applied, a.Applied), cmp.Compare(a.Name, b.Name))
}

func falseFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

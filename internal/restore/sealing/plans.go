package sealing

import (
	"slices"
	"time"

	"repld/internal/group/restore/rules"
	"repld/internal/operate/admin"
	"repld/internal/recovery"
	"repld/wal"
)

const maxPlans = 64

// rememberPlan stores a plan with a relative time, whose copy has the given end.
func (s *Service) rememberPlan(target admin.RestoreTarget, end wal.Position) error {
	plan := admin.RestorePlan{Target: target, End: end, Made: time.Now(), History: s.o.History(s.o.Data)}
	return s.updateLedger(func(l rules.Ledger) rules.Ledger {
		l.Plans = append(recentPlans(l, plan.History), plan)
		l.Plans = l.Plans[max(0, len(l.Plans)-maxPlans):]
		return l
	})
}

func recentPlans(l rules.Ledger, history string) []admin.RestorePlan {
	return slices.DeleteFunc(slices.Clone(l.Plans), func(p admin.RestorePlan) bool {
		return p.History != history || time.Since(p.Made) > recovery.PlanLifetime
	})
}

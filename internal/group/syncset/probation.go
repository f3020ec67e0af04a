package syncset

import (
	"slices"
	"time"

	"repld/replicate"
)

// probation holds the standbys that were removed for being slow or silent, and when each was last
// seen to be late. Over a lossy link such a standby catches up now and then, and would stall writes
// again each time that the set grew back to it (R34).
type probation map[string]time.Time

// maxProbation limits how long a standby must keep up, because writes have fewer copies meanwhile.
const maxProbation = 5 * time.Second

func (p probation) begin(standbys []string) {
	for _, name := range standbys {
		p[name] = time.Now()
	}
}

func (p probation) has(standby string) bool {
	_, found := p[standby]
	return found
}

// reviewProbation releases the standbys that have kept up for ShrinkAfter. It also releases those
// that are lost, because a restart or a full disk explains their absence.
func (s *Manager) reviewProbation() {
	period := min(s.o.ShrinkAfter, maxProbation)
	for name, lateAt := range s.probation {
		keepsUp := func(p replicate.StandbyStatus) bool {
			return p.Name == name && p.Counts && p.Behind <= max(period/4, catchUpWindow)
		}
		switch {
		case s.isLost(name):
			delete(s.probation, name)
		case s.o.Suspected(name) || !slices.ContainsFunc(s.o.Sender.Standbys(), keepsUp):
			s.probation[name] = time.Now()
		case time.Since(lateAt) >= period:
			delete(s.probation, name)
		}
	}
}

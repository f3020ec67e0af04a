package syncset

import (
	"slices"
	"time"

	"repld/replicate"
)

// probation holds the standbys that were removed for being slow or silent. Over a lossy link such a
// standby catches up now and then, and would stall writes again each time that the set grew back to
// it (R34).
type probation map[string]*probationState

type probationState struct {
	lateAt     time.Time // when it was last seen to be late
	releasedAt time.Time // zero while the probation lasts
	repeats    int       // each doubles the time for which it must keep up
}

// These limit how long a standby must keep up, because writes have fewer copies meanwhile.
const (
	maxProbation = 5 * time.Second
	maxRepeats   = 3
	repeatWindow = 10 * time.Second // after a release, in which a removal is a repeat
)

func (p probation) begin(standbys []string) {
	for _, name := range standbys {
		next := &probationState{lateAt: time.Now()}
		if last := p[name]; last != nil && time.Since(last.releasedAt) < repeatWindow {
			next.repeats = min(last.repeats+1, maxRepeats)
		}
		p[name] = next
	}
}

func (p probation) has(standby string) bool {
	return p[standby] != nil && p[standby].releasedAt.IsZero()
}

// observe releases a standby that has not been late for period, or longer after repeats.
func (st *probationState) observe(late bool, period time.Duration) {
	switch {
	case !st.releasedAt.IsZero():
	case late:
		st.lateAt = time.Now()
	case time.Since(st.lateAt) >= period<<st.repeats:
		st.releasedAt = time.Now()
	}
}

// reviewProbation releases the standbys that have kept up for ShrinkAfter. It also releases those
// that are lost, because a restart or a full disk explains their absence.
func (s *Manager) reviewProbation() {
	period := min(s.o.ShrinkAfter, maxProbation)
	for name, st := range s.probation {
		keepsUp := func(p replicate.StandbyStatus) bool {
			return p.Name == name && p.Counts && p.Behind <= max(period/4, catchUpWindow)
		}
		late := s.o.Suspected(name) || s.o.Unsteady(name) ||
			!slices.ContainsFunc(s.o.Sender.Standbys(), keepsUp)
		st.observe(late, period)
		if s.isLost(name) {
			delete(s.probation, name)
		}
	}
}

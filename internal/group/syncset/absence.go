package syncset

import (
	"fmt"
	"slices"
	"time"

	"repld/replicate"
)

// catchUpWindow bounds how much longer than usual writes wait when the set grows.
const catchUpWindow = 100 * time.Millisecond

// absences returns a sentence for each of members that cannot be required to acknowledge now.
func (s *Manager) absences(members []string) (all []string) {
	for _, name := range members {
		if condition := s.outUntil(name); condition != "" {
			all = append(all, name+" is out until "+condition)
		}
	}
	return all
}

// outUntil returns what must happen before a member can return to the set, or "" if it can. That
// depends only on the present, so a member returns as soon as the cause has gone (R36).
func (s *Manager) outUntil(name string) string {
	stream := slices.DeleteFunc(s.o.Sender.Standbys(), func(p replicate.StandbyStatus) bool {
		return p.Name != name || p.Purpose != replicate.Follow
	})
	roundTrip, maxRoundTrip := s.o.RoundTrip(name)
	// Under load, even a healthy standby is behind by its round trip and two syncs.
	usual := roundTrip + 2*time.Duration(s.o.Condition(name).SyncTime)
	maxLag := catchUpWindow + min(usual, s.o.ShrinkAfter/2)
	switch {
	case s.o.ProvenDead(name), len(stream) == 0 && s.o.Suspected(name):
		return "it answers: start or reconnect it"
	case s.o.DiskBlocked(name):
		return "its disk has space: see its alarm"
	case len(stream) == 0 || !stream[0].Counts:
		return "it replicates from this node and has a complete copy"
	case s.isLate(name) && roundTrip > maxRoundTrip:
		return fmt.Sprintf("it answers within the %d ms that the lease allows (now %d ms): check the "+
			"network", maxRoundTrip.Milliseconds(), roundTrip.Milliseconds())
	case s.isLate(name), s.silentSinceChange(name):
		return "it answers in time: check its host and the network"
	case stream[0].Behind > maxLag:
		return fmt.Sprintf("it is at most %d ms behind (now %d ms)",
			maxLag.Milliseconds(), stream[0].Behind.Milliseconds())
	}
	return ""
}

// silentSinceChange reports whether a standby has not acknowledged the set in force. In an idle
// group it still has every record, but growing the set back to it would block the next write.
func (s *Manager) silentSinceChange(standby string) (silent bool) {
	s.o.Commit.InspectRule(func(r *replicate.CommitRule) { silent = !r.Knows(standby) })
	return silent
}

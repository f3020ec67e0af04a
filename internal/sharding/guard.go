package sharding

import (
	"sync/atomic"

	"repld/internal/group"
)

// Guard refuses the clients of a member that has no slots configured but has received a slot
// record.
type Guard struct {
	Group   *group.Group
	cleared atomic.Uint64 // an epoch in which no record can arrive
}

// Check is like CheckNoSlots, but cheap enough for every request. A nil Guard refuses nothing.
func (g *Guard) Check() error {
	if g == nil {
		return nil
	}
	epoch := uint64(g.Group.Fence.Epoch())
	if epoch == g.cleared.Load() {
		return nil
	}
	// Only an active with slots writes the record, and only while the group has no keys. Keys of an
	// earlier epoch prove nothing: a standby may not have applied their deletion yet.
	final := g.Group.Active()
	if !final && uint64(g.Group.State.Applied().Epoch) == epoch {
		keys, _ := g.Group.KeyCounts() // after an error, the next request checks again
		final = len(keys) > 0
	}
	text, found, err := readRecord(g.Group)
	if found {
		return missingSlotsError(text)
	}
	if err == nil && final { // the request itself reports a state that cannot be read
		g.cleared.Store(epoch)
	}
	return nil
}

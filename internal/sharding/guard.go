package sharding

import (
	"sync/atomic"

	"repld/internal/group"
	"repld/internal/kv"
	"repld/internal/redis/backend"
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

// KeyGuard limits the writes of a single node that has the data of a shard but no slots, such as a
// promoted log-shipping standby. A key of another slot would be invisible once the data is in a
// sharded cluster again. The zero value is ready for use under the sequencer's lock.
type KeyGuard struct {
	read   bool   // the record does not change without configured slots
	stored *claim // nil if the data is not that of a shard
}

// Check refuses a record that stores such a key.
func (g *KeyGuard) Check(t *kv.Txn) error {
	if !g.read {
		text, found, err := t.Setting(recordSetting)
		if found {
			g.stored, _, err = decodeRecord(text)
		}
		if err != nil {
			return err
		}
		g.read = true
	}
	if g.stored == nil || !t.StoresOutside(&g.stored.slots) {
		return nil
	}
	return backend.Errorf("ERR", "this copy of shard %s stores only keys of slots %s in database 0; "+
		"write the key to the group that has its slot", g.stored.group, &g.stored.slots)
}

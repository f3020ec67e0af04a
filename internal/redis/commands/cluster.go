package commands

import (
	"bytes"
	"slices"

	"repld/internal/base/slots"
	"repld/internal/redis/resp"
)

// KeySlot accumulates the hash slot of the keys of one or more commands.
type KeySlot struct {
	Slot    slots.Slot // of the first key
	HasKeys bool
	Mixed   bool // the keys are in several slots
}

// Add includes the keys and shard channels of a command, or of the command that it wraps.
func (k *KeySlot) Add(t *Table, cmd *Command, args [][]byte) {
	switch cmd, args := t.Unwrap(cmd, args); {
	case cmd == nil:
	case cmd.Has(PubSub) && cmd.Keys == Key1:
		k.addKey(args[1])
	case cmd.Has(PubSub) && cmd.Keys == KeysAll:
		for _, channel := range args[1:] {
			k.addKey(channel)
		}
	default:
		cmd.EachKey(args, func(i int, _ KeyAccess) bool { k.addKey(args[i]); return true })
	}
}

func (k *KeySlot) addKey(key []byte) {
	if slot := slots.Of(key); !k.HasKeys {
		k.Slot, k.HasKeys = slot, true
	} else if slot != k.Slot {
		k.Mixed = true
	}
}

// ClusterMode reports whether the server speaks the Redis Cluster protocol.
func (s *Shared) ClusterMode() bool { return s.OwnsSlot != nil }

// slotRefusal returns the error reply for a script's command whose keys are not in the script's
// slot, or "". That is the slot of the declared keys, or else of the first key that was used.
func (r *scriptRun) slotRefusal(cmd *Command, args [][]byte) string {
	shared := r.outer.Shared
	if !shared.ClusterMode() {
		return ""
	}
	if !r.slot.HasKeys {
		r.slot.Add(shared.Table, r.outer.Cmd, r.outer.Args)
	}
	keys := r.slot
	keys.Add(shared.Table, cmd, args)
	switch {
	case keys.Mixed:
		return "ERR Script attempted to access keys that do not hash to the same slot"
	case keys.HasKeys && !shared.OwnsSlot(keys.Slot):
		return "ERR Script attempted to access a non local key in a cluster node"
	}
	r.slot = keys
	return ""
}

// checkSortPatterns refuses, in cluster mode, the patterns of SORT that may read another slot.
func (c *Call) checkSortPatterns(by []byte, get [][]byte) error {
	if !c.Shared.ClusterMode() {
		return nil
	}
	leavesSlot := func(pattern []byte) bool {
		prefix, _, readsKeys := bytes.Cut(pattern, []byte{'*'})
		slot, fixed := slots.OfPrefix(prefix)
		return readsKeys && (!fixed || slot != slots.Of(c.Args[1]))
	}
	option := "BY"
	if !leavesSlot(by) {
		if option = "GET"; !slices.ContainsFunc(get, leavesSlot) {
			return nil
		}
	}
	if c.Shared.Version.Before(resp.Redis74) {
		return c.Fail("ERR " + option + " option of SORT denied in Cluster mode.")
	}
	return c.Fail("ERR " + option + " option of SORT denied in Cluster mode when keys formed by the pattern may be in different slots.")
}

// failInClusterMode refuses an operation on another database, because cluster mode has only one.
func (c *Call) failInClusterMode(operation string) error {
	return c.Fail("ERR " + operation + " is not allowed in cluster mode")
}

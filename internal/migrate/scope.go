package migrate

import (
	"errors"
	"fmt"

	"repld/internal/base/slots"
	"repld/internal/redis/commands"
	"repld/internal/redis/rdb"
	"repld/internal/redis/rdbconv"
)

// keyScope decides which keys of a source the group stores. The zero value takes all.
type keyScope struct {
	group *slots.Set // the group's slots; nil unless it is in cluster mode
	shard *slots.Set // the source's slots; nil unless it is a shard of a Redis Cluster
}

// groupScope fails while a group in cluster mode may not serve its slots.
func (i *Importer) groupScope() (s keyScope, err error) {
	if i.o.Slots == nil {
		return s, nil
	}
	if s.group, err = i.o.Slots(); err != nil {
		return s, fmt.Errorf("cannot import before the group serves its slots (see replctl slots status): %w", err)
	}
	return s, nil
}

func (s keyScope) owns(slot slots.Slot) bool { return s.group == nil || s.group.Contains(slot) }

func (s keyScope) ownsAll() bool { return s.group == nil || s.group.Len() == slots.Count }

var errOneDatabase = errors.New("cluster mode has only database 0")

// admit reports whether to store a key. It returns false without an error only if another group
// imports the key from the same shard.
func (s keyScope) admit(db int, slot slots.Slot) (bool, error) {
	switch {
	case db != 0 && s.group != nil:
		return false, errOneDatabase
	case s.shard != nil && !s.shard.Contains(slot):
		return false, fmt.Errorf("%w: the shard has a key of slot %d", errSlotsChanged, slot)
	case s.shard == nil && !s.owns(slot):
		return false, fmt.Errorf("its slot %d belongs to another group; import the file into each group with --group NAME --leave-out", slot)
	}
	return s.owns(slot), nil
}

// admitPart is admit for a part of an RDB file. It also refuses what repld cannot store.
func (s keyScope) admitPart(p *rdb.Part) (bool, error) {
	if why := rdbconv.RejectReason(p); why != "" {
		return false, errors.New(why)
	}
	return s.admit(p.DB, slots.Of(p.Key))
}

// admitCommand is admit for a write in a replication stream. A shard's write without keys, such as
// FLUSHALL, is refused because it would affect the data of other shards.
func (s keyScope) admitCommand(loader *rdbconv.Loader, c command) (bool, error) {
	if s.shard == nil && s.ownsAll() {
		return s.admit(c.db, 0)
	}
	if len(c.args) > 1 && commands.EqualFold(c.args[0], "script") { // from Redis before 7.0
		return commands.EqualFold(c.args[1], "load"), nil // a flush would affect other shards
	}
	keys := loader.KeySlot(c.args)
	if !keys.HasKeys || keys.Mixed {
		return false, errors.New("it is unknown, or not limited to one slot. " + startOver)
	}
	return s.admit(c.db, keys.Slot)
}

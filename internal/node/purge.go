package node

import (
	"context"
	"time"

	"repld/internal/redis/saves"
)

// purgeHost gives a purge what the node has besides its group.
type purgeHost struct{ n *Node }

func (h purgeHost) Resharding() bool { return h.n.reshard.Unfinished() }

func (h purgeHost) Saves() bool {
	return h.n.saver != nil && h.n.saver.SavesAtStop(saves.SaveIfConfigured)
}

func (h purgeHost) Save(ctx context.Context) error { return h.n.saver.Save(ctx) }

func (h purgeHost) RedisCopies(before time.Time) (dir string, paths []string, err error) {
	if h.n.o.Redis == nil {
		return "", nil, nil
	}
	paths, err = h.n.o.Redis.Dir.CopiesBefore(before)
	return h.n.o.Redis.Dir.Path, paths, err
}

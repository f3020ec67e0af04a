package group

import (
	"repld/internal/redis/feed"
	"repld/wal"
)

var _ feed.Source = (*Group)(nil)

// Changes implements feed.Source.
func (g *Group) Changes() (log *wal.Log, visible wal.Position) { return g.Log, g.State.Applied() }

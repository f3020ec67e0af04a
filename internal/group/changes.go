package group

import (
	"repld/internal/redis/backend"
	"repld/internal/redis/psyncserver"
	"repld/internal/redis/rdbconv"
	"repld/wal"
)

var (
	_ psyncserver.Source = (*clientBackend)(nil)
	_ backend.Importer   = (*clientBackend)(nil)
)

// Changes implements feed.Source.
func (g *Group) Changes() (log *wal.Log, visible wal.Position) { return g.Log, g.State.Applied() }

// UnexpiredView implements psyncserver.Source.
func (b *clientBackend) UnexpiredView() (psyncserver.View, error) {
	v, err := b.View(rdbconv.LoadTime)
	if err != nil {
		return nil, err
	}
	return v.(*readView), nil
}

// SentinelUpstream implements backend.Importer.
func (b *clientBackend) SentinelUpstream() (backend.Upstream, bool) {
	return b.Importer.SentinelUpstream()
}

// BeginCutOver implements backend.Importer.
func (b *clientBackend) BeginCutOver() { b.Importer.BeginCutOver() }

// CheckReplicasAllowed implements psyncserver.Source.
func (b *clientBackend) CheckReplicasAllowed() error { return b.Importer.Leads() }

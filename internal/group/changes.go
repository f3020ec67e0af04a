package group

import (
	"repld/internal/redis/backend"
	"repld/internal/redis/replica"
	"repld/internal/redis/transfer"
	"repld/wal"
)

var (
	_ replica.Source   = (*forClients)(nil)
	_ backend.Importer = (*forClients)(nil)
)

// Changes implements feed.Source.
func (g *Group) Changes() (log *wal.Log, visible wal.Position) { return g.Log, g.State.Applied() }

// Whole implements replica.Source.
func (b *forClients) Whole() (replica.View, error) {
	v, err := b.View(transfer.Timeless)
	if err != nil {
		return nil, err
	}
	return v.(*readView), nil
}

// Watched implements backend.Importer.
func (b *forClients) Watched() (backend.Upstream, bool) { return b.Intake.Watched() }

// BeginCutOver implements backend.Importer.
func (b *forClients) BeginCutOver() { b.Intake.BeginCutOver() }

// Leads implements replica.Source.
func (b *forClients) Leads() error { return b.Intake.Leads() }

package node

import (
	"repld/internal/group"
	"repld/internal/migrate"
	"repld/internal/redis/backend"
	"repld/internal/redis/psyncserver"
	"repld/internal/redis/rdbconv"
)

// serverBackend is the group's backend, extended with replication from and to Redis.
type serverBackend struct {
	*group.Backend
	importer *migrate.Importer
}

// The server discovers these optional interfaces at run time.
var (
	_ psyncserver.Source      = (*serverBackend)(nil)
	_ backend.Importer        = (*serverBackend)(nil)
	_ backend.ReceiptChecker  = (*serverBackend)(nil)
	_ backend.ContactReporter = (*serverBackend)(nil)
)

// UnexpiredView implements psyncserver.Source.
func (b *serverBackend) UnexpiredView() (psyncserver.View, error) {
	v, err := b.View(rdbconv.LoadTime)
	if err != nil {
		return nil, err
	}
	return v.(*group.View), nil
}

// CheckReplicasAllowed implements psyncserver.Source.
func (b *serverBackend) CheckReplicasAllowed() error { return b.importer.CheckReplicasAllowed() }

// SentinelUpstream implements backend.Importer.
func (b *serverBackend) SentinelUpstream() (backend.Upstream, bool) {
	return b.importer.SentinelUpstream()
}

// BeginCutOver implements backend.Importer.
func (b *serverBackend) BeginCutOver() { b.importer.BeginCutOver() }

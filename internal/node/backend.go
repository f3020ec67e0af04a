package node

import (
	"cmp"
	"context"
	"time"

	"repld/internal/group"
	"repld/internal/migrate"
	"repld/internal/redis/backend"
	"repld/internal/redis/feed"
	"repld/internal/redis/psyncserver"
	"repld/internal/redis/rdbconv"
	"repld/internal/sharding"
	"repld/wal"
)

// serverBackend is the group's backend, extended with replication from and to Redis.
type serverBackend struct {
	*group.Backend
	exporter
	importer   *migrate.Importer
	reshard    backend.Resharder
	guard      *sharding.Guard
	restricted *restrictions
}

// The server discovers these optional interfaces at run time.
var (
	_ feed.Source             = (*serverBackend)(nil)
	_ psyncserver.Source      = (*serverBackend)(nil)
	_ backend.Importer        = (*serverBackend)(nil)
	_ backend.ReceiptChecker  = (*serverBackend)(nil)
	_ backend.ContactReporter = (*serverBackend)(nil)
)

// View implements backend.Backend.
func (b *serverBackend) View(now time.Time) (backend.View, error) {
	if err := b.guard.Check(); err != nil {
		return nil, err
	}
	return b.Backend.View(now)
}

// Submit implements backend.Backend.
func (b *serverBackend) Submit(ctx context.Context, fn func(backend.Sequence) error, done func(wal.LSN, error)) {
	if err := b.guard.Check(); err != nil {
		done(0, err)
		return
	}
	b.Backend.Submit(ctx, fn, done)
}

// UnexpiredView implements psyncserver.Source.
func (b *serverBackend) UnexpiredView() (psyncserver.View, error) {
	if err := b.checkGate(); err != nil {
		return nil, err
	}
	v, err := b.View(rdbconv.LoadTime)
	if err != nil {
		return nil, err
	}
	return v.(*group.View), nil
}

// CheckReplicasAllowed implements psyncserver.Source.
func (b *serverBackend) CheckReplicasAllowed() error {
	return cmp.Or(b.checkGate(), b.importer.CheckReplicasAllowed())
}

// checkGate refuses Redis replicas behind a gate. Sessions check the gate for their commands.
func (b *serverBackend) checkGate() error {
	if g := b.reshard.Gate(); g != nil {
		return backend.Errorf("NOMASTERLINK", "%s", g.Message)
	}
	return nil
}

// SentinelUpstream implements backend.Importer.
func (b *serverBackend) SentinelUpstream() (backend.Upstream, bool) {
	return b.importer.SentinelUpstream()
}

// Migrating implements backend.Importer.
func (b *serverBackend) Migrating() bool { return b.restricted.any() || b.reshard.Gate() != nil }

// BeginCutOver implements backend.Importer.
func (b *serverBackend) BeginCutOver() { b.importer.BeginCutOver() }

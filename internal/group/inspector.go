package group

import (
	"context"
	"time"

	"repld/internal/kv"
	"repld/internal/operate/settings"
	"repld/internal/redis/backend"
)

// LocalView implements [backend.Inspector].
func (b *Backend) LocalView(now time.Time) (backend.LocalView, error) {
	v, err := b.openView(now)
	if err != nil {
		return nil, err
	}
	return v, nil
}

// Details implements [backend.Inspector].
func (b *Backend) Details() backend.Details {
	sent := b.sender.Totals()
	d := backend.Details{
		DiskFull: b.seq.DiskFull(), SwitchingOver: b.handover.InProgress(), WatchedKeys: b.seq.WatchedKeys(),
		Electable: b.o.Mode == settings.ModeHot && b.fence.State().Voter, Priority: b.o.Failover.Priority,
		LogStart: b.log.Start().LSN + 1, LogBudget: int64(b.o.WAL.Retain),
		Totals: backend.Totals{
			ExpiredKeys: b.expirer.ExpiredKeyCount(), ExpiredFields: b.expirer.ExpiredFieldCount(),
			EvictedKeys: b.evictor.EvictedKeyCount(),
			FullSyncs:   sent.Snapshots, PartialSyncs: sent.Resumed, FailedPartialSyncs: sent.FailedResumes,
			ReplicationInput: b.receiver.BytesReceived(), ReplicationOutput: sent.Bytes,
		},
	}
	v, err := b.openView(time.Now())
	if err == nil {
		_ = v.Close() // it holds no snapshot
	}
	d.Loading = err != nil || (b.o.StandbyReads && !b.store.Complete())
	if history, err := b.log.Epochs(); err == nil && len(history.List) > 0 {
		last := history.List[len(history.List)-1]
		d.PreviousEpoch, d.EpochStart = last.After.Epoch, last.After.LSN+1
	}
	return d
}

// WhileStateIsOpen runs a long read, whose context ends when the state is to be replaced or closed.
func (g *Group) WhileStateIsOpen(ctx context.Context, read func(context.Context) error) error {
	return g.State.Use(ctx, func(ctx context.Context, _ *kv.Store) error { return read(ctx) })
}

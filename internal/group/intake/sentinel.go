package intake

import (
	"context"

	"repld/internal/redis/backend"
)

// Watched is that of a backend.Importer.
func (i *Intake) Watched() (up backend.Upstream, ok bool) {
	s := i.source.Load()
	if s == nil || s.Announce == "" || !i.o.Active() {
		return up, false
	}
	return backend.Upstream{Addr: s.Addr, Linked: i.state.linked.Load(), Offset: i.state.committed.Load()}, true
}

// BeginCutOver is that of a backend.Importer. A Sentinel reads no answer: it waits until INFO calls this node a master.
func (i *Intake) BeginCutOver() {
	select {
	case i.asked <- struct{}{}:
	default:
	}
}

// obey does the cut-overs that Sentinels ask for.
func (i *Intake) obey(ctx context.Context) {
	for {
		select {
		case <-i.asked:
		case <-ctx.Done():
			return
		}
		done := i.o.Audit("REPLICAOF NO ONE: cut-over")
		done(i.CutOver(ctx, "", func(step string) { i.o.Logger.Info("cut-over progress", "step", step) }))
	}
}

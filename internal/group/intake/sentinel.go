package intake

import (
	"context"

	"repld/internal/redis/backend"
)

// Watched implements backend.Importer.
func (i *Intake) Watched() (up backend.Upstream, ok bool) {
	s := i.source.Load()
	if s == nil || s.Announce == "" || !i.o.Active() {
		return up, false
	}
	return backend.Upstream{Addr: s.Addr, Linked: i.state.linked.Load(), Offset: i.state.committed.Load()}, true
}

// BeginCutOver implements backend.Importer. It returns no result, because Sentinel ignores the
// reply and waits until INFO reports this node as a master.
func (i *Intake) BeginCutOver() {
	select {
	case i.asked <- struct{}{}:
	default:
	}
}

// serveSentinelRequests runs the cut-overs that Sentinels request.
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

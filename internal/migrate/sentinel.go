package migrate

import (
	"context"

	"repld/internal/redis/backend"
)

// SentinelUpstream implements backend.Importer.
func (i *Importer) SentinelUpstream() (up backend.Upstream, ok bool) {
	s := i.source.Load()
	if s == nil || s.Announce == "" || !i.o.Active() {
		return up, false
	}
	return backend.Upstream{Addr: s.Addr, Linked: i.state.linked.Load(), Offset: i.state.committed.Load()}, true
}

// BeginCutOver implements backend.Importer. It returns no result, because Sentinel ignores the
// reply and waits until INFO reports this node as a master.
func (i *Importer) BeginCutOver() {
	select {
	case i.cutOverRequests <- struct{}{}:
	default:
	}
}

// serveSentinelRequests runs the cut-overs that Sentinels request.
func (i *Importer) serveSentinelRequests(ctx context.Context) {
	for {
		select {
		case <-i.cutOverRequests:
		case <-ctx.Done():
			return
		}
		done := i.o.Audit("REPLICAOF NO ONE: cut-over")
		done(i.CutOver(ctx, "", func(step string) { i.o.Logger.Info("cut-over progress", "step", step) }))
	}
}

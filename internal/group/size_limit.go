package group

import (
	"context"
	"fmt"

	"repld/internal/group/eviction"
)

// peerSizeLimit returns the size limit in a node's configuration.
const peerSizeLimit = "/peer/v1/size-limit"

func (g *builder) newEvictor() *eviction.Evictor {
	return eviction.New(eviction.Options{
		Limit: SizeLimit(g.o.Limits, g.o.Evict), PeerLimits: g.peerSizeLimits, Seq: g.Seq, State: g.State, Now: g.clocks.Now,
		Active: g.Self.Active, Suspended: g.importer.ExpirySuspended, Evicted: g.notifier.keyEvicted,
		RecencyBytes: int64(g.o.State.Cache) / 8,
		Quiescence:   g.o.quiescence, Alarms: g.Alarms, Logger: g.logger,
	})
}

func (g *builder) handleSizeLimit(context.Context, struct{}) (eviction.Limit, error) {
	return g.evictor.Configured(), nil
}

func (g *builder) peerSizeLimits(ctx context.Context) (map[string]eviction.Limit, error) {
	limits := map[string]eviction.Limit{}
	for _, peer := range g.o.DataPeers() {
		var l eviction.Limit
		if err := g.Peers.Call(ctx, peer, peerSizeLimit, nil, &l); err != nil {
			return nil, fmt.Errorf("node %s is down or must be upgraded: %w", peer, err)
		}
		limits[peer] = l
	}
	return limits, nil
}

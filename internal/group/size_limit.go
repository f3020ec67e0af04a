package group

import (
	"context"
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

	"repld/internal/group/eviction"
	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/internal/operate/doctor"
)

// peerSizeLimit returns the size limit in a node's configuration.
const peerSizeLimit = "/peer/v1/size-limit"

func (g *Group) newEvictor() *eviction.Evictor {
	return eviction.New(eviction.Options{
		Limit: SizeLimit(g.o.Limits, g.o.Evict), PeerLimits: g.peerSizeLimits, Seq: g.Seq, State: g.State, Now: g.clocks.Now,
		Active: g.Active, Suspended: g.importer.ExpirySuspended, Evicted: g.notifier.keyEvicted,
		Activity: g.o.activity, Alarms: g.Alarms, Logger: g.logger,
	})
}

// ReloadSizeLimit replaces the configured [SizeLimit].
func (g *Group) ReloadSizeLimit(l eviction.Limit) { g.evictor.Reload(l) }

func (g *Group) handleSizeLimit(context.Context, struct{}) (eviction.Limit, error) {
	return g.evictor.Configured(), nil
}

func (g *Group) peerSizeLimits(ctx context.Context) (map[string]eviction.Limit, error) {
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

// sizeStatus returns the applied limit and size, or the zero value if the state is unavailable.
func (g *Group) sizeStatus() kv.SizeStatus {
	st, err := g.State.Acquire()
	if err != nil {
		return kv.SizeStatus{}
	}
	defer g.State.Release()
	size, err := st.SizeStatus()
	if err != nil {
		g.logger.Warn("failed to read the size limit", "error", err)
	}
	return size
}

// sizeLimitStatus is sizeStatus for the admin API. It returns nil if there is no limit.
func (g *Group) sizeLimitStatus() *admin.SizeLimitStatus {
	size := g.sizeStatus()
	if !size.Limit.IsSet() {
		return nil
	}
	return &admin.SizeLimitStatus{
		Limit: size.Limit.Bytes, Used: size.Bytes, Counting: !size.Complete(),
		EvictKeys: size.Limit.Keys, EvictDatabases: size.Limit.Databases, Evicted: g.evictor.EvictedKeyCount(),
	}
}

// diagnoseSizeLimit compares the limit with this node's disk.
func (g *Group) diagnoseSizeLimit() []admin.Finding {
	disk, err := g.o.FS.GetDiskUsage(g.o.Dir)
	if err != nil {
		return nil // the file system does not report its size
	}
	space := int64(disk.AvailBytes) + g.Store.StateDiskBytes() + g.Log.Bytes() - int64(g.o.WAL.Retain)
	return doctor.CheckSizeLimit(g.o.Name, max(g.sizeStatus().Limit.Bytes, g.evictor.Configured().Bytes), space)
}

func emitSizeLimitMetrics(s *admin.SizeLimitStatus, out chan<- prometheus.Metric) {
	if s == nil {
		return
	}
	emit := func(name, help string, kind prometheus.ValueType, v float64) {
		out <- prometheus.MustNewConstMetric(NewMetricDesc(name, help), kind, v)
	}
	emit("size_limit_bytes", "the value of limits.size that is in force", prometheus.GaugeValue, float64(s.Limit))
	emit("size_used_bytes", "size of the data as limits.size counts it", prometheus.GaugeValue, float64(s.Used))
	emit("evicted_keys_total", "keys that this node has evicted", prometheus.CounterValue, float64(s.Evicted))
}

package group

import (
	"repld/internal/group/api"
	"repld/internal/group/peers"
	"repld/internal/group/store"
	"repld/wal"
)

// ClusterView returns the view of all nodes that a data node or a witness has through others.
func (o *Options) ClusterView(others *peers.Client) api.Cluster {
	c := api.Cluster{
		Name:         o.Cluster,
		Node:         o.Name,
		Slots:        o.Slots,
		Nodes:        o,
		Record:       o.membershipRecord,
		Peers:        others,
		DiagnoseHost: o.DiagnoseHost,
	}
	if o.Group != Default {
		c.Group = o.Group
	}
	return c
}

func (g *builder) apiSettings() api.Settings {
	o := g.o
	return api.Settings{
		Node:              o.Name,
		Incarnation:       g.node.Identity.Incarnation,
		Version:           o.Version,
		Started:           g.started,
		FS:                o.FS,
		Dir:               o.Dir,
		DivergedDir:       g.Path(store.DivergedDir),
		HasPeers:          len(o.Peers) > 0,
		HasArchive:        o.Archive.Enabled(),
		ExplicitPlacement: o.ExplicitPlacement,
		Mode:              string(o.Mode),
		FailoverMode:      string(o.Failover.Mode),
		ApplyDelay:        o.ApplyDelay,
		CheckpointEvery:   o.Checkpoints.Every,
		DigestRate:        int64(o.Limits.DigestRate),
		LogBudget:         int64(o.WAL.Retain),
		SegmentBytes:      int64(o.WAL.SegmentSize),
		DiskReserve:       int64(o.Disk.Reserve),
		Pending:           o.Pending,
	}
}

func (g *builder) bindReporter() {
	*g.status = api.Reporter{
		Memory:            g.o.Memory,
		Settings:          g.apiSettings(),
		Cluster:           g.o.ClusterView(g.Peers),
		Self:              g.Self,
		Store:             g.Store,
		Commit:            g.Commit,
		Phases:            g.phases,
		Hold:              g.Hold,
		Evictor:           g.evictor,
		Size:              g.backend.sizeStatus,
		Closed:            g.importer.Closed,
		Sender:            g.Sender,
		Receiver:          g.Receiver,
		ServesStandbys:    func() bool { return g.writer.serving.epoch() != 0 },
		Source:            g.Follower.Target,
		Upgrader:          g.Upgrader,
		Fence:             g.Fence,
		Raft:              g.Raft,
		Voter:             g.Voter,
		Probe:             g.probe,
		Maintenance:       g.Maintenance,
		Schedule:          g.Schedule,
		Quiescence:        g.o.quiescence,
		LeaseOptional:     g.leases.leaseOptional,
		MajorityAlive:     g.Voter.MajorityAlive,
		ShrinkDeferred:    g.Voter.ShrinkDeferred,
		LeaseHealthy:      g.leases.healthy,
		Eligibility:       g.Survey.eligibility,
		StandbyLease:      g.backend.standbyLeaseStatus,
		AddForecast:       g.Survey.addForecast,
		Archiver:          g.Archiver,
		Comparer:          g.Comparer,
		Seeder:            g.seeder,
		Shipper:           g.ship,
		Verifier:          g.verifier,
		Drills:            g.Drills,
		Alarms:            g.Alarms,
		Hooks:             g.hooks,
		Load:              g.node.Load,
		ResidentMemory:    g.node.ResidentMemory,
		History:           new(api.LoadHistory),
		AwaitedSalvage:    g.AwaitedSalvage,
		SalvageLog:        g.Salvage.LogStatus,
		Unacknowledged:    func(d wal.Diverged) bool { return g.node.Origin.Unacknowledged(g.Log, d) },
		Backlogs:          g.jobs.Backlogs,
		CertificateExpiry: g.node.CertificateExpiry,
	}
	g.metrics = api.Collector{
		Status:   g.status,
		Forecast: g.Survey.forecast.Load,
		Scrub:    g.Scrub,
		Repairs:  g.Repairs,
		Clocks:   g.clocks,
		Events:   g.events,
		Jobs:     g.jobs,
		Seq:      g.Seq,
	}
}

func (g *builder) bindHandlers() {
	g.handlers = &api.Handlers{
		Settings:    g.status.Settings,
		Cluster:     g.status.Cluster,
		Self:        g.Self,
		Status:      g.status,
		Fence:       g.Fence,
		Runner:      g.Runner,
		Promoter:    g.promoter,
		Handover:    g.Handover,
		Schedule:    g.Schedule,
		Maintenance: g.Maintenance,
		Voter:       g.Voter,
		Members:     g.Members,
		Membership:  g.membership,
		Upgrader:    g.Upgrader,
		Store:       g.Store,
		Commit:      g.Commit,
		Hold:        g.Hold,
		History:     g.History,
		Salvage:     g.Salvage,
		Keys:        g.Keys,
		Archiver:    g.Archiver,
		Seeder:      g.seeder,
		Shipper:     g.ship,
		Verifier:    g.verifier,
		Drills:      g.Drills,
		Busy:        g.digests.Busy,
		Events:      g.events,
		Logger:      g.logger,
	}
	g.admin = g.handlers.NewServer(g.o.Logger)
}

package group

import (
	"context"

	"repld/internal/group/alarms"
	"repld/internal/group/store"
	"repld/internal/operate/admin"
)

// Task is a long-running goroutine of a node or a group.
type Task struct {
	Name string
	Run  func(context.Context) error
	End  func() error // called after Run is canceled; may be nil
}

// listTasks returns the result of [Group.Tasks].
func (g *builder) listTasks() (role, services []Task) {
	disk := g.newDiskWatcher()
	role = []Task{
		{Name: "digests", Run: g.digests.Run},
		{Name: "pause guard", Run: func(ctx context.Context) error { return g.Guard.Run(ctx, g.o.quiescence) }},
		{Name: "applier", Run: g.Store.RunApplier},
		{Name: "role runner", Run: g.Runner.Run, End: g.writer.stop},
	}
	services = []Task{
		{Name: "token store", Run: g.runTokenStore},
		{Name: "follower", Run: g.Follower.run},
		{Name: "gossip", Run: g.Gossip.run},
		{Name: "role tracker", Run: g.Roles.Run},
		{Name: "size limit", Run: g.evictor.RunLimitUpdates},
		{Name: "background jobs", Run: g.jobs.Run},
		{Name: "import", Run: g.importer.Run},
		{Name: "disk space reclamation", Run: disk.RunReclaimer},
		{Name: "log trimming", Run: g.Store.RunLogTrimmer},
		{Name: "cache warming", Run: func(ctx context.Context) error { return g.Store.KeepWarm(ctx, g.o.quiescence) }},
		{Name: "scrub", Run: g.Scrub.Run},
		{Name: "disk space", Run: disk.Run},
		g.o.DiskHealthTask(&g.PeerPositions.Disk, g.Log, g.Voter, g.Alarms),
		{Name: "archiver", Run: g.Archiver.Run},
		{Name: "scheduled backups", Run: g.Archiver.RunSchedule},
		{Name: "undone writes", Run: g.Salvage.Run},
		{Name: "restore of keys", Run: g.Keys.Run},
		{Name: "archive comparison", Run: g.Comparer.Run},
		{Name: "checkpoints", Run: g.Store.RunCheckpoints},
		{Name: "checkpoint digests", Run: g.Store.RunDigests},
		{Name: "state flushes", Run: func(ctx context.Context) error { return g.Store.BoundReplay(ctx, g.o.quiescence) }},
		{Name: "drills", Run: g.Drills.Run},
		{Name: "hooks", Run: g.hooks.Run},
		{Name: "watchdog", Run: func(ctx context.Context) error {
			return store.WatchLogStalls(ctx, g.Log, g.o.Limits.Stall, g.o.quiescence)
		}},
		{Name: "commit timeout", Run: func(ctx context.Context) error { return g.Seq.TimeOutWaiters(ctx, g.o.Limits.CommitTimeout) }},
	}
	switch {
	case g.ship != nil:
		services = append(services, Task{Name: "log shipping", Run: g.single.followArchive})
	case len(g.o.OtherNodes()) == 0 && !g.o.autoFailover():
		services = append(services, Task{Name: "serving alone", Run: g.single.serveAlone})
	}
	if g.o.Resource != nil {
		services = append(services, Task{Name: "resource", Run: g.Gate.resource.run})
	}
	if g.o.SmallFootprint && g.o.quiescence != nil {
		services = append(services, Task{Name: "quiescence", Run: g.quiesceAlone})
	}
	if len(g.o.Peers) == 0 {
		return role, append(services, Task{Name: "load history", Run: g.status.SampleAlone})
	}
	if g.o.StandbyLease {
		services = append(services, Task{Name: "standby lease", Run: g.holder.Run})
	}
	monitor := alarms.NewClusterMonitor(g.o.Name, g.Alarms, func(ctx context.Context) admin.ClusterStatus {
		return g.status.ClusterStatus(ctx, false)
	}, g.Voter.Suspects, g.o.quiescence)
	return role, append(services, []Task{
		{Name: "chain heads", Run: g.verifier.WatchPeerLogHashes},
		{Name: "self-verification", Run: g.verifier.Run},
		{Name: "sync set", Run: g.syncSet.Run},
		{Name: "peers", Run: func(ctx context.Context) error { return g.o.SyncMeshPeers(ctx, g.Peers.Mesh) }},
		{Name: "membership changes", Run: g.membership.Run},
		{Name: "scheduled switchover", Run: g.Schedule.Run},
		{Name: "application probe", Run: g.probe.Run},
		{Name: "peer positions", Run: g.PeerPositions.Run},
		{Name: "peer identities", Run: g.monitor.watchPeerIdentities},
		{Name: "promotion blockers", Run: g.blockers.run},
		{Name: "failure detector", Run: g.Voter.Run},
		{Name: "heartbeats", Run: g.Voter.RunHeartbeats},
		{Name: "paths", Run: func(ctx context.Context) error { return g.Voter.RunPathSelection(ctx, g.Alarms) }},
		{Name: "cluster monitor", Run: monitor.Run},
	}...)
}

// runTokenStore runs this node's member of the token's Raft log, if there is one.
func (g *builder) runTokenStore(ctx context.Context) error {
	if g.Raft == nil {
		<-ctx.Done()
		return nil
	}
	return g.Raft.Run(ctx)
}

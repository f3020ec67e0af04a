package group

import (
	"context"
	"fmt"
	"time"

	"repld/failover"
	"repld/internal/group/alarms"
	"repld/internal/group/store"
	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
)

// Task is a long-running goroutine of a node or a group.
type Task struct {
	Name string
	Run  func(context.Context) error
	End  func() error // called after Run is canceled; may be nil
}

// Tasks returns the group's goroutines in start order. They stop in reverse order. The role tasks
// start before any peer session does.
func (g *Group) Tasks() (role, services []Task) {
	disk := g.newDiskWatcher()
	role = []Task{
		{Name: "digests", Run: g.digests.Run},
		{Name: "pause guard", Run: func(ctx context.Context) error { return g.Guard.Run(ctx, g.o.activity) }},
		{Name: "applier", Run: g.Store.RunApplier},
		{Name: "role runner", Run: g.Runner.Run, End: g.stopWriter},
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
		{Name: "cache warming", Run: func(ctx context.Context) error { return g.Store.KeepWarm(ctx, g.o.activity) }},
		{Name: "scrub", Run: g.Scrub.Run},
		{Name: "disk space", Run: disk.Run},
		{Name: "archiver", Run: g.Archiver.Run},
		{Name: "scheduled backups", Run: g.Archiver.RunSchedule},
		{Name: "checkpoints", Run: g.Store.RunCheckpoints},
		{Name: "drills", Run: g.Drills.Run},
		{Name: "hooks", Run: g.hooks.Run},
		{Name: "watchdog", Run: func(ctx context.Context) error {
			return store.WatchLogStalls(ctx, g.Log, g.o.Limits.Stall, g.o.activity)
		}},
		{Name: "commit timeout", Run: func(ctx context.Context) error { return g.Seq.TimeOutWaiters(ctx, g.o.Limits.CommitTimeout) }},
	}
	switch {
	case g.ship != nil:
		services = append(services, Task{Name: "log shipping", Run: g.followArchive})
	case len(g.o.OtherNodes()) == 0 && !g.o.autoFailover():
		services = append(services, Task{Name: "serving alone", Run: g.serveAlone})
	}
	if g.o.Resource != nil {
		services = append(services, Task{Name: "resource", Run: g.Gate.resource.run})
	}
	if len(g.o.Peers) == 0 {
		return role, services
	}
	monitor := alarms.NewClusterMonitor(g.o.Name, g.Alarms, func(ctx context.Context) admin.ClusterStatus { return g.ClusterStatus(ctx, false) }, g.Voter.Suspects, g.o.activity)
	return role, append(services, []Task{
		{Name: "chain heads", Run: g.verifier.WatchPeerLogHashes},
		{Name: "self-verification", Run: g.verifier.Run},
		{Name: "sync set", Run: g.syncSet.Run},
		{Name: "peers", Run: func(ctx context.Context) error { return g.o.SyncMeshPeers(ctx, g.Peers.Mesh) }},
		{Name: "membership changes", Run: g.membership.Run},
		{Name: "scheduled switchover", Run: g.Schedule.Run},
		{Name: "application probe", Run: g.probe.Run},
		{Name: "peer positions", Run: g.PeerPositions.Run},
		{Name: "peer identities", Run: g.watchPeerIdentities},
		{Name: "promotion blockers", Run: g.blockers.run},
		{Name: "failure detector", Run: g.Voter.Run},
		{Name: "heartbeats", Run: g.Voter.RunHeartbeats},
		{Name: "paths", Run: func(ctx context.Context) error { return g.Voter.RunPathSelection(ctx, g.Alarms) }},
		{Name: "cluster monitor", Run: monitor.Run},
	}...)
}

// PeerConnected notifies the group that a session with a peer was established.
func (g *Group) PeerConnected() {
	g.Roles.Refresh()
	g.Gossip.onPeerConnected()
}

// ObserveReplyLatency records the duration of a write's reply phase. It implements
// server.Options.OnReply.
func (g *Group) ObserveReplyLatency(d time.Duration) { g.phases.ObserveReply(d) }

// MarkStopping marks this node as shutting down. It will not accept writes again.
func (g *Group) MarkStopping() { g.stopping.Store(true) }

// SetWriteRefusal sets the error that writes receive while this node is not the active.
func (g *Group) SetWriteRefusal(why error) { g.Seq.SetRefusalError(why) }

// CloseIdlePeerConns closes the idle connections used for calls to other nodes.
func (g *Group) CloseIdlePeerConns() {
	g.Peers.Close()
	g.witnesses.Close()
}

// StartAsStandby starts this node as a standby of the holder named in its epoch file. A node
// without peers has no node to follow; see serveAlone.
func (g *Group) StartAsStandby() {
	if len(g.o.Peers) > 0 {
		g.Follower.follow(g.Holder())
	}
}

// runTokenStore runs this node's member of the token's Raft log, if there is one.
func (g *Group) runTokenStore(ctx context.Context) error {
	if g.Raft == nil {
		<-ctx.Done()
		return nil
	}
	return g.Raft.Run(ctx)
}

// SetHooks replaces the configured hooks.
func (g *Group) SetHooks(o settings.Hooks) { g.hooks.SetOptions(o) }

// SetServer sets the Redis server that is notified of changes.
func (g *Group) SetServer(clients Server) { g.notifier.server.Store(&clients) }

// watchPeerIdentities monitors handshakes that fail because of a node's identity. A standby that is
// refused as a clone cannot know what the other process acknowledged in its name, so it ceases to
// be a data voter until it has followed an active again (R11).
func (g *Group) watchPeerIdentities(ctx context.Context) error {
	return g.Members.WatchIdentities(ctx, g.Peers.Mesh, g.Alarms, g.o.activity, func() {
		if g.Runner.Role() != failover.RoleStandby || !g.Fence.Voter() || g.Receiver.Status().Running {
			return
		}
		if err := g.SetDataVoter(false); err != nil {
			g.node.Fail(fmt.Errorf("epoch file: %w", err))
		}
	}, func() {
		g.settingsWriter.updateFormerVotersAlarm()
		g.resumeWithMajority()
		g.membership.RefreshIntent()
		g.updateSeedingAlarms()
	})
}

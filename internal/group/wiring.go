package group

import (
	"github.com/prometheus/client_golang/prometheus"

	"repld/failover"
	"repld/internal/base/chanmutex"
	"repld/internal/group/diskspace"
	"repld/internal/group/drill"
	"repld/internal/group/expiry"
	"repld/internal/group/switchover"
	"repld/internal/group/syncset"
	"repld/wal"
)

// Each function in this file creates one component and passes it only the dependencies that it
// needs. None of them starts a goroutine.

func (g *Group) newDiskWatcher() *diskspace.Watcher {
	return diskspace.New(diskspace.Options{
		FS:         g.o.FS,
		Dir:        g.o.Dir,
		Reserve:    int64(g.o.Disk.Reserve),
		Store:      g.Store,
		Seq:        g.Seq,
		HoldStream: g.Follower.SetSuspended,
		Activity:   g.o.activity,
		Alarms:     g.Alarms,
		Logger:     g.logger,
		ActiveFull: func() bool {
			active, heard := g.Voter.LastHeartbeat(g.RemoteEpochHolder())
			return heard && active.Full
		},
	})
}

func (g *Group) newExpirer() *expiry.Expirer {
	return expiry.New(expiry.Options{
		Seq:           g.Seq,
		State:         g.State,
		Now:           g.clocks.Now,
		Suspended:     g.importer.ExpirySuspended,
		Remove:        g.notifier.expireKey,
		FieldsRemoved: g.notifier.fieldsExpired,
		Retained:      g.History.RetainedRows,
	})
}

func (g *Group) newSyncSet() *syncset.Manager {
	return syncset.New(syncset.Options{
		Node:          g.o.Name,
		Shrinks:       g.mayStartWithSmallerSyncSet,
		ShrinkAfter:   g.o.Sync.ShrinkAfter,
		StepDown:      g.o.Failover.StepDown,
		Timeout:       g.o.Limits.CommitTimeout,
		Log:           g.Log,
		Commit:        g.Commit,
		Sender:        g.Sender,
		Fence:         g.Fence,
		Token:         g.Token,
		Lease:         g.Lease,
		Members:       g.Members,
		Activity:      g.o.activity,
		Active:        g.Active,
		MajorityLease: g.leaseNeedsMajority,
		Suspected:     g.Voter.Suspected,
		Configured:    g.nextEpochSyncSet,
		Alarms:        g.Alarms,
		Events:        g.events,
		Logger:        g.logger,
	})
}

// openSwitchover creates both sides of a switchover and loads any scheduled switchover.
func (g *Group) openSwitchover() (err error) {
	g.successor = switchover.NewTarget(switchover.TargetOptions{
		Node:       g.o.Name,
		Log:        g.Log,
		Fence:      g.Fence,
		Runner:     g.Runner,
		PrePromote: g.prePromote.run,
		CheckTail:  g.Scrub.CheckTail,
		Logger:     g.logger,
	})
	g.Handover = switchover.NewSource(switchover.SourceOptions{
		Node:         g.o.Name,
		Nodes:        g.dataNodes,
		K:            g.o.Sync.K,
		Store:        g.Store,
		Fence:        g.Fence,
		Runner:       g.Runner,
		Sender:       g.Sender,
		Peers:        g.Peers,
		Hooks:        g.hooks,
		Active:       g.Active,
		Suspected:    g.Voter.Suspected,
		SecondChoice: g.isFallbackStandby,
		Logger:       g.logger,
	})
	g.Schedule, err = g.Handover.OpenSchedule(switchover.ScheduleOptions{
		FS:     g.o.FS,
		Dir:    g.dir,
		Alone:  len(g.o.Peers) == 0,
		Events: g.events,
	})
	return err
}

func (g *Group) openHold() error {
	g.Hold = &applyHold{
		promoting:    func() bool { return g.Role() != failover.RoleStandby && g.Fence.Holder() == g.o.Name },
		node:         g.o.Name,
		fs:           g.o.FS,
		dir:          g.dir,
		store:        g.Store,
		active:       g.Active,
		alarms:       g.Alarms,
		logger:       g.logger,
		stopSnapshot: g.stopSnapshot,
	}
	return g.Hold.open()
}

func (g *Group) newWriteGate() *writeGate {
	serves := func() bool { return g.Active() && (g.leases.leaseOptional() || g.Voter.RenewLease(g.Lease)) }
	return &writeGate{
		node:     g.o.Name,
		notifier: &g.notifier,
		roles:    g.Roles,
		resource: &resourceState{
			resource:   g.o.Resource,
			serves:     serves,
			alarms:     g.Alarms,
			logger:     g.logger,
			gateClosed: make(chan struct{}, 1),
		},
	}
}

func (g *Group) newGossip() *gossip {
	return &gossip{
		o:             g.o,
		peers:         g.Peers,
		fence:         g.Fence,
		runner:        g.Runner,
		voter:         g.Voter,
		guard:         g.Guard,
		sender:        g.Sender,
		receiver:      g.Receiver,
		follower:      g.Follower,
		active:        g.Active,
		majorityLease: g.leaseNeedsMajority,
		observe:       g.observeEpoch,
		peerConnected: make(chan struct{}, 1),
		confirming:    chanmutex.New(),
	}
}

// Metrics returns the group's Prometheus collector.
func (g *Group) Metrics() prometheus.Collector {
	return metrics{
		status:   g.NodeStatus,
		forecast: &g.forecast,
		active:   g.Active,
		log:      g.Log,
		state:    g.State,
		phases:   g.phases,
		scrub:    g.Scrub,
		repairs:  g.Repairs,
		clocks:   g.clocks,
		jobs:     g.jobs,
		seq:      g.Seq,
	}
}

// newDrillRunner creates this node's drill runner.
func (g *Group) newDrillRunner() *drill.Runner {
	o := drill.Options{
		Node:    g.o.Name,
		Cluster: g.o.Cluster,
		Group:   g.o.Group,
		Others:  len(g.o.Peers),
		FS:      g.o.FS,
		Dir:     g.o.Dir,
		Reserve: int64(g.o.Disk.Reserve),
		Every:   g.o.Drill.Every,
		Command: g.o.Drill.Command,
		Timeout: g.o.Drill.Timeout,
		RTO:     g.o.Objectives.RTO,
		RPO:     g.o.Objectives.RPO,
		Stage:   g.o.Drill.Stage,
		Store:   g.Store,
		Log: wal.Options{
			SegmentBytes:  int64(g.o.WAL.SegmentSize),
			MaxFrameBytes: g.o.WAL.MaxFrameBytes,
		},
		Peers:  g.Peers,
		Host:   g,
		Open:   func(s drill.Sandbox) (drill.ForkedNode, error) { return g.node.Fork(g.o, s) },
		Alarms: g.Alarms,
		Events: g.events,
		Logger: g.logger,
	}
	if g.o.autoFailover() {
		o.Detect = g.o.Heartbeat.Suspect
	}
	return drill.New(o)
}

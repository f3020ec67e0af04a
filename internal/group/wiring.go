package group

import (
	"context"
	"fmt"
	"slices"
	"time"

	"repld/failover"
	"repld/internal/archive"
	"repld/internal/base/chanmutex"
	"repld/internal/group/background"
	"repld/internal/group/conversion"
	"repld/internal/group/diskspace"
	"repld/internal/group/drill"
	"repld/internal/group/election"
	"repld/internal/group/eviction"
	"repld/internal/group/expiry"
	"repld/internal/group/healthcheck"
	"repld/internal/group/keyrestore"
	"repld/internal/group/purge"
	"repld/internal/group/switchover"
	"repld/internal/group/syncset"
	"repld/internal/kv"
	"repld/internal/recovery"
	"repld/replicate"
	"repld/wal"
)

// Each function in this file creates one component and passes it only the dependencies that it
// needs. None of them starts a goroutine.

func (g *builder) newDiskWatcher() *diskspace.Watcher {
	return diskspace.New(diskspace.Options{
		FS:         g.o.FS,
		Group:      g.o.Group,
		Remedy:     g.o.fullStandbyRemedy(),
		Siblings:   g.o.Siblings,
		Dir:        g.o.Dir,
		Reserve:    int64(g.o.Disk.Reserve),
		Lazy:       g.o.SmallFootprint,
		Store:      g.Store,
		Seq:        g.Seq,
		HoldStream: g.Follower.SetSuspended,
		Quiescence: g.o.quiescence,
		Alarms:     g.Alarms,
		Logger:     g.logger,
		Reseeding:  g.seeder.AwaitsSnapshot,
		Follows:    func() bool { return g.Self.RemoteEpochHolder() != "" || g.ship.Shipping() },
		ActiveDown: func() bool { return g.Voter.Suspected(g.Self.RemoteEpochHolder()) },
		ActiveFull: func() bool {
			active, heard := g.Voter.LastHeartbeat(g.Self.RemoteEpochHolder())
			return heard && active.Full
		},
	})
}

func (g *builder) newExpirer() *expiry.Expirer {
	deletes := func() bool { return g.Self.Active() && !g.importer.ExpirySuspended() }
	return expiry.New(expiry.Options{
		Seq:           g.Seq,
		State:         g.State,
		Now:           g.backend.expiryTime,
		Keeper:        &kv.ExpiryKeeper{Now: g.clocks.Now, Deletes: deletes},
		Suspended:     g.importer.ExpirySuspended,
		Remove:        g.notifier.expireKey,
		FieldsRemoved: g.notifier.fieldsExpired,
		Retained:      g.Salvage.RetainedRows,
		KnowsRetained: g.Salvage.KnowsRetainedRows,
	})
}

func (g *builder) newSyncSet() *syncset.Manager {
	return syncset.New(syncset.Options{
		Node:          g.o.Name,
		Shrinks:       g.policy.mayStartWithSmallerSyncSet,
		ShrinkAfter:   g.o.Sync.ShrinkAfter,
		MajorityAlive: g.Voter.MajorityAlive,
		SetDeferred:   g.Voter.SetShrinkDeferred,
		ShrinkOnLoss:  g.o.ShrinkOnLoss,
		StepDown:      g.o.Failover.StepDown,
		Timeout:       g.o.Limits.CommitTimeout,
		Log:           g.Log,
		Commit:        g.Commit,
		Sender:        g.Sender,
		Fence:         g.Fence,
		Token:         g.Token,
		Lease:         g.Lease,
		StandbyLeases: g.ledger,
		Members:       g.Members,
		Quiescence:    g.o.quiescence,
		Active:        g.Self.Active,
		MajorityLease: g.policy.leaseNeedsMajority,
		Suspected:     g.Voter.Suspected,
		Condition:     g.monitor.conditionOf,
		RoundTrip:     g.Voter.RoundTrip,
		ProvenDead:    g.Voter.ProvenDead,
		Silent:        g.Voter.SuspectedByMajority,
		Configured:    g.policy.nextEpochSyncSet,
		Alarms:        g.Alarms,
		Events:        g.events,
		Logger:        g.logger,
		Late:          func(node string) bool { return !g.leases.leaseOptional() && g.Voter.Late(node) },
		DiskBlocked: func(node string) bool {
			b, _ := g.Voter.LastHeartbeat(node)
			return b.Full && !b.Condition().CanAcknowledge(failover.Condition{Full: g.Seq.DiskFull()})
		},
	})
}

// openSwitchover creates both sides of a switchover and loads any scheduled switchover.
func (g *builder) openSwitchover() (err error) {
	g.successor = switchover.NewTarget(switchover.TargetOptions{
		Node:       g.o.Name,
		Log:        g.Log,
		Fence:      g.Fence,
		Runner:     g.Runner,
		MayShrink:  g.policy.mayStartWithSmallerSyncSet,
		PrePromote: g.prePromote.run,
		CheckTail:  g.Scrub.CheckTail,
		Logger:     g.logger,
	})
	g.Handover = switchover.NewSource(switchover.SourceOptions{
		Node:      g.o.Name,
		Nodes:     g.policy.dataNodes,
		K:         g.o.Sync.K,
		Store:     g.Store,
		Fence:     g.Fence,
		Runner:    g.Runner,
		Sender:    g.Sender,
		Peers:     g.Peers,
		Hooks:     g.hooks,
		Active:    g.Self.Active,
		Suspected: g.Voter.Suspected,
		Heartbeat: g.monitor.heartbeatOf,
		Ranking:   g.monitor.ranking,
		Survey:    g.Survey.takeoverInput,
		Logger:    g.logger,
	})
	g.Schedule, err = g.Handover.OpenSchedule(switchover.ScheduleOptions{
		FS:     g.o.FS,
		Dir:    g.dir,
		Alone:  len(g.o.Peers) == 0,
		Events: g.events,
	})
	return err
}

func (g *builder) openHold() error {
	g.Hold = &applyHold{
		promoting:    func() bool { return g.Self.Role() != failover.RoleStandby && g.Fence.Holder() == g.o.Name },
		node:         g.o.Name,
		fs:           g.o.FS,
		dir:          g.dir,
		store:        g.Store,
		active:       g.Self.Active,
		alarms:       g.Alarms,
		logger:       g.logger,
		stopSnapshot: g.Replacer.stopSnapshot,
	}
	return g.Hold.open()
}

func (g *builder) newWriteGate() *writeGate {
	serves := func() bool { return g.Self.Active() && (g.leases.leaseOptional() || g.Voter.RenewLease(g.Lease)) }
	return &writeGate{
		node: g.o.Name,
		seq:  g.Seq, notifier: &g.notifier,
		roles:     g.Roles,
		confirmer: g.confirmer,
		resource: &resourceState{
			resource:   g.o.Resource,
			serves:     serves,
			alarms:     g.Alarms,
			logger:     g.logger,
			gateClosed: make(chan struct{}, 1),
		},
	}
}

func (g *builder) newGossip() *gossip {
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
		active:        g.Self.Active,
		majorityLease: g.policy.leaseNeedsMajority,
		observe:       g.epochs.observe,
		peerConnected: make(chan struct{}, 1),
		confirming:    chanmutex.New(),
	}
}

// newDrillRunner creates this node's drill runner.
func (g *builder) newDrillRunner() *drill.Runner {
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
		Host:   drillHost{g.Self, g.Survey},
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

func (g *builder) historyID() string { return g.Members.Get().HistoryID() }

// nodeLog returns the history that this node can read.
func (g *builder) nodeLog() recovery.NodeLog {
	if !g.o.Archive.Enabled() {
		return recovery.NodeLog{Local: g.Log}
	}
	return recovery.NodeLog{Local: g.Log, Archived: func(ctx context.Context) (archive.Log, error) {
		ar, err := g.Archiver.Open(ctx)
		if err != nil {
			return archive.Log{}, err
		}
		return ar.LogOf(ctx, g.historyID(), g.Log.Start())
	}}
}

func (g *builder) newKeyRestore() *keyrestore.Service {
	return keyrestore.New(keyrestore.Options{
		Node:             g.o.Name,
		FS:               g.o.FS,
		Store:            g.Store,
		Seq:              g.Seq,
		Active:           g.Self.Active,
		Now:              g.clocks.Now,
		Busy:             g.Load.Busy,
		Slots:            g.o.Slots,
		Memory:           g.o.Memory,
		Logger:           g.logger,
		Events:           g.events,
		History:          g.nodeLog(),
		Archive:          g.Archiver.Open,
		HistoryID:        g.historyID,
		Checkpoints:      g.o.Checkpoints,
		ArchiveRetain:    g.o.Archive.Retain,
		LogRetain:        int64(g.o.WAL.Retain),
		DiskReserve:      int64(g.o.Disk.Reserve),
		HasPartialImport: g.importer.HasPartialImport,
		Restored:         g.notifier.keyRestored,
	})
}

func (g *builder) newPurge() *purge.Service {
	return purge.New(purge.Options{
		Node:     g.o.Name,
		Group:    g.o.Group,
		FS:       g.o.FS,
		Dir:      g.o.Dir,
		Archive:  g.o.Archive.Archive,
		Store:    g.Store,
		Seq:      g.Seq,
		Archiver: g.Archiver,
		API:      g.admin,
		Status:   g.status.ClusterStatus,
		Active:   g.Self.Active,
		Shipping: g.ship.Shipping,
		Shipped:  g.ship.AwaitPoll,
		Now:      g.clocks.Now,
		History: func() string {
			h := g.node.Origin.History(g.Log)
			return fmt.Sprint(g.o.Group, g.historyID(), slices.Max(append(slices.Clone(h.Consented), 0)))
		},
		Working: g.jobs.Working,
		Salvage: g.Salvage,
		Compare: g.verifier.Compare,

		AbandonComparisons: g.digests.AbandonComparisons,
		UntilResultExpires: g.expirer.UntilResultExpires,
	})
}

func (g *builder) newScheduler() *background.Scheduler {
	return background.New(background.Options{
		Jobs: slices.Concat(g.evictor.Jobs(), g.expirer.Jobs(), []background.Job{g.converter.Job(), diskspace.CompactionJob(g.State)}),
		Seq:  g.Seq, Active: g.Self.Active, Wake: g.Seq.NearlyFull(), Woken: eviction.JobName,
		Quiescence: g.o.quiescence, Alarms: g.Alarms, Logger: g.logger,
	})
}

func (g *builder) newConverter() *conversion.Driver {
	return conversion.New(conversion.Options{Seq: g.Seq, State: g.State, Active: g.Self.Active})
}

// initFailover creates the group's lease, voter and related components. It starts no goroutines.
func (g *builder) initFailover(mesh *replicate.Mesh) error {
	o, f := g.o, &g.o.Failover
	clock := o.Clock
	g.probe = healthcheck.New(o.Probe, g.logger)
	if err := g.Maintenance.Open(o.FS, g.dir); err != nil {
		return err
	}
	if err := g.PeerPositions.Open(o.FS, g.dir, g.logger); err != nil {
		return err
	}
	g.Lease = election.NewLease(failover.LeaseOptions{
		Voters:   o.PeerNames(),
		Majority: g.policy.leaseNeedsMajority(),
		Length:   failover.Mono(f.Lease),
		Margin:   election.LeaseMargin(f.Lease),
	}, clock, func() election.LeaseSettings {
		return election.LeaseSettings{
			Majority: g.policy.leaseNeedsMajority(),
			Voters:   g.Members.Get().Voting(o.PeerNames()),
			Away:     g.quorum.excludedVoters(),
			Sets:     syncSets(g.Commit),
		}
	}, g.confirmer.Confirmer)
	b := g.elections
	b.fence = g.Fence // election.New asks for the epoch
	voter := o.VoterOptions(mesh, b, g.logger)
	voter.Clocks, voter.Candidate, voter.Foreign = g.clocks, b, g.node.Origin.IsForeignHeartbeat
	voter.Grants = o.StandbyLease
	voter.Tickets = g.confirmer.Confirmer
	v, err := election.New(voter)
	if err != nil {
		return err
	}
	g.Voter = v
	g.Roles.EnableQuiescing(o.quiescence, v.LastAlive)
	g.prePromote = &prePromoteHook{hooks: g.hooks, fence: g.Fence, log: g.Log, active: g.Self.Active}
	g.autoPromoter = &autoPromoter{
		o:         o,
		mayShrink: g.policy.mayStartWithSmallerSyncSet,
		lineage:   g.node.Origin.Lineage(),
		opened:    time.Now(),
		hook:      g.prePromote,
		runner:    g.Runner,
		voter:     v,
		log:       g.Log,
		logger:    g.logger,
	}
	g.leases = &leasePolicy{
		o:             o,
		lease:         g.Lease,
		voter:         v,
		fence:         g.Fence,
		runner:        g.Runner,
		active:        g.Self.Active,
		majorityLease: g.policy.leaseNeedsMajority,
		lossAllowed:   &g.autoPromoter.lossAllowed,
		logger:        g.logger,
	}
	g.leases.clients, g.leases.endClients = context.WithCancel(context.Background())
	g.membership = g.newMembershipManager()
	g.settingsWriter = &settingsWriter{
		o:           o,
		members:     g.Members,
		lease:       g.Lease,
		voter:       v,
		maintenance: g.Maintenance,
		fence:       g.Fence,
		active:      g.Self.Active,
		propagation: g.membership.Propagation,
		alarms:      g.Alarms,
	}
	g.Runner.Subscribe(func(failover.RoleChange) { v.SendHeartbeatsNow() })
	return nil
}

// maintenanceChanged propagates a change of maintenance mode to the lease and the heartbeats.
func (g *builder) maintenanceChanged(on bool) {
	// In maintenance, the operator ensures that no other node serves.
	g.settingsWriter.retireFormerVoters(on)
	g.Lease.ReloadSettings()
	g.Voter.SendHeartbeatsNow()
}

package group

import (
	"context"

	"repld/failover"
	"repld/internal/group/alarms"
	"repld/internal/group/diskhealth"
	"repld/internal/group/election"
	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
	"repld/replicate"
	"repld/wal"
)

// condition describes this node, whose epoch file holds st. Heartbeats and survey answers both
// report it, so it waits neither for the disk nor for a peer.
func (sv *surveyor) condition(st failover.State) failover.Condition {
	replaced := sv.refusedAsReplaced()
	c := failover.Condition{
		Blank:      sv.store.Blank(),
		Incomplete: !st.Voter || replaced,
		Doubt:      !st.Voter && !replaced && sv.store.Recovery.Doubt && !sv.self.doubtSettled.Load(),
		Stateless:  sv.state.MissingReason(),
		Wrong:      sv.state.Wrong(),
		Held:       sv.hold.Info() != nil,
		Lagged:     sv.o.Mode == settings.ModeLagged,
		Copy:       sv.copyProgress(),
		Full:       sv.seq.DiskFull(),
		LowSpace:   sv.store.DiskLow(),
		Exiting:    sv.self.exiting.Load(),
		Stopping:   sv.o.Stopping != nil && sv.o.Stopping(),
		Voteless:   sv.raft != nil && !sv.raft.Votes(),
		Unfit:      admin.ValueOrZero(sv.blockers.hookProblem.Load()),
		Sick:       sv.probe.Failure(),
	}
	c.KeepsDelay = c.Lagged && st.Epoch() > 0 && sv.self.stoppedEpoch.Load() == uint64(st.Epoch())
	return sv.peerPositions.Disk.Describe(c)
}

// copyProgress describes this node's part in the transfer of a snapshot. A transfer that was
// interrupted counts until the next stream shows whether the snapshot is still needed.
func (sv *surveyor) copyProgress() failover.CopyProgress {
	r := sv.receiver.Status()
	seed := admin.ValueOrZero(r.Seeding)
	return failover.CopyProgress{
		Seeding:  r.State == replicate.StateSnapshot && !sv.self.Active(),
		Received: seed.Done,
		Total:    seed.Total,
		Work:     seed.Done + seed.Checked + sv.store.SnapshotWork(),
	}
}

// DiskHealthTask returns the task that observes the disk of a node. A witness has no log.
func (o *Options) DiskHealthTask(
	disk *diskhealth.Monitor, log *wal.Log, voter *election.Voter, registry *alarms.Registry,
) Task {
	return Task{Name: "disk health", Run: func(ctx context.Context) error {
		return disk.Run(ctx, diskhealth.Options{
			Log: log, Stall: o.Limits.Stall, Peers: voter.EachLastHeartbeat,
			SlowPredecessor: voter.SlowPredecessor, Quiescence: o.quiescence, Alarms: registry,
		})
	}}
}

// reportedRole returns the role that peers are told. A node that is exiting will not accept writes
// again, so no candidate has to wait for it.
func (sv *surveyor) reportedRole() failover.Role {
	if sv.self.exiting.Load() {
		return failover.RoleStandby
	}
	return sv.runner.Role()
}

// eligibility judges this node's condition for its status.
func (sv *surveyor) eligibility(st failover.State) *admin.Eligibility {
	c := sv.condition(st)
	reason := func(on failover.Occasion) string {
		return string(admin.ValueOrZero(c.CheckLead(sv.o.Name, on, false)).Reason)
	}
	return &admin.Eligibility{
		ByOperator: reason(failover.ByOperator),
		ByHandOver: reason(failover.ByHandOver),
	}
}

package group

import (
	"context"
	"fmt"
	"os"

	"repld/failover"
	"repld/internal/group/alarms"
	"repld/internal/group/syncset"
	"repld/internal/operate/admin"
	"repld/replicate"
	"repld/wal"
)

// NodeStatus returns this node's row of the status table.
func (g *Group) NodeStatus() admin.NodeStatus {
	st := g.Fence.State()
	s := admin.NodeStatus{
		Node: g.o.Name, Role: g.RoleInEpoch(st), Mode: string(g.o.Mode), ApplyDelay: g.o.ApplyDelay, Incarnation: g.node.Identity.Incarnation,
		Version: g.o.Version, PID: os.Getpid(), Started: g.started, Epoch: st.Epoch(), Holder: st.Holder(), Sync: st.Sync(), Voter: st.Voter,
		Blank: g.SurveyAnswer().Blank, Start: g.Log.Start(), Durable: g.Log.Durable(), End: g.Log.End(), Committed: g.Commit.LSN(),
		LogBytes: g.Log.Bytes(), Degraded: g.Alarms.Get(syncset.AlarmDegraded), Alarms: g.Alarms.List(), AlarmNames: g.Alarms.Names(), CertificateExpiry: g.node.CertificateExpiry(), Token: TokenStatus(g.Raft),
		Failover: g.failoverStatus(),
	}
	s.Clients, _ = g.node.Load()
	s.LogWriteRate, s.BulkRate = g.Store.LogWriteRate(), g.Sender.BulkRate()
	s.SizeLimit = g.sizeLimitStatus()
	s.PendingRestart = g.o.PendingRestart.Get()
	if len(g.o.Peers) > 0 {
		s.Monitor = alarms.MonitorStatus(g.Alarms, len(g.hooks.Options().OnAlarm) > 0)
	}
	if st, err := g.State.Acquire(); err == nil {
		m := st.Metrics()
		s.Applied, s.Keys, s.StateBytes = st.Applied(), m.Keys, int64(m.DiskBytes)
		g.State.Release()
	}
	if saved, err := wal.ListDiverged(g.o.FS, g.Path("diverged")); err == nil {
		s.Diverged = len(saved)
	}
	if g.serving.epoch() != 0 {
		s.Standbys = g.standbyStatuses(s)
		s.NotServing = g.servingProblem(s)
	} else {
		g.fillStandbyStatus(&s)
	}
	if g.ship.Shipping() {
		g.ship.FillStatus(&s)
	}
	s.Hold, s.Archive, s.Checkpoints, s.Verified = g.Hold.Info(), g.Archiver.Status(), checkpointStatus(g.Store.Ring, g.o.Checkpoints.Every), g.verifier.LastResult()
	s.Drill = g.Drills.LastResult()
	s.Format = g.formatStatus()
	g.seeder.FillStatus(&s)
	g.fillResourceStatus(&s)
	s.Lag.ApplyRecords = uint64(s.Durable.LSN - min(s.Applied.LSN, s.Durable.LSN))
	if s.Lag.ApplyRecords > 0 {
		s.Lag.ApplySeconds = g.Store.FrameAgeSeconds(s.Applied.LSN + 1)
	}
	return s
}

// servingProblem returns why this node cannot serve although it is the active, or "". Other causes,
// such as a full disk, have alarms.
func (g *Group) servingProblem(s admin.NodeStatus) string {
	inSync := 0
	for _, standby := range s.Standbys {
		if standby.InSync {
			inSync++
		}
	}
	leased := g.leases.leaseOptional() || g.leases.healthy()
	switch {
	case !g.Active():
	case !leased && len(g.o.Peers) == 0:
		return fmt.Sprintf("it waits for its former voters; if they are stopped for good, run replctl promote %s --allow-data-loss", g.o.Name)
	case !leased:
		return "too few voters confirm its lease; start or reconnect the other nodes"
	case inSync < s.Sync.K:
		return fmt.Sprintf("writes need %d synchronous standbys, and %d are in sync; bring one back, or run replctl promote %s --sync %[2]d", s.Sync.K, inSync, g.o.Name)
	}
	return ""
}

// RoleInEpoch returns the role to report together with the epoch in st. After another node's newer
// epoch is persisted, and before the role state machine learns of it, the gate is closed and
// nothing commits (onEpochAdvanced). The node is then reported as fenced, not as the active of that
// epoch. A new active is reported as a candidate until its gate opens, because it still refuses
// clients.
func (g *Group) RoleInEpoch(st failover.State) string {
	r := g.Runner.Role()
	switch {
	case r != failover.RoleActive:
	case st.Holder() != g.o.Name:
		r = failover.RoleFenced
	case !g.Active():
		r = failover.RoleCandidate
	}
	return string(r)
}

// fillStandbyStatus fills in a standby's replication source, link state and lag.
func (g *Group) fillStandbyStatus(s *admin.NodeStatus) {
	r := g.Receiver.Status()
	s.Source = g.Follower.Target()
	s.Link = "connecting"
	if r.Running {
		s.Link = string(r.State)
	}
	if s.Source == "" {
		s.Link = ""
	}
	if r.Epoch == s.Epoch && r.End > s.Durable.LSN {
		s.Lag.Records = uint64(r.End - s.Durable.LSN)
		if n := uint64(s.Durable.LSN - s.Start.LSN); n > 0 {
			s.Lag.Bytes = int64(float64(s.LogBytes) / float64(n) * float64(s.Lag.Records))
		}
		s.Lag.Seconds = g.Store.FrameAgeSeconds(s.Durable.LSN)
	}
}

// standbyStatuses returns the active's view of each configured standby.
func (g *Group) standbyStatuses(s admin.NodeStatus) []admin.Standby {
	streams := map[string]replicate.StandbyStatus{}
	for _, p := range g.Sender.Standbys() {
		if p.Purpose == replicate.Follow {
			streams[p.Name] = p
		}
	}
	var rows []admin.Standby
	for _, p := range g.o.OtherNodes() {
		if p.Witness {
			continue
		}
		r := admin.Standby{Node: p.Name, State: "down"}
		if st, ok := streams[p.Name]; ok {
			r = admin.Standby{
				Node: p.Name, State: string(st.State), Sent: st.Sent, Durable: st.Durable, Applied: st.Applied,
				InSync: st.Counts && s.Sync.Has(p.Name), LastAck: st.LastAck, Bytes: st.BytesBehind,
			}
		}
		rows = append(rows, r)
	}
	return rows
}

// ClusterStatus collects and summarizes the status of all nodes, or only of this one if local is
// set.
func (g *Group) ClusterStatus(ctx context.Context, local bool) admin.ClusterStatus {
	c := GatherStatus(ctx, g.o, g.NodeStatus(), g.Peers, local)
	if !local && c.ShipSource() == "" { // there is no failover from another cluster
		o := AddTakeoverForecast(&c, g.takeoverInput(ctx, c.Active))
		if was := g.forecast.Swap(&o); (failoverProblems(was) == "") != (failoverProblems(&o) == "") {
			// The cluster monitor gets here every few seconds.
			g.o.activity.Wake() // so that the peers' role trackers poll again
		}
	}
	return c
}

// promoteResult converts a promotion plan to its admin API form.
func (g *Group) promoteResult(p failover.Plan) admin.PromoteResult {
	st := g.Fence.State()
	r := admin.PromoteResult{
		Node: g.o.Name, Allowed: p.Allowed, Epoch: p.Epoch, Previous: st.Epoch(), From: p.Target, Source: p.Source, Sync: p.Next,
		LostFrom: p.Loss.From, LostTo: p.Loss.To, Have: p.Have, Missing: p.Missing, Reasons: p.Reasons,
	}
	if p.Loss != (failover.Loss{}) {
		r.LossSummary = p.Loss.String()
	} else if disputed := g.disputedBy(p); len(disputed) > 0 {
		r.LossSummary = fmt.Sprintf("committed records that only %v still have; see replctl status", disputed)
	}
	if at := g.State.Applied().LSN; p.Target.LSN > at {
		r.Replay = uint64(p.Target.LSN - at)
		r.ReplaySec = g.Store.ReplayTime(at, p.Target.LSN).Seconds()
	}
	return r
}

// failoverStatus returns this node's failure detection and lease status, or nil if it has no peers.
func (g *Group) failoverStatus() *admin.FailoverStatus {
	f := &admin.FailoverStatus{Mode: g.o.Failover.Mode, Paused: g.Maintenance.Status(), Suspects: g.Voter.Suspects(), Sick: g.probe.Failure(), Scheduled: g.Schedule.Get()}
	if len(g.o.Peers) == 0 {
		return nil
	}
	switch {
	case !g.Active():
		f.Waiting = g.Voter.WaitReason()
	case g.leases.leaseOptional():
		f.Lease = "not asked for"
	case g.o.activity.Quiesced() && g.leases.healthy():
		f.Lease = "dozing"
	case g.leases.healthy():
		f.Lease = "live"
	default:
		f.Lease = "lost"
	}
	return f
}

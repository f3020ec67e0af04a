package api

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"repld/failover"
	"repld/failover/raftstore"
	"repld/internal/base/membudget"
	"repld/internal/base/quiesce"
	"repld/internal/group/alarms"
	"repld/internal/group/archiving"
	"repld/internal/group/diskspace"
	"repld/internal/group/drill"
	"repld/internal/group/election"
	"repld/internal/group/eviction"
	"repld/internal/group/healthcheck"
	"repld/internal/group/store"
	"repld/internal/group/switchover"
	"repld/internal/group/syncset"
	"repld/internal/group/verify"
	"repld/internal/group/writes"
	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/internal/operate/hooks"
	"repld/replicate"
	"repld/snapshot"
	"repld/wal"
)

// Reporter describes a data node. It only reads its sources, and is safe for concurrent use. All
// fields are required, unless they say otherwise.
type Reporter struct {
	Settings Settings
	Memory   *membudget.Budget // may be nil
	Cluster  Cluster
	Self     Self

	// Storage and the write path.
	Store   *store.Store
	Commit  *writes.CommitTracker
	Phases  *writes.Phases
	Hold    Hold
	Evictor *eviction.Evictor
	Size    func() kv.SizeStatus // the applied size limit, and the size of the data
	Closed  func() string        // see admin.NodeStatus.Closed

	SalvageLog     func() *admin.SalvageLog
	AwaitedSalvage func() string
	// Unacknowledged reports whether a quarantined range is known to have no acknowledged write.
	Unacknowledged func(wal.Diverged) bool

	// Replication.
	Sender         *replicate.Sender
	Receiver       *replicate.Receiver
	ServesStandbys func() bool   // reports whether this node streams the log of its own epoch
	Source         func() string // returns the node that this one follows, or ""
	Upgrader       Upgrader

	// Failover.
	Fence          *failover.Fence
	Raft           *raftstore.Store // nil with another token store
	Voter          *election.Voter
	Probe          *healthcheck.Probe
	Maintenance    Maintenance
	Schedule       *switchover.Schedule
	Quiescence     *quiesce.Signal // nil if the group never quiesces
	LeaseOptional  func() bool     // reports whether the active serves without a lease
	LeaseHealthy   func() bool     // reports whether it has one, or lacks it only by quiescing
	MajorityAlive  func() bool     // reports whether most voters answer in time for the lease
	ShrinkDeferred func() bool     // reports whether the next command would reduce the sync set
	Eligibility    func(failover.State) *admin.Eligibility
	StandbyLease   func() admin.StandbyLeaseStatus
	// AddForecast adds to a status of all nodes whether one of them would take over (R18).
	AddForecast func(context.Context, *admin.ClusterStatus)

	// Copies and checks.
	Archiver *archiving.Archiver
	Comparer *archiving.Comparer
	Seeder   *archiving.Seeder
	Shipper  *archiving.Shipper // nil without log shipping
	Verifier *verify.Verifier
	Drills   *drill.Runner

	// The process.
	Alarms            *alarms.Registry
	Hooks             *hooks.Runner
	Load              func() (clients int, load admin.NodeLoad)
	ResidentMemory    func() (now, peak uint64)
	History           *LoadHistory
	Backlogs          func() map[string]time.Duration // by background job
	CertificateExpiry func() time.Time
}

// ClusterStatus collects and summarizes the status of all nodes, or only of this one if local is
// set.
func (rp *Reporter) ClusterStatus(ctx context.Context, local bool) admin.ClusterStatus {
	c := rp.Cluster.Status(ctx, rp.NodeStatus(), local)
	if !local || !rp.Settings.HasPeers {
		rp.History.Record(c)
	}
	if !local && c.ShipSource() == "" { // there is no failover from another cluster
		rp.AddForecast(ctx, &c)
	}
	return c
}

// NodeStatus returns this node's row of the status table.
func (rp *Reporter) NodeStatus() admin.NodeStatus {
	st := rp.Fence.State()
	alarmNames, alarmTexts := rp.Alarms.Snapshot()
	s := admin.NodeStatus{
		Node:              rp.Settings.Node,
		Role:              rp.Self.RoleInEpoch(st),
		Mode:              rp.Settings.Mode,
		ApplyDelay:        rp.Settings.ApplyDelay,
		Incarnation:       rp.Settings.Incarnation,
		Version:           rp.Settings.Version,
		PID:               os.Getpid(),
		Started:           rp.Settings.Started,
		Epoch:             st.Epoch(),
		Holder:            st.Holder(),
		Sync:              st.Sync(),
		Voter:             st.Voter,
		Blank:             rp.Store.Blank(),
		Start:             rp.Store.Log.Start(),
		Durable:           rp.Store.Log.Durable(),
		End:               rp.Store.Log.End(),
		Committed:         rp.Commit.LSN(),
		LogBytes:          rp.Store.Log.Bytes(),
		Degraded:          rp.Alarms.Get(syncset.AlarmDegraded),
		Alarms:            alarmTexts,
		AlarmNames:        alarmNames,
		CertificateExpiry: rp.CertificateExpiry(),
		Eligibility:       rp.Eligibility(st),
		StandbyLease:      rp.StandbyLease(),
		Token:             TokenStatus(rp.Raft),
		Failover:          rp.failoverStatus(),
	}
	clients, load := rp.Load()
	s.Clients, s.Load = clients, &load
	load.MemoryBytes, _ = rp.ResidentMemory()
	for _, age := range rp.Backlogs() {
		load.BacklogSeconds = max(load.BacklogSeconds, age.Seconds())
	}
	s.LogWriteRate, s.BulkRate = rp.Store.LogWriteRate(), rp.Sender.BulkRate()
	s.Memory = rp.Memory.Usage()
	s.SizeLimit = rp.sizeLimitStatus()
	pending := rp.Settings.Pending.Get()
	s.PendingReload, s.PendingRestart = pending.Reload, pending.Restart
	if rp.Settings.HasPeers {
		s.Monitor = alarms.MonitorStatus(rp.Alarms, len(rp.Hooks.Options().OnAlarm) > 0)
	}
	if st, err := rp.Store.State.Acquire(); err == nil {
		m := st.Metrics()
		s.Applied, s.Keys, s.StateBytes = st.Applied(), m.Keys, int64(m.DiskBytes)
		load.DiskReads, load.BlockHits, load.BlockMisses = m.Misses, uint64(m.CacheHits), uint64(m.CacheMisses)
		rp.Store.State.Release()
	}
	if saved, err := wal.ListDiverged(rp.Settings.FS, rp.Settings.DivergedDir); err == nil && len(saved) > 0 {
		s.Diverged = len(slices.DeleteFunc(saved, rp.Unacknowledged))
		s.SalvageLog = rp.SalvageLog()
	}
	if rp.ServesStandbys() {
		s.Standbys = rp.standbyStatuses(s)
		s.NotServing = rp.servingProblem(s)
		s.Closed = rp.Closed()
		s.AwaitedSalvage = rp.AwaitedSalvage()
	} else {
		rp.fillStandbyStatus(&s)
	}
	if rp.Shipper.Shipping() {
		rp.Shipper.FillStatus(&s)
	}
	s.Hold, s.Archive, s.Verified = rp.Hold.Info(), rp.Archiver.Status(), rp.Verifier.LastResult()
	s.Checkpoints = checkpointStatus(rp.Store.Ring, rp.Settings.CheckpointEvery)
	s.Drill = rp.Drills.LastResult()
	s.Format = rp.Upgrader.Status()
	rp.Seeder.FillStatus(&s)
	rp.fillResourceStatus(&s)
	s.Lag.ApplyRecords = uint64(s.Durable.LSN - min(s.Applied.LSN, s.Durable.LSN))
	if s.Lag.ApplyRecords > 0 {
		s.Lag.ApplySeconds = rp.Store.FrameAgeSeconds(s.Applied.LSN + 1)
	}
	return s
}

// servingProblem returns why this node cannot serve although it is the active, or "". Other causes,
// such as a full disk, have alarms.
func (rp *Reporter) servingProblem(s admin.NodeStatus) string {
	inSync := 0
	for _, standby := range s.Standbys {
		if standby.InSync {
			inSync++
		}
	}
	leased := rp.LeaseOptional() || rp.LeaseHealthy()
	switch {
	case !rp.Self.Active():
	case !leased && !rp.Settings.HasPeers:
		return fmt.Sprintf("it waits for its former voters; if they are stopped for good, run replctl promote %s "+
			"--allow-data-loss", rp.Settings.Node)
	case !leased && !rp.MajorityAlive():
		return "too few voters confirm its lease; start or reconnect the other nodes"
	case inSync < s.Sync.K && !rp.ShrinkDeferred():
		return fmt.Sprintf("writes need %d synchronous standbys, and %d are in sync; bring one back, or run replctl "+
			"promote %s --sync %[2]d", s.Sync.K, inSync, rp.Settings.Node)
	case !leased:
		return "too few synchronous standbys confirm its lease in time; check them and the network, " +
			"or raise failover.lease and heartbeat.suspect"
	}
	return ""
}

// fillStandbyStatus fills in a standby's replication source, link state and lag.
func (rp *Reporter) fillStandbyStatus(s *admin.NodeStatus) {
	r := rp.Receiver.Status()
	s.Source = rp.Source()
	s.Link = "connecting"
	if r.Running {
		s.Link = string(r.State)
	}
	if s.Source == "" {
		s.Link = ""
	}
	var end wal.LSN
	if r.Epoch == s.Epoch {
		end = r.End
	}
	// The notices on the log stream wait behind the frames, but heartbeats do not.
	if b, _ := rp.Voter.LastHeartbeat(s.Source); b.Role == failover.RoleActive && b.Epoch == s.Epoch {
		end = max(end, b.End)
	}
	if end > s.Durable.LSN {
		s.Lag.Records = uint64(end - s.Durable.LSN)
		s.Lag.Bytes = missingBytes(r, s.Lag.Records, rp.Store.Log.Segments())
		s.Lag.Seconds = rp.Store.FrameAgeSeconds(s.Durable.LSN)
	}
}

// missingBytes estimates what a standby has yet to receive: the rest of its snapshot, or else
// records as large as those in its segments, whose files are larger than their frames.
func missingBytes(r replicate.ReceiverStatus, records uint64, segments []wal.SegmentInfo) int64 {
	if r.Seeding != nil {
		return r.Seeding.Total - r.Seeding.Done
	}
	var bytes, stored float64
	for _, s := range segments {
		bytes += float64(s.Bytes)
		stored += float64(s.Last + 1 - s.First)
	}
	if stored == 0 {
		return 0
	}
	return int64(bytes / stored * float64(records))
}

// standbyStatuses returns the active's view of each configured standby.
func (rp *Reporter) standbyStatuses(s admin.NodeStatus) []admin.Standby {
	streams := map[string]replicate.StandbyStatus{}
	for _, p := range rp.Sender.Standbys() {
		if p.Purpose == replicate.Follow {
			streams[p.Name] = p
		}
	}
	var rows []admin.Standby
	for _, p := range rp.Cluster.Nodes.OtherNodes() {
		if p.Witness {
			continue
		}
		r := admin.Standby{Node: p.Name, State: "down"}
		if st, ok := streams[p.Name]; ok {
			r = admin.Standby{
				Node: p.Name, State: string(st.State), Sent: st.Sent, Durable: st.Durable, Applied: st.Applied,
				InSync: st.Counts && s.Sync.Has(p.Name), LastAck: st.LastAck, Bytes: st.BytesBehind,
				Seconds: st.Behind.Seconds(),
			}
		}
		rows = append(rows, r)
	}
	return rows
}

// failoverStatus returns this node's failure detection and lease status, or nil if it has no peers.
func (rp *Reporter) failoverStatus() *admin.FailoverStatus {
	f := &admin.FailoverStatus{
		Mode:      rp.Settings.FailoverMode,
		Paused:    rp.Maintenance.Status(),
		Suspects:  rp.Voter.Suspects(),
		Sick:      rp.Probe.Failure(),
		Scheduled: rp.Schedule.Get(),
	}
	if !rp.Settings.HasPeers {
		return nil
	}
	switch {
	case !rp.Self.Active():
		f.Waiting = rp.Voter.WaitReason()
	case rp.LeaseOptional():
		f.Lease = "not asked for"
	case rp.Quiescence.Quiesced() && rp.LeaseHealthy():
		f.Lease = "dozing"
	case rp.LeaseHealthy():
		f.Lease = "live"
	default:
		f.Lease = "lost"
	}
	return f
}

// fillResourceStatus fills in the use of the file system and the latency counters.
func (rp *Reporter) fillResourceStatus(s *admin.NodeStatus) {
	if u, err := rp.Settings.FS.GetDiskUsage(rp.Settings.Dir); err == nil {
		s.DiskUsedBytes, s.DiskFreeBytes = int64(u.UsedBytes), int64(u.AvailBytes)
	}
	log := rp.Store.Log.Stats()
	s.Fsyncs = admin.Timing{Count: log.Syncs, Seconds: log.SyncTime.Seconds()}
	s.Commits.Count, s.Commits.Seconds = rp.Phases.Commits()
}

// checkpointStatus returns the status of the checkpoint ring, or nil if it is unused.
func checkpointStatus(ring *snapshot.Ring, every time.Duration) *admin.CheckpointStatus {
	all := ring.List()
	if len(all) == 0 && every <= 0 {
		return nil
	}
	s := &admin.CheckpointStatus{Count: len(all), Every: every}
	if len(all) > 0 {
		s.Newest, s.Created = all[0].Position, all[0].Created
	}
	s.Extra, _ = ring.Extra() // report 0 on error instead of failing the status
	return s
}

// sizeLimitStatus returns the size limit that is in force, or nil if there is none.
func (rp *Reporter) sizeLimitStatus() *admin.SizeLimitStatus {
	size := rp.Size()
	if !size.Limit.IsSet() {
		return nil
	}
	return &admin.SizeLimitStatus{
		Limit: size.Limit.Bytes, Used: size.Bytes, Counting: !size.Complete(),
		EvictPolicy: string(size.Limit.Policy),
		EvictKeys:   size.Limit.Keys, EvictDatabases: size.Limit.Databases, Evicted: rp.Evictor.EvictedKeyCount(),
	}
}

// Ready returns nil if this node is the active, or a streaming standby that is a data voter, so
// that another node can be stopped. Otherwise it returns the reason.
func (rp *Reporter) Ready() error {
	r := rp.Receiver.Status()
	switch {
	case rp.Self.Active():
		return nil
	case !r.Running:
		return fmt.Errorf("node %s is %s and is not replicating from any node", rp.Settings.Node, rp.Self.Role())
	case r.State != replicate.StateStream || !rp.Fence.State().Voter:
		return fmt.Errorf("node %s is still catching up and is not an in-sync standby yet", rp.Settings.Node)
	}
	return nil
}

// EstimateNewCopy predicts the seeding of an empty node that is configured like this one.
func (rp *Reporter) EstimateNewCopy() *admin.CopyEstimate {
	s := rp.NodeStatus()
	bytes, log := s.StateBytes, 2*rp.Settings.SegmentBytes
	if s.Start.LSN == 0 { // it copies the log instead of a snapshot
		bytes, log = 0, log+s.LogBytes+diskspace.Unflushed(s.LogBytes, s.StateBytes)
		for _, segment := range rp.Store.Log.Segments() {
			bytes += segment.Bytes
		}
	}
	return admin.EstimateCopy(s, bytes, snapshot.SpaceNeeded(s.StateBytes, diskspace.Headroom(rp.Settings.DiskReserve))+
		rp.Settings.DiskReserve+log)
}

// TokenStatus returns this node's view of the token's Raft log, or nil if s is nil.
func TokenStatus(s *raftstore.Store) *admin.TokenVoter {
	if s == nil {
		return nil
	}
	st := s.Status()
	return &admin.TokenVoter{
		Started: st.Started, WaitingFor: st.Waits, Leader: st.Leader, Voters: st.Voters,
		Rev: st.Rev, Stale: st.Stale, Dir: st.Dir,
	}
}

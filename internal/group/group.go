package group

import (
	"log/slog"
	"sync/atomic"
	"time"

	"repld/failover"
	"repld/failover/raftstore"
	"repld/internal/group/alarms"
	"repld/internal/group/archiving"
	"repld/internal/group/background"
	"repld/internal/group/clocks"
	"repld/internal/group/conversion"
	"repld/internal/group/drill"
	"repld/internal/group/election"
	"repld/internal/group/eviction"
	"repld/internal/group/expiry"
	"repld/internal/group/healthcheck"
	"repld/internal/group/history"
	"repld/internal/group/membership"
	"repld/internal/group/origin"
	"repld/internal/group/peers"
	"repld/internal/group/repair"
	"repld/internal/group/store"
	"repld/internal/group/switchover"
	"repld/internal/group/syncset"
	"repld/internal/group/verify"
	"repld/internal/group/writes"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/internal/operate/hooks"
	"repld/replicate"
	"repld/wal"
)

// Group is one replicated log with its state and its epoch. It holds the components and implements
// the operations that involve several of them. Components do not reference the Group; each receives
// only its own dependencies (open.go, wiring.go, election_adapter.go).
//
// Four adapters expose the group: host to the role state machine, electionAdapter to the voter,
// Backend to client sessions, and API to operators.
type Group struct {
	o       *Options
	node    NodeDeps
	dir     string
	started time.Time

	// Logging, alarms and operator hooks.
	logger     *slog.Logger
	Alarms     *alarms.Registry
	events     *events.Log
	hooks      *hooks.Runner
	prePromote *prePromoteHook

	// Storage.
	Store           *store.Store
	Log             *wal.Log // Log and State are owned by Store
	State           *store.State
	Hold            *applyHold
	divergedTracker *divergedTracker
	Scrub           *repair.Scrubber
	Repairs         *repair.Counter

	// Write path.
	Gate     *writeGate
	Seq      *writes.Sequencer
	writer   atomic.Pointer[wal.Writer] // set while this node writes in its own epoch
	Commit   *writes.CommitTracker
	phases   *writes.Phases
	notifier clientNotifier
	expirer  *expiry.Expirer
	evictor  *eviction.Evictor
	jobs     *background.Scheduler
	importer Importer

	// State version.
	format    formatGate
	converter *conversion.Driver

	// Peers and log replication.
	Peers     *peers.Client // data nodes only
	witnesses *peers.Client
	Roles     *peers.RoleTracker
	Sender    *replicate.Sender
	serving   servingEpoch
	syncSet   *syncset.Manager
	Receiver  *replicate.Receiver
	Follower  *follower

	// The epoch and the role.
	Fence    *failover.Fence
	Token    failover.Store
	ownToken *origin.GuardedTokenStore // Token, with a check of its owner
	closeTok func() error
	Raft     *raftstore.Store // the token store, when it is raft
	quorum   quorumChecker
	Runner   *failover.Runner
	Gossip   *gossip
	// An epoch granted here, and the holder that has since conceded it.
	conceded       atomic.Pointer[peers.NodeState]
	replayDuration atomic.Int64 // of the last promotion, in nanoseconds
	Handover       *switchover.Source
	Schedule       *switchover.Schedule
	successor      *switchover.Target

	// Membership, failure detection and leases.
	Members        *election.Members
	membership     *membership.Manager
	settingsWriter *settingsWriter
	Voter          *election.Voter
	PeerPositions  election.PeerPositions
	Maintenance    *maintenance
	Lease          *election.Lease
	leases         *leasePolicy
	Guard          *clocks.PauseGuard
	clocks         *clocks.SkewMonitor
	probe          *healthcheck.Probe
	autoPromoter   *autoPromoter
	blockers       *promotionBlockers
	// failover forecast from the last status request.
	forecast atomic.Pointer[failover.TakeoverForecast]
	stopping atomic.Bool // this node is shutting down

	// Archiving and consistency checks.
	Archiver *archiving.Archiver
	seeder   *archiving.Seeder
	ship     *archiving.Shipper // nil unless log shipping is configured
	digests  *verify.Digests
	verifier *verify.Verifier
	History  *history.History
	Drills   *drill.Runner

	admin *admin.Server
}

// dataNodes returns all data nodes, this one first. It includes nodes whose data role is
// unverified.
func (g *Group) dataNodes() []string {
	data, _ := g.o.OtherNodes().Roles()
	return append([]string{g.o.Name}, data...)
}

// nextEpochSyncSet returns the configured sync set, with which this node starts an epoch.
func (g *Group) nextEpochSyncSet() wal.SyncSet {
	members := g.o.syncMembers()
	k := g.o.Sync.K
	if g.Members.Get().Told() != nil { // an operator may have removed standbys
		k = min(k, len(members))
	}
	return wal.SyncSet{Members: members, K: k}
}

// Active reports whether this node accepts client writes.
func (g *Group) Active() bool { return g.Gate.open.Load() }

// Holder returns who holds the epoch as far as this node knows.
func (g *Group) Holder() string { return g.Fence.Holder() }

// onCommitAdvanced is called, with the commit lock held, whenever the committed LSN advances. It
// wakes the applier and notifies the standbys.
func (g *Group) onCommitAdvanced() {
	g.phases.ObserveCommitted(g.Commit.LSN())
	g.Store.Applier.Kick()
	if g.serving.epoch() != 0 {
		g.Sender.CommittedChanged()
	}
	g.Seq.SetCommitted(g.Commit.LSN())
}

// onApplied is called by the applier after each batch. It replies to the clients whose writes are
// now applied. After a process pause, it first confirms with the peers that this node is still the
// active.
func (g *Group) onApplied(at wal.Position, frames []*wal.Frame) {
	if g.Active() && g.Guard.Paused() {
		g.Gossip.ConfirmStillActive()
	}
	g.notifier.framesApplied(frames)
	g.phases.ObserveApplied(at.LSN)
	g.Seq.ReplyUpTo(at.LSN)
}

// onDurable is called by the log writer when the log is synced up to p.
func (g *Group) onDurable(p wal.Position) {
	g.Commit.UpdateRule(func(r *replicate.CommitRule) { r.Durable(p.LSN) })
}

func (g *Group) onStandbyAck(standby string, a replicate.Ack) {
	if a.Counts {
		g.Commit.UpdateRule(func(r *replicate.CommitRule) { r.Acked(standby, a.Durable, a.Sync) })
	}
}

func (g *Group) onAckRetracted(standby string, r replicate.AckRetraction) {
	g.logger.Warn("standby lost records that it had acked", "standby", standby, "had", r.Had, "has", r.Has, "reason", r.Reason)
	g.events.Record(events.Repair, "standby lost records that it had acked", slog.String("standby", standby), slog.Uint64("had", uint64(r.Had)),
		slog.Uint64("has", uint64(r.Has)), slog.String("reason", r.Reason))
	g.Commit.UpdateRule(func(c *replicate.CommitRule) { c.Forget(standby) })
}

// operationCount returns a counter of client activity: committed records plus commands executed on
// this node.
func (g *Group) operationCount() uint64 {
	n := uint64(g.Commit.LSN())
	_, commands := g.node.Load()
	return n + commands
}

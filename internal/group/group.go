package group

import (
	"log/slog"
	"sync/atomic"
	"time"

	"repld/failover"
	"repld/failover/raftstore"
	"repld/internal/group/alarms"
	"repld/internal/group/clocks"
	"repld/internal/group/copies"
	"repld/internal/group/drill"
	"repld/internal/group/election"
	"repld/internal/group/expiry"
	"repld/internal/group/history"
	"repld/internal/group/intake"
	"repld/internal/group/membership"
	"repld/internal/group/origin"
	"repld/internal/group/peers"
	"repld/internal/group/probe"
	"repld/internal/group/repair"
	"repld/internal/group/store"
	"repld/internal/group/switchover"
	"repld/internal/group/syncset"
	"repld/internal/group/verify"
	"repld/internal/group/writes"
	"repld/internal/operate/events"
	"repld/internal/operate/hooks"
	"repld/replicate"
	"repld/wal"
)

// Group is one replicated log with its state and its epoch: a list of parts, and the calls between them that no part can make alone. Parts do not know the Group: each is handed what it needs
// (open.go, parts.go, auto.go). Four types show the whole to somebody else: host to the role machine, ballot to the voter, forClients to sessions, API to people.
type Group struct {
	o       *Options
	node    Node
	dir     string
	started time.Time

	// What people are told, and asked.
	logger     *slog.Logger
	Alarms     *alarms.Board
	events     *events.Log
	hooks      *hooks.Runner
	prePromote *prePromote

	// The disk.
	Store   *store.Store
	Log     *wal.Log // the store's, as is State
	State   *store.State
	Hold    *hold
	aside   *aside
	Scrub   *repair.Scrubber
	Repairs *repair.Ledger

	// The way of a write.
	Gate     *gate
	Seq      *writes.Sequencer
	writer   atomic.Pointer[wal.Writer] // of the epoch that this node holds
	Commit   *writes.Commit
	phases   *writes.Phases
	audience audience
	expirer  *expiry.Expirer
	Intake   *intake.Intake

	// Other nodes, and the log between them.
	Peers     *peers.Others // that hold data
	witnesses *peers.Others
	Roster    *peers.Roster
	Sender    *replicate.Sender
	serving   serving
	syncSet   *syncset.Keeper
	Receiver  *replicate.Receiver
	Follower  *follower

	// The epoch and the role.
	Fence      *failover.Fence
	Token      failover.Store
	ownToken   *origin.Token // Token, with a check of its owner
	closeTok   func() error
	Raft       *raftstore.Store // the token store, when it is raft
	quorum     quorum
	Runner     *failover.Runner
	Gossip     *gossip
	gaveUp     atomic.Pointer[peers.NodeState] // an epoch that was granted here, and its holder, who has given it up since
	replayTook atomic.Int64                    // nanoseconds, of the newest promotion
	Handover   *switchover.Source
	Schedule   *switchover.Schedule
	successor  *switchover.Target

	// Who votes, who is alive, and until when the active may answer.
	Members     *election.Members
	membership  *membership.Changes
	terms       *terms
	Voter       *election.Voter
	Sightings   election.Sightings
	Maintenance *maintenance
	Lease       *election.Lease
	leases      *leases
	Guard       *clocks.PauseGuard
	clocks      *clocks.Nodes
	probe       *probe.Probe
	accord      *accord
	obstacles   *obstacles
	outlook     atomic.Pointer[failover.Outlook] // what would follow the active, as of the last status
	stopping    atomic.Bool                      // this node is on its way out

	// Copies, and proof that they agree.
	Archiver *copies.Archiver
	seeder   *copies.Seeder
	ship     *copies.Shipper // nil unless this node lives from an archive
	digests  *verify.Digests
	verifier *verify.Verifier
	History  *history.History
	Driller  *drill.Driller
}

// nodes lists all that may hold data, by hearsay too, this one first.
func (g *Group) nodes() []string {
	data, _ := g.o.Others().Roles()
	return append([]string{g.o.Name}, data...)
}

// nextSync is the sync set as configured: what an epoch of this node starts with.
func (g *Group) nextSync() wal.SyncSet {
	members := g.o.syncMembers()
	k := g.o.Sync.K
	if g.Members.Get().Told() != nil { // a person let copies go
		k = min(k, len(members))
	}
	return wal.SyncSet{Members: members, K: k}
}

// Active reports whether clients may write here.
func (g *Group) Active() bool { return g.Gate.open.Load() }

// Holder returns who holds the epoch as far as this node knows.
func (g *Group) Holder() string { return g.Fence.Holder() }

// committedMoved is called with the commit lock held whenever the committed LSN rose: the applier applies, the standbys are told.
func (g *Group) committedMoved() {
	g.phases.Committed(g.Commit.LSN())
	g.Store.Applier.Kick()
	if g.serving.epoch() != 0 {
		g.Sender.CommittedChanged()
	}
	g.Seq.Progress(g.Commit.LSN())
}

// advanced is called by the applier after each step: clients up to there are answered. A node that stood still asks its peers first whether it
// is still the active.
func (g *Group) advanced(at wal.Position, frames []*wal.Frame) {
	if g.Active() && g.Guard.Paused() {
		g.Gossip.Confirm()
	}
	g.audience.applied(frames)
	g.phases.Applied(at.LSN)
	g.Seq.Finish(at.LSN)
}

// durable is the log writer's word that its file is synced up to p.
func (g *Group) durable(p wal.Position) {
	g.Commit.Update(func(r *replicate.CommitRule) { r.Durable(p.LSN) })
}

func (g *Group) acked(standby string, a replicate.Ack) {
	if a.Counts {
		g.Commit.Update(func(r *replicate.CommitRule) { r.Acked(standby, a.Durable, a.Sync) })
	}
}

func (g *Group) regressed(standby string, r replicate.Regress) {
	g.logger.Warn("standby lost records that it had acked", "standby", standby, "had", r.Had, "has", r.Has, "reason", r.Reason)
	g.events.Record(events.Repair, "standby lost records that it had acked", slog.String("standby", standby), slog.Uint64("had", uint64(r.Had)),
		slog.Uint64("has", uint64(r.Has)), slog.String("reason", r.Reason))
	g.Commit.Update(func(c *replicate.CommitRule) { c.Forget(standby) })
}

// operations counts what clients have had done, here or on the active.
func (g *Group) operations() uint64 {
	n := uint64(g.Commit.LSN())
	_, commands := g.node.Load()
	return n + commands
}

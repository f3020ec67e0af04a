package group

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"repld/failover"
	"repld/failover/raftstore"
	"repld/internal/base/striped"
	"repld/internal/group/alarms"
	"repld/internal/group/api"
	"repld/internal/group/archiving"
	"repld/internal/group/clocks"
	"repld/internal/group/drill"
	"repld/internal/group/election"
	"repld/internal/group/eviction"
	"repld/internal/group/history"
	"repld/internal/group/keyrestore"
	"repld/internal/group/membership"
	"repld/internal/group/peers"
	"repld/internal/group/purge"
	"repld/internal/group/repair"
	"repld/internal/group/salvage"
	"repld/internal/group/standbylease"
	"repld/internal/group/store"
	"repld/internal/group/switchover"
	"repld/internal/group/writes"
	"repld/internal/kv"
	"repld/internal/kv/layout"
	"repld/internal/operate/admin"
	"repld/internal/operate/hooks"
	"repld/internal/operate/settings"
	"repld/internal/redis/backend"
	"repld/replicate"
	"repld/wal"
)

// Group is one replicated log with its state and its epoch, on this node. It is what the process
// holds of a group: it hands out the group's entry points, and passes on the events of the process.
// The work is done by components, which have packages of their own, and by the parts in this
// package, which connect several components for one job each; see the package comment. Neither
// refers to the Group.
//
// # Life cycle
//
// The owner calls these, in this order and from one goroutine:
//
//  1. [Open] recovers the epoch file, the token store, the log and the state. It may fetch frames
//     from a peer to repair the log. When it returns, no task runs, the node is a standby of no
//     node, and every write is refused, whatever the node was before the restart.
//  2. [Group.SetServer], and any additions to [Group.API].
//  3. It starts the role tasks of [Group.Tasks], then the mesh and [Group.PeerHandler], then the
//     other tasks. A peer therefore never reaches a group that cannot apply or step down.
//  4. [Group.StartAsStandby]. From now on the group changes its role by itself.
//  5. To stop: [Group.SwitchoverOnShutdown] unless the node has failed, [Group.MarkStopping],
//     [Group.SetWriteRefusal], and [Group.RejectWrites] once the clients' batches have finished.
//  6. It stops the tasks in reverse order, and calls [Group.CloseIdlePeerConns] and [Group.Close].
//
// A group whose tasks never ran needs only Close. A closed group cannot be opened again: call Open.
//
// # Entry points
//
// Four kinds of callers use a running group, each through its own type:
//
//	clients    NewBackend     reads under a lease, and writes through the sequencer
//	operators  API, Metrics   package api
//	peers      PeerHandler    surveys, grants, status; log streams arrive through the mesh
//	itself     host           the steps that failover.Runner orders
//
// Only [failover.Runner] changes the role. An operator, the failure detector and a switchover all
// ask it. One thing does not wait for it: when the fence persists a higher epoch, the group stops
// committing and serving before that call returns (R3), and the runner is told afterwards.
//
// # Concurrency
//
// No field is assigned after Open. Apart from the life cycle, all methods are safe for concurrent
// use. An answer about the role, such as that of [Group.Active], may be outdated when it is
// returned. Use it to choose a path, never as a guard: the sequencer refuses a write and the lease
// a read at the moment that counts. The exported components keep their own contracts. They are for
// reading, or for the owner's wiring; a caller that moves the fence or the commit rule through
// them breaks the rules.
//
// # Durability
//
// A write is acknowledged only after it is committed and applied (R1, R7). An epoch, a vote, a
// hold, the maintenance mode and the membership record are durable before any other node hears of
// them. Close is not needed for any of that: it only spares the next start some recovery.
//
// # Failures
//
// A group never continues on storage that it cannot trust, and does not restart itself. It reports
// the cause to [NodeDeps.Fail], or as the error of a task. The owner must then stop it as above
// (R10). Anything that can pass, such as an unreachable peer or a full disk, is retried and raises
// an alarm instead (R12).
type Group struct {
	o      *Options
	dir    string
	logger *slog.Logger
	Alarms *alarms.Registry
	hooks  *hooks.Runner

	// Storage.
	Store   *store.Store
	Log     *wal.Log // Log and State are owned by Store
	State   *store.State
	Hold    *applyHold
	Scrub   *repair.Scrubber
	Repairs *repair.Counter

	// Write path.
	Gate     *writeGate
	Seq      *writes.Sequencer
	Commit   *writes.CommitTracker
	Load     *writes.LoadSignal
	phases   *writes.Phases
	notifier clientNotifier
	evictor  *eviction.Evictor

	// Peers and log replication.
	Peers     *peers.Client // data nodes only
	witnesses *peers.Client
	Roles     *peers.RoleTracker
	Sender    *replicate.Sender
	Receiver  *replicate.Receiver
	Follower  *follower
	ship      *archiving.Shipper // nil unless log shipping is configured

	// The epoch and the role.
	Fence    *failover.Fence
	Token    failover.Store
	closeTok func() error
	Raft     *raftstore.Store // the token store, when it is raft
	Runner   *failover.Runner
	Gossip   *gossip
	Handover *switchover.Source
	Schedule *switchover.Schedule

	// Membership, failure detection and leases.
	Members       *election.Members
	membership    *membership.Manager
	Voter         *election.Voter
	PeerPositions election.PeerPositions
	Maintenance   *maintenance
	Lease         *election.Lease
	confirmer     *readConfirmer
	Guard         *clocks.PauseGuard
	ledger        *standbylease.Ledger
	holder        *standbylease.Holder

	// Copies and history.
	Archiver *archiving.Archiver
	Comparer *archiving.Comparer
	History  *history.History
	Salvage  *salvage.Service
	block    *salvage.WriteBlock
	Keys     *keyrestore.Service
	Purge    *purge.Service
	Drills   *drill.Runner

	// Parts.
	Self      *nodeRole
	Survey    *surveyor
	Replacer  *stateReplacer
	Upgrader  *upgrader
	host      *host
	elections *electionAdapter

	// Entry points.
	backend                 *Backend
	status                  *api.Reporter
	handlers                *api.Handlers
	metrics                 api.Collector
	admin                   *admin.Server
	peerHandler             http.Handler
	roleTasks, serviceTasks []Task
}

// Tasks returns the group's goroutines in start order. They stop in reverse order. The role tasks
// start before any peer session does.
func (g *Group) Tasks() (role, services []Task) { return g.roleTasks, g.serviceTasks }

// NewBackend returns the [Backend] of g.
func NewBackend(g *Group) *Backend { return g.backend }

// API returns the admin API of this group.
func (g *Group) API() *admin.Server { return g.admin }

// Metrics returns the group's Prometheus collector.
func (g *Group) Metrics() prometheus.Collector { return g.metrics }

// PeerHandler returns the HTTP handler for calls from other nodes, including the admin requests
// that they forward.
func (g *Group) PeerHandler() http.Handler { return g.peerHandler }

// Active reports whether this node accepts client writes.
func (g *Group) Active() bool { return g.Self.Active() }

// IsFollowing reports whether this node is a standby that receives the log.
func (g *Group) IsFollowing() bool { return g.Self.IsFollowing() }

// Ready returns why this node is neither the active nor an in-sync standby, or nil.
func (g *Group) Ready() error { return g.status.Ready() }

// NodeStatus returns this node's row of the status table.
func (g *Group) NodeStatus() admin.NodeStatus { return g.status.NodeStatus() }

// ClusterStatus returns the status of all nodes, or only of this one if local is set.
func (g *Group) ClusterStatus(ctx context.Context, local bool) admin.ClusterStatus {
	return g.status.ClusterStatus(ctx, local)
}

// Contains serves [admin.PathContains].
func (g *Group) Contains(ctx context.Context, req admin.ContainsRequest) (admin.ContainsResult, error) {
	return g.handlers.Contains(ctx, req)
}

// RejectWrites rejects new writes with refusal and reports an unknown outcome for those in flight
// (R13).
func (g *Group) RejectWrites(refusal error) { g.Gate.reject(refusal) }

// Path returns the path of a file in the directory of the group.
func (g *Group) Path(name string) string { return g.o.FS.PathJoin(g.dir, name) }

// Close closes what Open opened, in reverse order. It first lets standby leases end, because
// a restore may replace the history of a closed group without a promotion (R32).
func (g *Group) Close() error {
	if g.ledger != nil && g.Fence.Holder() == g.o.Name {
		time.Sleep(g.ledger.Remaining())
	}
	var errs []error
	if g.Store != nil {
		errs = append(errs, g.Store.Close())
	}
	if g.closeTok != nil {
		errs = append(errs, g.closeTok())
	}
	if g.Fence != nil {
		errs = append(errs, g.Fence.Close())
	}
	return errors.Join(errs...)
}

// PeerConnected notifies the group that a session with a peer was established.
func (g *Group) PeerConnected() {
	g.Roles.Refresh()
	g.Gossip.onPeerConnected()
}

// Latencies returns the histograms for server.Options.Latencies.
func (g *Group) Latencies() *backend.Latencies { return &g.phases.Sessions }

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
		g.Follower.follow(g.Self.Holder())
	}
}

// SetHooks replaces the configured hooks.
func (g *Group) SetHooks(o settings.Hooks) { g.hooks.SetOptions(o) }

// SetServer sets the Redis server that is notified of changes.
func (g *Group) SetServer(clients Server) { g.notifier.server.Store(&clients) }

// PromotionStats returns this node's epoch, its number of keys, and the replay time of its last
// promotion.
func (g *Group) PromotionStats() (epoch wal.Epoch, keys int64, replay time.Duration) {
	return g.Fence.Epoch(), g.status.NodeStatus().Keys, time.Duration(g.host.replayDuration.Load())
}

// Shipping is [archiving.Shipper.Shipping].
func (g *Group) Shipping() bool { return g.ship.Shipping() }

// FailbackTarget describes where the active role returns to, as this node knows it.
func (g *Group) FailbackTarget() admin.Failback { return g.membership.Failback() }

// ReloadSizeLimit replaces the configured [SizeLimit].
func (g *Group) ReloadSizeLimit(l eviction.Limit) { g.evictor.Reload(l) }

// RenewLease makes a quiesced active renew its lease, or find out that it cannot. Call it before
// reporting this node as the active.
func (g *Group) RenewLease() {
	if g.Self.Active() {
		g.Voter.RenewLease(g.Lease)
	}
}

// Setting implements server.Options.Setting.
func (g *Group) Setting(name string) (value string, ok bool) {
	st, err := g.State.Acquire()
	if err != nil {
		return "", false
	}
	defer g.State.Release()
	v := st.View(time.Now())
	value, ok, err = v.Setting(name)
	if err = errors.Join(err, v.Close()); err != nil {
		g.logger.Warn("failed to read a replicated setting", "name", name, "error", err)
	}
	return value, ok && err == nil
}

// AwaitedSalvage returns [admin.NodeStatus.AwaitedSalvage].
func (g *Group) AwaitedSalvage() string {
	st, err := g.State.Acquire()
	if err != nil {
		return ""
	}
	defer g.State.Release()
	v := st.View(time.Now())
	defer v.Close()
	why, _ := g.block.Describe(v) // a state that cannot be read has its own alarm
	return why
}

// Modules implements server.Options.Modules.
func (g *Group) Modules() layout.ModuleSet {
	stripe := striped.Here()
	st, err := g.State.AcquireOn(stripe)
	if err != nil {
		return ""
	}
	defer g.State.ReleaseOn(stripe)
	return st.Modules()
}

// AcquireState returns the applied state, which stays open until release is called.
func (g *Group) AcquireState() (_ *kv.Store, release func(), err error) {
	st, err := g.State.Acquire()
	return st, g.State.Release, err
}

// KeyCounts returns the number of keys in each non-empty database.
func (g *Group) KeyCounts() (map[int]int64, error) {
	st, err := g.State.Acquire()
	if err != nil {
		return nil, err
	}
	defer g.State.Release()
	v := st.View(time.Now())
	all := map[int]int64{}
	for db := range kv.Databases {
		v.SelectDB(db)
		n, failed := v.Len()
		if err = errors.Join(err, failed); n > 0 {
			all[db] = n
		}
	}
	return all, errors.Join(err, v.Close())
}

package group

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"strconv"
	"sync"
	"time"

	"repld/failover"
	"repld/internal/base/striped"
	"repld/internal/group/archiving"
	"repld/internal/group/clocks"
	"repld/internal/group/election"
	"repld/internal/group/eviction"
	"repld/internal/group/expiry"
	"repld/internal/group/history"
	"repld/internal/group/peers"
	"repld/internal/group/standbylease"
	"repld/internal/group/store"
	"repld/internal/group/switchover"
	"repld/internal/group/writes"
	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/internal/redis/backend"
	"repld/replicate"
	"repld/wal"
)

// Backend is the [backend.Backend] through which client sessions use the group. It refuses a read
// unless this node may serve it (R14), and passes writes to the sequencer. It is safe for
// concurrent use.
type Backend struct {
	o           *Options
	self        *nodeRole
	incarnation string
	log         *wal.Log
	state       *store.State
	store       *store.Store
	seq         *writes.Sequencer
	commit      *writes.CommitTracker
	phases      *writes.Phases
	expirer     *expiry.Expirer
	evictor     *eviction.Evictor
	importer    Importer
	roles       *peers.RoleTracker
	sender      *replicate.Sender
	receiver    *replicate.Receiver
	fence       *failover.Fence
	holder      *standbylease.Holder
	gossip      *gossip
	handover    *switchover.Source
	voter       *election.Voter
	lease       *election.Lease
	leases      *leasePolicy
	confirmer   *readConfirmer
	pauseGuard  *clocks.PauseGuard
	ship        *archiving.Shipper
	history     *history.History
	admin       *admin.Server
	logger      *slog.Logger

	views sync.Pool // of *View
}

var (
	_ backend.Backend        = (*Backend)(nil)
	_ backend.ReceiptChecker = (*Backend)(nil)
)

// View is a kv.ReadView that releases its reference to the state when it is closed.
type View struct {
	*kv.ReadView
	b *Backend

	store   *kv.Store
	stripe  striped.Stripe // of its reference to the state
	pinned  bool
	checked importCheck
}

// Close implements [backend.View].
func (v *View) Close() error {
	err := v.ReadView.Close()
	b := v.b
	v.ReadView, v.b, v.store = nil, nil, nil
	b.state.ReleaseOn(v.stripe)
	b.views.Put(v)
	return err
}

// View implements [backend.Backend].
func (b *Backend) View(now time.Time) (backend.View, error) {
	if err := b.checkReadable(); err != nil {
		return nil, err
	}
	v, err := b.CommittedView(now)
	if err != nil {
		return nil, err
	}
	return v, nil
}

// CommittedView is like [Backend.View], but may be stale: it needs neither a lease nor the
// permission to read on a standby.
func (b *Backend) CommittedView(now time.Time) (*View, error) {
	complete := b.store.Complete() // the view must not be older than this answer
	v, err := b.openView(now)
	if err != nil {
		return nil, err
	}
	complete = complete && b.store.Complete() // the state may just have been replaced
	if !complete && !b.self.Active() {
		_ = v.Close() // it holds no snapshot
		return nil, backend.LoadingError()
	}
	return v, nil
}

func (b *Backend) openView(now time.Time) (*View, error) {
	stripe := striped.Here()
	st, err := b.state.AcquireOn(stripe)
	if err != nil {
		return nil, backend.LoadingError()
	}
	v, _ := b.views.Get().(*View)
	if v == nil {
		v = new(View)
	}
	v.ReadView, v.b = st.View(now), b
	v.store, v.stripe, v.pinned = st, stripe, false
	if err := v.checkImport(nil); err != nil {
		_ = v.Close() // it holds no snapshot
		return nil, err
	}
	return v, nil
}

// checkReadable returns an error if this node cannot serve reads now.
func (b *Backend) checkReadable() error {
	if b.self.Active() {
		b.o.quiescence.Wake()
		if b.pauseGuard.Paused() && !b.gossip.ConfirmStillActive() {
			return backend.MasterDownError()
		}
		if !b.leases.mayRead(readWaitLeases * b.o.Failover.Lease) {
			return b.leases.errNoLease()
		}
		return nil
	}
	if !b.o.StandbyReads {
		return backend.NoStandbyReadsError(b.fence.Epoch(), b.self.RemoteEpochHolder())
	}
	return nil
}

// NeedsConfirmation implements [backend.Backend].
func (b *Backend) NeedsConfirmation() bool { return b.confirmer.Needed() && b.self.Active() }

// Confirm implements [backend.Backend].
func (b *Backend) Confirm(done func(confirmed bool)) {
	b.confirmer.confirmRead(wal.Epoch(b.self.gate.openedEpoch.Load()), done)
}

// Submit implements [backend.Backend].
func (b *Backend) Submit(ctx context.Context, fn func(backend.Sequence) error, done func(wal.LSN, error)) {
	b.seq.SubmitForClient(ctx, fn, done)
}

// LookAhead implements [backend.Backend].
func (b *Backend) LookAhead(l *kv.Lookahead) { b.seq.LookAhead(l) }

// ConfirmActive implements [backend.Backend].
//
// It waits for the lease as long as a write waits for its acks.
func (b *Backend) ConfirmActive() bool {
	b.o.quiescence.Wake()
	return (!b.pauseGuard.Paused() || b.gossip.ConfirmStillActive()) && b.leases.mayAnswerWrites(b.o.Limits.CommitTimeout)
}

// AwaitActive is like [Backend.ConfirmActive], for a caller that has no confirmed submission. It
// also waits for a confirmation (R14).
func (b *Backend) AwaitActive() bool {
	return backend.AwaitConfirmation(b) == nil && b.ConfirmActive() && b.Active()
}

// TryConfirmActive implements [backend.Backend].
func (b *Backend) TryConfirmActive() bool {
	return !b.pauseGuard.Paused() && (b.lease.Live() || b.leases.leaseOptional())
}

// Ready implements [backend.Backend].
func (b *Backend) Ready() bool { return b.ReadyToRead() && (!b.self.Active() || b.seq.Ready()) }

// ReadyToRead implements [backend.Backend].
func (b *Backend) ReadyToRead() bool {
	if !b.self.Active() {
		return true // a standby replies or refuses without blocking
	}
	return b.TryConfirmActive()
}

// EndWait implements [backend.Backend].
func (b *Backend) EndWait(w *backend.Waiter, why error) bool { return b.seq.EndWait(w, why) }

// Unwatch implements [backend.Backend].
func (b *Backend) Unwatch(w *backend.Watcher) { b.seq.Unwatch(w) }

// WaitAcked implements [backend.Backend].
func (b *Backend) WaitAcked(ctx context.Context, epoch wal.Epoch, lsn wal.LSN, standbys int) int {
	for {
		changed := b.commit.Changed()
		if !b.historyContains(epoch, lsn) {
			return 0
		}
		n := b.countAcks(lsn)
		if n >= standbys || !b.self.Active() {
			return n
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return n
		}
	}
}

// historyContains reports whether the record that was written at lsn in epoch is still part of the
// history.
func (b *Backend) historyContains(epoch wal.Epoch, lsn wal.LSN) bool {
	if epoch == 0 || epoch == b.fence.Epoch() {
		return true
	}
	history, err := b.log.Epochs()
	if err != nil {
		return false
	}
	for i, o := range history.List {
		if o.First.Epoch == epoch {
			return o.After.LSN < lsn && (i+1 == len(history.List) || lsn <= history.List[i+1].After.LSN)
		}
	}
	return false
}

// countAcks returns the number of connected standbys on which lsn is durable.
func (b *Backend) countAcks(lsn wal.LSN) int {
	n := 0
	for _, s := range b.sender.Standbys() {
		if countsForWait(s) && s.Durable >= lsn {
			n++
		}
	}
	return n
}

// countsForWait reports whether WAIT may count a standby. Other standbys are hidden from clients,
// because some clients wait for as many replicas as INFO lists.
func countsForWait(s replicate.StandbyStatus) bool { return s.Purpose == replicate.Follow && s.Counts }

// Switchover implements [backend.Backend]. It writes an audit entry, as an operator's switchover
// does.
func (b *Backend) Switchover(ctx context.Context, to string) error {
	done := b.admin.Audit(admin.Caller{Node: b.o.Name, For: "a client"}, "switchover", "FAILOVER command, to "+cmp.Or(to, "any standby"))
	_, err := b.handover.Run(ctx, to, "FAILOVER command", nil)
	done(err)
	return err
}

// Committed implements [backend.Backend].
func (b *Backend) Committed() wal.LSN { return b.commit.LSN() }

// Status implements [backend.Backend].
func (b *Backend) Status() backend.Status {
	st := b.fence.State()
	s := backend.Status{
		Cluster: b.o.Cluster, Group: b.o.Group, Node: b.o.Name, Incarnation: b.incarnation, Version: b.o.Version,
		Role: backend.RoleStandby, Mode: string(b.o.Mode), Epoch: st.Epoch(), Active: b.self.Holder(),
		Durable: b.log.Durable().LSN, Committed: b.commit.LSN(), Applied: b.state.Applied().LSN, Sync: st.Sync(),
		ReadsAllowed: b.self.answersStandbyReads(), LogBytes: b.log.Bytes(), DiskBytes: b.store.StateDiskBytes(),
		Phases: b.phases.Stats, Size: b.sizeStatus, Local: b,
	}
	lease := b.standbyLeaseStatus()
	s.StandbyLease = backend.StandbyLeaseStatus{
		State: lease.State, Local: lease.LocalReads, Forwarded: lease.ForwardedReads,
	}
	if b.self.Active() {
		s.Role = backend.RoleActive
		s.Standbys = redisStandbys(b.sender.Standbys(), b.clientAddr)
		return s
	}
	s.ActiveHost, s.ActivePort = HostPort(b.clientAddr(s.Active))
	r := b.receiver.Status()
	s.LastHeard = r.Heard
	switch {
	case !r.Running:
		s.Link = backend.LinkConnect
	case r.State == replicate.StateSnapshot:
		s.Link = backend.LinkSync
	case r.State == replicate.StateStream:
		s.Link = backend.LinkConnected
	default:
		s.Link = backend.LinkConnecting
	}
	return s
}

// clientAddr returns where clients reach another node, as it is configured here or else as the node
// has published it. Cluster mode prefers the latter, as its slot map does. So does a node whose
// file still has the former address of the other.
func (b *Backend) clientAddr(node string) string {
	if b.o.Slots != nil || b.o.hasMoved(node) {
		return cmp.Or(b.roles.ClientAddr(node), b.o.ClientAddr(node))
	}
	return cmp.Or(b.o.ClientAddr(node), b.roles.ClientAddr(node))
}

func redisStandbys(served []replicate.StandbyStatus, clientAddr func(node string) string) []backend.StandbyStatus {
	var all []backend.StandbyStatus
	for _, p := range served {
		if !countsForWait(p) {
			continue
		}
		s := backend.StandbyStatus{Name: p.Name, State: backend.LinkConnecting, Durable: p.Durable, Applied: p.Applied, LastAck: p.LastAck}
		s.Host, s.Port = HostPort(clientAddr(p.Name))
		switch p.State {
		case replicate.StateStream:
			s.State = backend.LinkConnected
		case replicate.StateSnapshot:
			s.State = backend.LinkSync
		}
		all = append(all, s)
	}
	return all
}

func HostPort(addr string) (string, int) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return "", 0
	}
	n, err := strconv.Atoi(port)
	if err != nil {
		return "", 0
	}
	return host, n
}

// Receipt implements [backend.ReceiptChecker].
func (b *Backend) Receipt(lsn wal.LSN) (wal.Position, error) { return b.history.Receipt(lsn) }

// InHistory implements [backend.ReceiptChecker].
func (b *Backend) InHistory(p wal.Position) (backend.ReceiptVerdict, string) {
	return b.history.InHistory(p)
}

// Changes implements feed.Source.
func (b *Backend) Changes() (log *wal.Log, visible wal.Position) {
	b.store.NoteLogReader()
	return b.log, b.state.Applied()
}

// Active implements [backend.Backend].
func (b *Backend) Active() bool { return b.self.Active() }

// sizeStatus returns the applied limit and size, or the zero value if the state is unavailable.
func (b *Backend) sizeStatus() kv.SizeStatus {
	st, err := b.state.Acquire()
	if err != nil {
		return kv.SizeStatus{}
	}
	defer b.state.Release()
	size, err := st.SizeStatus()
	if err != nil {
		b.logger.Warn("failed to read the size limit", "error", err)
	}
	return size
}

package users

import (
	"context"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"repld/failover"
	"repld/internal/base/sleep"
	"repld/internal/group/peers"
	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/wal"
)

// State is the applied state of the group.
type State interface {
	Acquire() (*kv.Store, error)
	Release()
	Applied() wal.Position
}

// AuthorityOptions configure an [Authority].
type AuthorityOptions struct {
	Node
	// Cluster is the name of this node's cluster.
	Cluster string
	// RemoveCopied refuses and removes the users that a restore has copied to Cluster.
	RemoveCopied bool
	// Write is writes.Sequencer.WriteRecord.
	Write func(ctx context.Context, now time.Time, fn func(*kv.Txn) error) error
	// Confirm is group.Backend.AwaitActive.
	Confirm func() bool
	// Copying reports whether a reshard is copying the users from another cluster.
	Copying func() bool
	// AwaitStandbys waits until all connected standbys have a record durably, or ctx ends.
	AwaitStandbys func(ctx context.Context, epoch wal.Epoch, lsn wal.LSN)
	Events        *events.Log
	Logger        *slog.Logger
}

// Authority changes the users and grants leases on them while this node is the active. It is safe
// for concurrent use.
type Authority struct {
	o        AuthorityOptions
	holder   *Holder
	opened   chan struct{} // tells Run that a term has begun
	announce chan struct{} // see Announce

	mu struct {
		sync.Mutex
		term *term // nil until this node is first the active
	}
}

// term is one epoch in which this node is the active. Authority.mu guards all fields but epoch.
type term struct {
	epoch wal.Epoch
	// inherited is when the leases from earlier actives have expired, or 0 until this node has been
	// confirmed as the active.
	inherited failover.Mono
	granted   map[string]failover.Mono // when the lease of each node expires
	set       *userSet                 // as last read, or nil
}

var errNotActive = &admin.Error{Code: admin.CodeNoActive, Message: "this node is not the active, or has lost its lease; see replctl status"}

var errCopying = &admin.Error{Code: admin.CodeRefused, Message: "the users are being copied by a reshard; see replctl reshard status"}

// NewAuthority returns the authority of the node that has holder.
func NewAuthority(o AuthorityOptions, holder *Holder) *Authority {
	holder.local = &Authority{o: o, holder: holder, opened: make(chan struct{}, 1), announce: make(chan struct{}, 1)}
	return holder.local
}

// RegisterHandlers adds the calls between nodes to mux.
func (a *Authority) RegisterHandlers(mux *http.ServeMux) {
	mux.HandleFunc("POST "+peers.PathUsersInstall, peers.JSONHandler(a.holder.handleInstall))
	mux.HandleFunc("POST "+peers.PathUsersLease, peers.JSONHandler(func(ctx context.Context, req leaseRequest) (userSet, error) {
		return a.grant(admin.CallerOf(ctx).Node, req)
	}))
}

// Opened begins a term. Call it when this node has applied the log, before it accepts writes.
func (a *Authority) Opened() {
	t := &term{epoch: a.o.Epoch(), granted: map[string]failover.Mono{}}
	a.mu.Lock()
	a.mu.term = t
	a.mu.Unlock()
	a.reportLostChanges(t)
	a.installOwn(t)
	select {
	case a.opened <- struct{}{}:
	default:
	}
}

// installOwn gives this node the users of t, so that it admits no client under a line of its ACL
// file whose override it has missed.
func (a *Authority) installOwn(t *term) {
	if !a.o.Enabled || a.o.Copying() {
		return
	}
	if set, err := a.read(t); err == nil { // otherwise the first lease reports it
		a.holder.install(set)
	}
}

// reportLostChanges names the users whose last change this node had installed, but which the
// history of t lacks.
func (a *Authority) reportLostChanges(t *term) {
	had := a.holder.installed.Load()
	if had.Version.LSN < a.o.State.Applied().LSN {
		return // it precedes the record that starts the epoch
	}
	now, err := a.read(t)
	if err != nil {
		return // the first lease reports it
	}
	present, _ := splitRows(now.Users)
	former, _ := splitRows(had.Users)
	if r := admin.CompareUsers(present, former); r != nil {
		const msg = "the promotion has undone changes of replicated users"
		a.o.Events.Record(events.Security, msg, slog.String("users", r.String()))
		a.o.Logger.Warn(msg, "users", r.String())
	}
}

// Run confirms each term as it begins, so that the wait for inherited leases does not start only
// with the first change, and keeps or removes copied users. It returns when ctx ends.
func (a *Authority) Run(ctx context.Context) error {
	for {
		select {
		case <-a.opened:
		case <-a.announce:
			a.sendToAll(ctx)
			continue
		case <-ctx.Done():
			return nil
		}
		if sleep.For(ctx, retryInterval) == nil && a.o.Enabled { // the gate opens just after Opened
			a.confirm(a.current()) // if this fails, the next grant or change does it
		}
		a.mu.Lock()
		t := a.mu.term
		a.mu.Unlock()
		a.dropMark(ctx, t)
	}
}

// Announce has the active send the users to all data nodes. Call it when a reshard has ended,
// because a standby that is behind has not seen the copy. It does not block.
func (a *Authority) Announce() {
	select {
	case a.announce <- struct{}{}:
	default:
	}
}

func (a *Authority) sendToAll(ctx context.Context) {
	if !a.o.Enabled || a.o.Copying() {
		return
	}
	if set, err := a.confirmAndRead(a.current()); err == nil {
		for _, node := range a.o.Peers.DataNodes() { // one that is away asks when it returns
			_, _ = a.tryInstall(ctx, node, installRequest{userSet: *set}, courtesyWait)
		}
	}
}

// current returns the term in which this node is the active, or nil.
func (a *Authority) current() *term {
	a.mu.Lock()
	t := a.mu.term
	a.mu.Unlock()
	if t == nil || !a.o.Active() || t.epoch != a.o.Epoch() {
		return nil
	}
	return t
}

// confirm reports whether no other node has become the active since t began. It may wait for the
// active's own lease.
func (a *Authority) confirm(t *term) bool {
	if t == nil || !a.o.Confirm() || a.current() != t {
		return false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if t.inherited == 0 {
		t.inherited = a.o.Clock() + failover.Mono(LeaseLength)
	}
	return true
}

// read returns the applied users.
func (a *Authority) read(t *term) (*userSet, error) {
	st, err := a.o.State.Acquire()
	if err != nil {
		return nil, err
	}
	defer a.o.State.Release()
	a.mu.Lock()
	defer a.mu.Unlock()
	// The version is read first. If the rows are newer, the next version repeats them.
	set := &userSet{Version: version{Epoch: t.epoch, LSN: st.UsersChanged()}}
	if t.set != nil && t.set.Version == set.Version {
		return t.set, nil
	}
	refused, err := a.refusesStored(st) // before the rows, which go together with their mark
	if err == nil && !refused {
		set.Users, err = st.UserRows()
	}
	if err != nil {
		return nil, err
	}
	t.set = set
	return set, nil
}

// confirmAndRead returns users that include every change that has returned, on any node.
func (a *Authority) confirmAndRead(t *term) (*userSet, error) {
	if !a.confirm(t) {
		return nil, errNotActive
	}
	set, err := a.read(t)
	if a.current() != t { // the state may have been replaced
		return nil, errNotActive
	}
	return set, err
}

// grant gives a node a lease.
func (a *Authority) grant(node string, req leaseRequest) (userSet, error) {
	t := a.current()
	if t == nil {
		return userSet{}, errNotActive
	}
	if a.o.Copying() {
		return userSet{}, errCopying
	}
	a.mu.Lock()
	t.granted[node] = a.o.Clock() + failover.Mono(LeaseLength)
	a.mu.Unlock()
	set, err := a.confirmAndRead(t)
	switch {
	case err != nil:
		return userSet{}, err
	case set.Version == req.Have:
		return userSet{Version: set.Version}, nil
	}
	return *set, nil
}

// List serves [admin.ListUsers].
func (a *Authority) List(context.Context, admin.None, func(admin.Event)) (admin.UsersResult, error) {
	set, err := a.confirmAndRead(a.current())
	if err != nil {
		return admin.UsersResult{}, err
	}
	users, _ := splitRows(set.Users)
	inForce, overridden := a.o.Sessions.FileLines()
	return admin.UsersResult{
		Users: sortedUsers(users), InFile: slices.Sorted(maps.Keys(inForce)),
		Overridden: slices.Sorted(maps.Keys(overridden)),
	}, nil
}

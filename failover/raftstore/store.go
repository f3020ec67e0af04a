package raftstore

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"repld/failover"
)

// errRetry means that this voter could not serve a request, but it or another voter soon may. The
// request may have taken effect anyway.
var errRetry = errors.New("not the leader of the token log")

// notJoinedError is the usual state of a new node. Its text omits the retries and the timeout that
// it wraps, which would look like faults.
type notJoinedError struct {
	reason  string
	wrapped error
}

func (e notJoinedError) Error() string {
	return "this node has not joined the token log yet: " + e.reason
}

func (e notJoinedError) Unwrap() error { return e.wrapped }

// Store is one voter of the token log. It implements failover.Store for the whole group.
type Store struct {
	o       Options
	journal *journal
	token   *tokenFSM
	aligner heartbeatAligner
	layer   atomic.Pointer[streamLayer]
	ctx     context.Context // ends with Close
	cancel  context.CancelFunc

	lifecycle struct {
		sync.Mutex
		closed  bool
		streams sync.WaitGroup  // inbound streams
		asking  *sync.WaitGroup // pending Raft futures
	}

	raft          atomic.Pointer[raft.Raft] // nil until this voter has joined
	trans         atomic.Pointer[transport] // set before raft
	waitReason    atomic.Pointer[string]    // why this voter has not joined yet
	leaderChanged atomic.Pointer[chan struct{}]
	stale         atomic.Pointer[[]string] // see Status.Stale; nil until the first announcement
	replaced      atomic.Bool              // it has no leader, and a voter knows it by another id

	branchSwitches chan branchSwitch // requests to Run
	admitted       sync.Map          // names of voters that are or are about to be admitted

	once      sync.Once
	admitting sync.Mutex
	closeErr  error
}

var _ failover.Store = (*Store)(nil)

// Open recovers the journal. Call Run to join the token log.
func Open(o Options) (*Store, error) {
	o.EnsureDefaults()
	if err := o.Validate(); err != nil {
		return nil, err
	}
	o.OnFatal = onlyOnce(o.OnFatal)
	j, err := openJournal(o)
	if err != nil {
		return nil, err
	}
	s := &Store{o: o, journal: j, token: newTokenFSM(o.OnFatal), branchSwitches: make(chan branchSwitch)}
	s.lifecycle.asking = new(sync.WaitGroup)
	s.aligner.delay, s.aligner.signal, s.aligner.maxRoundTrip = s.sendDelay, o.Bell, o.Election/4
	o.Bell.OnChange(func(bool) { s.aligner.suspend()() })
	s.layer.Store(newStreamLayer(s.address(), s.dial))
	s.ctx, s.cancel = context.WithCancel(context.Background())
	changed := make(chan struct{})
	s.leaderChanged.Store(&changed)
	s.setWaitReason("start")
	return s, nil
}

func onlyOnce(fn func(error)) func(error) {
	var once sync.Once
	return func(err error) { once.Do(func() { fn(err) }) }
}

// address returns this voter's Raft id and address.
func (s *Store) address() string {
	var id string
	s.journal.view(func(st *state) { id = st.ID })
	return address(s.o.Node, id)
}

func (s *Store) setWaitReason(what string) { s.waitReason.Store(&what) }

// Shared implements failover.Store: all voters see the same token.
func (s *Store) Shared() bool { return true }

// Load implements failover.Store. The leader replies after a majority has confirmed its leadership.
func (s *Store) Load(ctx context.Context) (failover.Record, error) {
	return s.runOnLeader(ctx, rpcRequest{Op: opLoad})
}

// CompareAndSet implements failover.Store. If the leader fails, the command is retried on the next
// one and takes effect only once.
func (s *Store) CompareAndSet(ctx context.Context, rev uint64, next failover.Record) (failover.Record, error) {
	return s.runOnLeader(ctx, rpcRequest{Op: opSet, Command: &casCommand{Nonce: rand.Text(), Rev: rev, Next: next}})
}

// Watch implements failover.Store. It watches the local replica of the token.
func (s *Store) Watch(ctx context.Context, after uint64) (failover.Record, error) {
	for {
		st, changed, err := s.token.current()
		if err != nil {
			return failover.Record{}, err
		}
		if st.Record.Rev > after {
			return st.Record, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return failover.Record{}, ctx.Err()
		case <-s.ctx.Done():
			return failover.Record{}, fmt.Errorf("token store: %w", failover.ErrClosed)
		}
	}
}

// retryDelay is the delay before a failed request is retried if the leader has not changed.
const retryDelay = 20 * time.Millisecond

// errLeaderChanged cancels a request to a former leader, which may be dead and never reply. The
// command's nonce makes a retry safe.
var errLeaderChanged = errors.New("the leader of the token log changed")

// runOnLeader runs q on the current leader, retrying until Options.Timeout.
func (s *Store) runOnLeader(ctx context.Context, q rpcRequest) (failover.Record, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, s.o.Timeout, fmt.Errorf("token store: no answer within %s", s.o.Timeout))
	defer cancel()
	why := errRetry
	var lastElection time.Time // when LeaderGone was last called
	for {
		changed := *s.leaderChanged.Load()
		rec, err := s.tryUntilLeaderChange(ctx, changed, q)
		switch {
		case err == nil, errors.Is(err, failover.ErrConflict), errors.Is(err, failover.ErrInvalid), errors.Is(err, failover.ErrFailed), errors.Is(err, failover.ErrVersion):
			return rec, err
		case ctx.Err() == nil:
			why = err
		}
		if leader := s.leaderName(); leader != "" && leader != s.o.Node && !s.o.Connected(leader) && time.Since(lastElection) > s.o.Election/4 {
			lastElection = time.Now()
			s.LeaderGone(Gone{Voter: leader})
		}
		again := time.NewTimer(retryDelay)
		select {
		case <-changed:
		case <-again.C:
		case <-ctx.Done():
			again.Stop()
			err := fmt.Errorf("%w: %w", context.Cause(ctx), why)
			if waits, ok := errors.AsType[notJoinedError](why); ok {
				err = notJoinedError{waits.reason, err}
			}
			return failover.Record{}, err
		case <-s.ctx.Done():
			again.Stop()
			return failover.Record{}, fmt.Errorf("token store: %w", failover.ErrClosed)
		}
		again.Stop()
	}
}

// leaderName returns the name of the known leader, or "".
func (s *Store) leaderName() string {
	r := s.raft.Load()
	if r == nil {
		return ""
	}
	_, id := r.LeaderWithID()
	return voterName(string(id))
}

// tryUntilLeaderChange calls try and cancels it when the leader changes.
func (s *Store) tryUntilLeaderChange(ctx context.Context, changed <-chan struct{}, q rpcRequest) (failover.Record, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	done := make(chan struct{})
	var watch sync.WaitGroup
	watch.Go(func() {
		select {
		case <-changed:
			cancel(fmt.Errorf("%w: %w", errLeaderChanged, errRetry))
		case <-done:
		}
	})
	defer func() {
		close(done)
		cancel(nil)
		watch.Wait()
	}()
	return s.tryOnLeader(ctx, q)
}

// tryOnLeader sends q once to the known leader.
func (s *Store) tryOnLeader(ctx context.Context, q rpcRequest) (failover.Record, error) {
	r := s.raft.Load()
	if r == nil {
		return failover.Record{}, notJoinedError{*s.waitReason.Load(), errRetry}
	}
	_, id := r.LeaderWithID()
	switch leader := voterName(string(id)); leader {
	case "":
		return failover.Record{}, fmt.Errorf("no leader is known: %w", errRetry)
	case s.o.Node:
		if q.Op == opLoad {
			return s.loadAsLeader(ctx)
		}
		return s.setAsLeader(ctx, *q.Command)
	default:
		a, err := s.callVoter(ctx, leader, q)
		if err != nil {
			return failover.Record{}, err
		}
		return a.Record, a.err(leader)
	}
}

// loadAsLeader performs a linearizable read. The result includes everything committed before the
// call, and a majority confirms the leadership.
func (s *Store) loadAsLeader(ctx context.Context) (failover.Record, error) {
	r := s.raft.Load()
	if r == nil || r.State() != raft.Leader {
		return failover.Record{}, errRetry
	}
	// The commit index may lag behind the previous leader's until an entry of this term is
	// committed, so wait for one.
	term := r.CurrentTerm()
	var at uint64
	if err := s.pollWhileLeader(ctx, func() bool {
		at = r.CommitIndex()
		var l raft.Log
		err := raftLog{s.journal}.GetLog(at, &l)
		return err == nil && l.Term == term
	}); err != nil {
		return failover.Record{}, fmt.Errorf("leader of term %d has committed nothing yet: %w", term, err)
	}
	if err := s.confirmLeadership(ctx, r); err != nil {
		return failover.Record{}, fmt.Errorf("%w: %w", errRetry, err)
	}
	if r.CurrentTerm() != term {
		return failover.Record{}, errRetry
	}
	var command uint64
	s.journal.view(func(st *state) { command = st.lastCommandIndex(at) })
	for {
		st, changed, err := s.token.current()
		if s.raft.Load() != r { // the branch has changed, so st may belong to neither log
			return failover.Record{}, errRetry
		}
		if err != nil || st.Index >= command {
			return st.Record, err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return failover.Record{}, context.Cause(ctx)
		}
	}
}

// pollWhileLeader polls until ok returns true. It is meant for waits of a few milliseconds.
func (s *Store) pollWhileLeader(ctx context.Context, ok func() bool) error {
	tick := time.NewTicker(2 * time.Millisecond)
	defer tick.Stop()
	for !ok() {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-s.ctx.Done():
			return failover.ErrClosed
		}
		if r := s.raft.Load(); r == nil || r.State() != raft.Leader {
			return errRetry
		}
	}
	return nil
}

// setAsLeader commits c and returns its result.
func (s *Store) setAsLeader(ctx context.Context, c casCommand) (failover.Record, error) {
	r := s.raft.Load()
	if r == nil || r.State() != raft.Leader {
		return failover.Record{}, errRetry
	}
	doc, err := encodeCommand(c)
	if err != nil {
		return failover.Record{}, err
	}
	var f raft.ApplyFuture
	if err := s.runAndAwait(ctx, r, func() raft.Future {
		f = r.Apply(doc, s.o.Timeout)
		return f
	}); err != nil {
		return failover.Record{}, fmt.Errorf("%w: %w", errRetry, err)
	}
	out, ok := f.Response().(applyResult)
	if !ok {
		return failover.Record{}, fmt.Errorf("token log answered %v", f.Response())
	}
	return out.Record, out.Err
}

// beginOperation registers an operation that Close must wait for. It returns false once the store
// is closing.
func (s *Store) beginOperation() bool {
	s.lifecycle.Lock()
	defer s.lifecycle.Unlock()
	if !s.lifecycle.closed {
		s.lifecycle.streams.Add(1)
	}
	return !s.lifecycle.closed
}

// Handle serves an inbound stream of the given kind from another voter, and returns when the stream
// ends.
func (s *Store) Handle(from, kind string, c net.Conn) {
	defer c.Close()
	if !s.o.Knows(from) || !s.beginOperation() {
		return
	}
	defer s.lifecycle.streams.Done()
	stop := context.AfterFunc(s.ctx, func() { _ = c.Close() })
	defer stop()
	switch {
	case kind == KindCall:
		s.serveRPC(from, c)
	case s.raft.Load() != nil:
		s.layer.Load().handle(c, s.o.Timeout)
	}
}

// Close ends Run, releases the journal and makes every other call fail.
func (s *Store) Close() error {
	s.once.Do(func() {
		s.lifecycle.Lock()
		s.lifecycle.closed = true
		s.lifecycle.Unlock()
		s.cancel()
		s.o.Bell.Wake() // release delayed requests, which Raft waits for
		s.drainFutures()
		_ = s.layer.Load().Close() // never fails
		if r := s.raft.Load(); r != nil {
			s.closeErr = r.Shutdown().Error()
		}
		s.token.wake()
		s.lifecycle.streams.Wait()
		s.closeErr = errors.Join(s.closeErr, s.journal.close())
	})
	return s.closeErr
}

// Status is what this voter knows of the token log.
type Status struct {
	Started bool     `json:"started"`          // the voter has joined the log
	Waits   string   `json:"waits,omitempty"`  // why it does not vote
	Leader  string   `json:"leader,omitempty"` // name, "" when none is known
	Voters  []string `json:"voters,omitempty"` // names in the Raft configuration
	Away    []string `json:"away,omitempty"`   // excluded by a quorum recovery and not back yet
	Rev     uint64   `json:"rev"`              // revision of the local token
	// Stale names the running nodes that cannot vote until an operator removes their token log.
	// Only the leader notices one that was started from an old copy of its disk.
	Stale []string `json:"stale,omitempty"`
	// Dir is [Options.Dir].
	Dir string `json:"dir,omitempty"`
}

// Status describes this voter.
func (s *Store) Status() Status {
	st, _, _ := s.token.current()
	out := Status{Rev: st.Record.Rev, Dir: s.o.Dir}
	r := s.raft.Load()
	if r == nil {
		out.Waits = *s.waitReason.Load()
		return out
	}
	_, id := r.LeaderWithID()
	out.Started, out.Leader, out.Away = true, voterName(string(id)), s.Away()
	for _, v := range s.servers(r) {
		if v.Suffrage == raft.Voter {
			out.Voters = append(out.Voters, voterName(string(v.ID)))
		}
	}
	slices.Sort(out.Voters)
	if s.replaced.Load() {
		out.Waits = errReplaced.Error()
	}
	if stale := s.stale.Load(); stale != nil {
		out.Stale = slices.Clone(*stale)
	}
	return out
}

// Started returns the field of that name of [Store.Status], without waiting for Raft.
func (s *Store) Started() bool { return s.raft.Load() != nil }

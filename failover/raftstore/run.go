package raftstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"repld/failover"
	"repld/internal/base/quiesce"
)

// Run participates in the token log until ctx ends. A voter with existing state starts immediately;
// a new one first consults the others. Run transfers the leadership before it returns. Call Close
// afterwards.
func (s *Store) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.ctx, cancel)()
	for {
		part, end := context.WithCancel(ctx)
		ended := make(chan error, 1)
		go func() { ended <- s.runVoter(part) }()
		select {
		case err := <-ended:
			end()
			return err
		case t := <-s.branchSwitches:
			end()
			err := errors.Join(<-ended, s.switchBranch(t))
			t.done <- err
			if err != nil {
				return err
			}
		}
	}
}

// runVoter runs this voter in one log until ctx ends.
func (s *Store) runVoter(ctx context.Context) error {
	if err := s.join(ctx); err != nil {
		if ctx.Err() != nil {
			return nil
		}
		return err
	}
	var duties sync.WaitGroup
	duties.Go(func() { s.announceBranch(ctx) })
	duties.Go(func() { s.reconcileVoters(ctx) })
	duties.Go(func() { s.rejoinIfReplaced(ctx) })
	s.placeLeadership(ctx)
	duties.Wait()
	s.resignLeadership()
	return nil
}

// config returns this voter's Raft configuration.
func (s *Store) config() *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(s.address())
	c.HeartbeatTimeout, c.ElectionTimeout = s.o.Election, s.o.Election
	// No guarantee depends on Raft's leader lease, and stepping down after a brief stall would cost
	// an election.
	c.LeaderLeaseTimeout = s.o.Election
	c.SnapshotThreshold, c.TrailingLogs = 2*s.o.Keep, s.o.Keep
	// This is how often an idle leader repeats the commit index. Reads go to the leader and do not
	// depend on it.
	c.CommitTimeout = s.o.Election / 3
	c.SnapshotInterval = 30 * time.Second
	c.Logger = newLogger(s.o.Logger)
	c.NoLegacyTelemetry = true
	// A removed leader continues as a non-voter until its node has left, so it can still read the
	// token and close normally.
	c.ShutdownOnRemove = false
	return c
}

// startRaft starts Raft. servers is the initial configuration of a new cluster, and nil otherwise.
func (s *Store) startRaft(servers []raft.Server) error {
	c := s.config()
	log, snaps := raftLog{s.journal}, snapshotStore{s.journal}
	trans := &transport{streamLayer: s.layer.Load(), timeout: max(time.Second, 2*s.o.Election), leads: s.leads, aligner: &s.aligner}
	trans.stalls = s.journalStalls
	if servers != nil {
		term := &deferredTermStore{raftLog: log}
		err := raft.BootstrapCluster(c, log, term, snaps, trans, raft.Configuration{Servers: servers})
		if err == nil {
			err = term.store()
		}
		if err != nil {
			return errors.Join(fmt.Errorf("bootstrap the token log: %w", err), trans.Close())
		}
	}
	r, err := raft.NewRaft(c, s.token, log, log, snaps, trans)
	if err != nil {
		return errors.Join(fmt.Errorf("start the token log: %w", err), trans.Close())
	}
	seen := make(chan raft.Observation, 16)
	r.RegisterObserver(raft.NewObserver(seen, false, func(o *raft.Observation) bool {
		_, ok := o.Data.(raft.LeaderObservation)
		return ok
	}))
	s.trans.Store(trans)
	s.lifecycle.Lock()
	closed := s.lifecycle.closed
	if !closed {
		s.raft.Store(r)
	}
	s.lifecycle.Unlock()
	if closed { // Close may have missed this instance
		return errors.Join(fmt.Errorf("token store: %w", failover.ErrClosed), r.Shutdown().Error())
	}
	go s.watchLeader(seen, s.layer.Load().closed)
	s.notifyLeaderChange()
	return nil
}

// leads reports whether this voter is the leader of term, has that follower, and is not closing.
func (s *Store) leads(follower raft.ServerAddress, term uint64) bool {
	r := s.raft.Load()
	return s.ctx.Err() == nil && r != nil && r.State() == raft.Leader && r.CurrentTerm() == term &&
		slices.ContainsFunc(s.servers(r), func(v raft.Server) bool { return v.Address == follower })
}

func (s *Store) watchLeader(seen <-chan raft.Observation, closed <-chan struct{}) {
	for {
		select {
		case o := <-seen:
			l := o.Data.(raft.LeaderObservation)
			s.o.Logger.Debug("leader of the token log", "leader", voterName(string(l.LeaderID)))
			s.notifyLeaderChange()
		case <-closed:
			return
		}
	}
}

// notifyLeaderChange makes pending requests retry.
func (s *Store) notifyLeaderChange() {
	s.o.Bell.Wake()
	next := make(chan struct{})
	close(*s.leaderChanged.Swap(&next))
}

// joinRetryInterval is how often a voter that has not joined yet queries the others.
const joinRetryInterval = 250 * time.Millisecond

// join decides how this voter enters the token log, and starts it.
//
//   - If it has existing state, it resumes.
//   - If another voter's log contains its id, it starts with an empty log. It has never voted under
//     that id.
//   - If another voter has a log without its id, its disk is new. It asks the leader to replace the
//     previous voter of its name, which requires a majority of the others. Until then it does not
//     vote (R11).
//   - If the others are on a later branch, it joins that branch like a voter with a new disk.
//   - If no voter has a log, the cluster is new. All voters must confirm that, because an
//     unreachable one might have a token. The voter whose name sorts first bootstraps the log with
//     all ids.
func (s *Store) join(ctx context.Context) error {
	had, err := raft.HasExistingState(raftLog{s.journal}, raftLog{s.journal}, snapshotStore{s.journal})
	if err != nil {
		return err
	}
	if had {
		return s.startRaft(nil)
	}
	t := time.NewTicker(joinRetryInterval)
	defer t.Stop()
	for {
		answers := s.queryVoters(ctx)
		if later := s.filterByBranch(answers); later != nil {
			if err := s.switchBranch(branchSwitch{to: state{ID: newJournalID(), Branch: later}}); err != nil {
				return err
			}
			continue
		}
		d := decideJoin(s.o.Node, s.address(), s.voters(), answers)
		switch d.step {
		case stepBootstrap:
			s.o.Logger.Info("bootstrapping the token log", "voters", d.voters)
			var servers []raft.Server
			for _, v := range d.voters {
				servers = append(servers, raft.Server{ID: raft.ServerID(v), Address: raft.ServerAddress(v)})
			}
			return s.startRaft(servers)
		case stepStart:
			return s.startRaft(nil)
		case stepRequestJoin:
			s.requestJoin(ctx, d.leader)
		}
		if *s.waitReason.Load() != d.why {
			s.setWaitReason(d.why)
			s.o.Logger.Info("this node has not joined the token log yet", "why", d.why)
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// joinStep is the next action of a voter that has not joined yet.
type joinStep int

const (
	stepWait        joinStep = iota
	stepBootstrap            // start a new log with the listed voters
	stepStart                // start with an empty log
	stepRequestJoin          // ask the leader for admission
)

type joinDecision struct {
	step   joinStep
	why    string
	voters []string // addresses
	leader string
}

// decideJoin implements the rules described at join. answers holds the responses of the reachable
// voters.
func decideJoin(self, own string, voters []string, answers map[string]rpcResponse) joinDecision {
	var silent, all []string
	var started []rpcResponse
	for _, v := range slices.Sorted(slices.Values(voters)) {
		if v == self {
			all = append(all, own)
			continue
		}
		a, ok := answers[v]
		if !ok {
			silent = append(silent, v)
			continue
		}
		all = append(all, address(v, a.ID))
		if a.Started {
			started = append(started, a)
		}
	}
	for _, a := range started {
		if slices.Contains(a.Voters, own) {
			return joinDecision{step: stepStart}
		}
	}
	switch {
	case len(started) > 0:
		for _, a := range started {
			if a.Leader != "" {
				return joinDecision{step: stepRequestJoin, leader: a.Leader, why: "waiting to be admitted by the leader, " + a.Leader}
			}
		}
		return joinDecision{why: "this voter has a new disk, and the other voters have no leader that could admit it"}
	case len(silent) > 0:
		return joinDecision{why: "all voters must be up for the first start; waiting for " + strings.Join(silent, ", ")}
	case voterName(all[0]) == self:
		return joinDecision{step: stepBootstrap, voters: all}
	}
	return joinDecision{why: "waiting for " + voterName(all[0]) + " to bootstrap the token log"}
}

// queryVoters queries all other voters concurrently.
func (s *Store) queryVoters(ctx context.Context) map[string]rpcResponse {
	ctx, cancel := context.WithTimeout(ctx, max(2*joinRetryInterval, s.o.Election))
	defer cancel()
	var mu sync.Mutex
	out := map[string]rpcResponse{}
	var all sync.WaitGroup
	for _, v := range s.voters() {
		if v == s.o.Node {
			continue
		}
		all.Go(func() {
			a, err := s.callVoter(ctx, v, rpcRequest{Op: opHello})
			if err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			out[v] = a
		})
	}
	all.Wait()
	return out
}

// requestJoin asks the leader to admit this voter. The outcome shows in the next queryVoters.
func (s *Store) requestJoin(ctx context.Context, leader string) {
	ctx, cancel := context.WithTimeout(ctx, s.o.Timeout)
	defer cancel()
	a, err := s.callVoter(ctx, leader, rpcRequest{Op: opJoin, ID: s.address()})
	if err == nil {
		err = a.err(leader)
	}
	if err != nil && ctx.Err() == nil {
		s.o.Logger.Info("not admitted as a voter of the token log yet", "leader", leader, "error", err)
	}
}

// helloResponse returns this voter's response to opHello.
func (s *Store) helloResponse() rpcResponse {
	var a rpcResponse
	a.Names = s.voters()
	s.journal.view(func(st *state) { a.ID, a.Branch = st.ID, st.Branch })
	if r := s.raft.Load(); r != nil {
		a.Started = true
		for _, v := range s.servers(r) {
			a.Voters = append(a.Voters, string(v.ID))
		}
		_, id := r.LeaderWithID()
		a.Leader = voterName(string(id))
		return a
	}
	// A voter with existing state is not new, even if Raft has not started yet.
	had, err := raft.HasExistingState(raftLog{s.journal}, raftLog{s.journal}, snapshotStore{s.journal})
	a.Started = had || err != nil
	return a
}

// servers returns the latest configuration in the log.
func (s *Store) servers(r *raft.Raft) []raft.Server {
	f := r.GetConfiguration()
	if f.Error() != nil {
		return nil
	}
	return f.Configuration().Servers
}

// admitVoter runs on the leader. It adds a voter with a new disk and removes the previous voter of
// that name.
func (s *Store) admitVoter(ctx context.Context, name, addr string) error {
	r := s.raft.Load()
	if r == nil || r.State() != raft.Leader {
		return errRetry
	}
	if voterName(addr) != name || len(addr) > maxName {
		return fmt.Errorf("voter %q cannot join as %q: %w", name, addr, failover.ErrInvalid)
	}
	if !slices.Contains(s.voters(), name) {
		// A new node asks while it is still catching up.
		return fmt.Errorf("the membership does not list %s as a voter yet", name)
	}
	if !s.admitting.TryLock() {
		// Raft changes one voter at a time, and waiting for the lock would be unbounded (R12).
		return fmt.Errorf("%w: another voter is being admitted", errRetry)
	}
	defer s.admitting.Unlock()
	for _, v := range s.servers(r) {
		if string(v.ID) == addr {
			continue
		}
		if voterName(string(v.ID)) == name {
			s.o.Logger.Warn("a voter of the token log has a new disk; removing its previous identity", "voter", name)
			if err := s.removeVoter(ctx, r, v.ID); err != nil {
				return fmt.Errorf("%w: remove %s: %w", errRetry, v.ID, err)
			}
		}
	}
	s.admitted.Store(name, true) // must precede AddVoter
	s.o.OnVoters()
	if err := s.runAndAwait(ctx, r, func() raft.Future { return r.AddVoter(raft.ServerID(addr), raft.ServerAddress(addr), 0, s.o.Timeout) }); err != nil {
		return fmt.Errorf("%w: add %s: %w", errRetry, addr, err)
	}
	s.o.Logger.Info("voter added to the token log", "voter", name)
	return nil
}

func (s *Store) removeVoter(ctx context.Context, r *raft.Raft, id raft.ServerID) error {
	return s.runAndAwait(ctx, r, func() raft.Future { return r.RemoveServer(id, 0, s.o.Timeout) })
}

// placeLeadership keeps the leadership off slow disks and off the active, until ctx ends. Losing
// the active then requires no Raft election. Witnesses are the preferred leaders. It also makes all
// changes to Raft's timeouts.
func (s *Store) placeLeadership(ctx context.Context) {
	t := s.o.Bell.Ticker(max(s.o.Election/4, 10*time.Millisecond), quiesce.Interval)
	defer t.Stop()
	var retryAt time.Time // set after a failed transfer
	previous := ""        // successor at the previous tick
	firstElection := s.firstElectionTimer()
	for {
		select {
		case <-t.C:
		case <-firstElection:
			s.expireHeartbeatTimer()
			continue
		case <-ctx.Done():
			return
		}
		if r := s.raft.Load(); r != nil {
			s.adaptTimeouts(r)
		}
		to := s.leadershipSuccessor()
		// Wait for a second tick. At the first one this node's promotion may still be running, and
		// it needs the leader and the disk.
		if first := to != previous; to == "" || first || time.Now().Before(retryAt) {
			previous = to
			continue
		}
		if err := s.transferLeadership(ctx, to); err != nil {
			s.o.Logger.Debug("could not transfer leadership of the token log", "to", to, "error", err)
			retryAt = time.Now().Add(2 * s.o.Election)
		}
	}
}

// leadershipSuccessor returns the voter to transfer the leadership to, or "" if this voter should
// keep it or is not the leader.
func (s *Store) leadershipSuccessor() string {
	r := s.raft.Load()
	if r == nil || r.State() != raft.Leader {
		return ""
	}
	st, _, err := s.token.current()
	if err != nil || (st.Record.Holder != s.o.Node && !s.o.Condition(s.o.Node).Slow()) {
		return ""
	}
	if to := s.bestOtherVoter(r); to != "" && !s.o.Condition(voterName(to)).Slow() {
		return to
	}
	return ""
}

// bestOtherVoter returns the address of the best leader other than this voter, or "" if none is
// caught up. A leader accepts no entries during a transfer, and in Raft v1.7.3 the second transfer
// to a voter that takes no entries never ends.
func (s *Store) bestOtherVoter(r *raft.Raft) string {
	servers := s.servers(r)
	for _, name := range s.leaderCandidates(r, s.o.Node) {
		for _, v := range servers {
			if voterName(string(v.ID)) == name && s.isCaughtUp(r, v.Address) {
				return string(v.ID)
			}
		}
	}
	return ""
}

func (s *Store) transferLeadership(ctx context.Context, to string) error {
	ctx, cancel := context.WithTimeout(ctx, 4*s.o.Election)
	defer cancel()
	r := s.raft.Load()
	if r == nil { // switched to another branch concurrently
		return errRetry
	}
	return s.runAndAwait(ctx, r, func() raft.Future { return r.LeadershipTransferToServer(raft.ServerID(to), raft.ServerAddress(to)) })
}

// resignLeadership transfers the leadership before this voter stops.
func (s *Store) resignLeadership() {
	r := s.raft.Load()
	if r == nil || r.State() != raft.Leader || s.ctx.Err() != nil {
		return
	}
	if to := s.bestOtherVoter(r); to != "" {
		if err := s.transferLeadership(context.Background(), to); err != nil {
			s.o.Logger.Debug("could not transfer leadership of the token log", "to", to, "error", err)
		}
	}
}

var _ io.Closer = (*Store)(nil)

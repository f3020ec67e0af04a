package syncset

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"repld/failover"
	"repld/internal/base/doze"
	"repld/internal/base/turn"
	"repld/internal/group/alarms"
	"repld/internal/group/election"
	"repld/internal/group/writes"
	"repld/internal/operate/events"
	"repld/replicate"
	"repld/wal"
)

// AlarmDegraded is raised while fewer copies are promised than configured.
const AlarmDegraded = "degraded"

// AlarmToken is raised while the token names another node that never told this one of its epoch: it took the token and was gone, say. Then no change of the sync set can be recorded.
const AlarmToken = "token-taken"

// Options are what a Keeper needs of its group.
type Options struct {
	Node        string
	ShrinkAfter time.Duration // for which a commit waits before the set is made smaller
	StepDown    time.Duration // for which an elected active goes on without a lease
	Timeout     time.Duration // of each step of a change

	Log     *wal.Log
	Commit  *writes.Commit
	Sender  *replicate.Sender
	Fence   *failover.Fence
	Token   failover.Store
	Lease   *election.Lease
	Members *election.Members
	Bell    *doze.Bell

	Active    func() bool
	Elected   func() bool // the lease needs a majority of the voters
	Shrinks   func() bool // the policy is "shrink" now, and all nodes see the token
	Suspected func(node string) bool
	Full      func() wal.SyncSet // the set as configured

	Alarms *alarms.Board
	Events *events.Log
	Logger *slog.Logger
}

// Keeper looks after the sync set of the epoch that this node holds.
type Keeper struct {
	o        Options
	changing turn.Mutex // one change at a time

	// Owned by the goroutine of Run.
	stuckAt wal.LSN   // committed LSN when it was first seen not to move
	since   time.Time // of that
}

// New makes a Keeper. Nothing runs yet.
func New(o Options) *Keeper { return &Keeper{o: o, changing: turn.New()} }

// Run looks after the sync set while this node is active.
func (s *Keeper) Run(ctx context.Context) error {
	t := s.o.Bell.Ticker(min(s.o.ShrinkAfter/10, time.Second), doze.Seldom)
	defer t.Stop()
	for {
		select {
		case <-t.C:
			if !s.o.Active() {
				s.since = time.Time{}
				s.o.Alarms.Clear(AlarmDegraded)
				s.o.Alarms.Clear(AlarmToken)
				continue
			}
			if err := s.look(ctx); err != nil {
				s.o.Logger.Warn("failed to change the sync set", "error", err)
			}
		case <-ctx.Done():
			return nil
		}
	}
}

func (s *Keeper) look(ctx context.Context) error {
	s.changing.Lock()
	defer s.changing.Unlock()
	current, pending := s.rule()
	if pending != nil {
		s.o.Bell.Ring()
		return s.settle(ctx, *pending, (*replicate.CommitRule).Recorded) // an earlier attempt did not get through
	}
	if current.Version == 0 {
		return nil
	}
	full := s.o.Full()
	whole := current.K >= full.K && len(current.Members) >= len(full.Members)
	parts := slices.ContainsFunc(current.Members, s.o.Members.Get().Leaves)
	if whole {
		s.o.Alarms.Clear(AlarmDegraded)
	} else {
		s.o.Alarms.Raise(AlarmDegraded, fmt.Sprintf("degraded: fewer synchronous standbys than configured (now %s, configured %s); start or reconnect the missing standbys", current, full))
	}
	if !whole || parts {
		s.o.Bell.Ring()
		if s.close(ctx, full) {
			full.Version = current.Version + 1
			return s.change(ctx, full, (*replicate.CommitRule).Recorded)
		}
	}
	if parts && current.K == 0 { // no commit depends on the member that leaves
		staying := slices.DeleteFunc(current.Members, s.o.Members.Get().Leaves)
		return s.change(ctx, wal.SyncSet{Version: current.Version + 1, Members: staying}, (*replicate.CommitRule).Recorded)
	}
	// k falls only as far as there is nobody left to ack.
	here := slices.DeleteFunc(s.present(current.Members, 0), s.o.Suspected)
	if !s.o.Shrinks() || !s.stuck(len(here) < current.K) {
		return nil
	}
	next := wal.SyncSet{Version: current.Version + 1, Members: here, K: min(current.K, len(here))}
	if sameSet(next, current) {
		return nil
	}
	if _, err := s.o.Token.Load(ctx); err != nil { // begun without the token, the change would stay half done
		return fmt.Errorf("too few members ack, and the token cannot be read: %w", err)
	}
	return s.change(ctx, next, (*replicate.CommitRule).Recorded)
}

// closeWithin is how far behind, in time, members may be to be counted on again: so long writes wait at most when the set grows.
const closeWithin = 100 * time.Millisecond

// close reports whether k members have what was committed a moment ago. Under load nobody ever has what is committed now, and a set that waits for that promises fewer
// copies for seconds more.
func (s *Keeper) close(ctx context.Context, full wal.SyncSet) bool {
	ctx, cancel := context.WithTimeout(ctx, closeWithin)
	defer cancel()
	at := s.o.Commit.LSN()
	for {
		changed := s.o.Commit.Wait()
		if len(slices.DeleteFunc(s.present(full.Members, at), s.silentSinceChange)) >= full.K {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// silentSinceChange reports whether a standby has not acknowledged the set in force. In an idle
// group it still has every record, but growing the set back to it would block the next write.
func (s *Keeper) silentSinceChange(standby string) (silent bool) {
	s.o.Commit.Inspect(func(r *replicate.CommitRule) { silent = !r.Knows(standby) })
	return silent
}

// stuck reports whether the committed LSN has stood still for ShrinkAfter although there is more in the log. With alone, too few members are left: then there need be nothing in the log, because
// reads wait for them as well, and an active that elects has to go on with fewer before it would step down for want of a lease.
func (s *Keeper) stuck(alone bool) bool {
	at, limit := s.o.Commit.LSN(), s.o.ShrinkAfter
	if alone && s.o.Elected() {
		limit = min(limit, s.o.StepDown/2)
	}
	if at >= s.o.Log.Durable().LSN && !alone {
		s.since = time.Time{}
		return false
	}
	if s.since.IsZero() || s.stuckAt != at {
		s.stuckAt, s.since = at, time.Now()
		return false
	}
	return time.Since(s.since) >= limit
}

// change goes through the steps of R6 in their order: tighten the commit rule, record the set, loosen. recorded is when enough members know the set, without a shared token store.
func (s *Keeper) change(ctx context.Context, to wal.SyncSet, recorded func(*replicate.CommitRule) bool) error {
	ctx, cancel := context.WithTimeout(ctx, s.o.Timeout)
	defer cancel()
	err := errors.New("not active")
	s.o.Commit.Update(func(r *replicate.CommitRule) { err = r.SetRule(to) })
	if err != nil {
		return err
	}
	s.o.Lease.Changed()
	if err := s.until(ctx, (*replicate.CommitRule).Covered); err != nil {
		s.o.Commit.Update((*replicate.CommitRule).Abandon)
		s.o.Lease.Changed()
		return fmt.Errorf("sync set %s does not have all committed records: %w", to, err)
	}
	return s.settle(ctx, to, recorded)
}

// settle records the pending set and puts it in force alone. Once it has begun there is no way back, whatever the store answers: until it succeeds a commit
// needs both sets. It may be called again.
func (s *Keeper) settle(ctx context.Context, to wal.SyncSet, recorded func(*replicate.CommitRule) bool) (err error) {
	ctx, cancel := context.WithTimeout(ctx, s.o.Timeout)
	defer cancel()
	announce := func() error {
		s.o.Sender.SetSync(to)
		if s.o.Token.Shared() {
			return nil
		}
		if err := s.until(ctx, recorded); err != nil {
			return fmt.Errorf("sync set %s is not known to enough members: %w", to, err)
		}
		return nil
	}
	if current, _ := s.rule(); !s.o.Token.Shared() && needsFewer(to, current) {
		if err := announce(); err != nil {
			return err
		}
	}
	if err := s.record(ctx, to); err != nil {
		return fmt.Errorf("record sync set %s: %w", to, err)
	}
	if err := announce(); err != nil {
		return err
	}
	err = failover.ErrNotActive
	s.o.Commit.Update(func(r *replicate.CommitRule) { err = r.Settle() })
	s.o.Lease.Changed()
	if err == nil {
		s.o.Logger.Warn("sync set changed", "sync", to)
		s.o.Events.Record(events.SyncSet, "sync set changed", slog.Any("sync", to))
	}
	return err
}

// needsFewer reports whether next can be met with fewer than k members of current. With private
// token stores the members must then store next before the holder does. Otherwise an interruption
// would let the holder be promoted by next, and the members by current, without meeting (R2, R6).
func needsFewer(next, current wal.SyncSet) bool {
	added := slices.DeleteFunc(slices.Clone(next.Members), current.Has)
	return max(next.K-len(added), 0) < current.K
}

// rule returns the sync set in force, which is zero if this node is not active, and the pending one.
func (s *Keeper) rule() (current wal.SyncSet, pending *wal.SyncSet) {
	s.o.Commit.Inspect(func(r *replicate.CommitRule) { current, pending = r.Rule() })
	return current, pending
}

// until waits until the commit rule says so.
func (s *Keeper) until(ctx context.Context, so func(*replicate.CommitRule) bool) error {
	for {
		changed := s.o.Commit.Wait()
		active, ok := false, false
		s.o.Commit.Inspect(func(r *replicate.CommitRule) { active, ok = true, so(r) })
		if !active {
			return failover.ErrNotActive
		}
		if ok {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// record writes the set into the token and into this node's own epoch file.
func (s *Keeper) record(ctx context.Context, to wal.SyncSet) error {
	rec, err := s.o.Token.Load(ctx)
	if err != nil {
		return err
	}
	if rec.Epoch != s.o.Fence.Epoch() || rec.Holder != s.o.Node {
		err := fmt.Errorf("the token is at epoch %d, held by %s", rec.Epoch, rec.Holder)
		s.o.Alarms.Raise(AlarmToken, fmt.Sprintf("%v, but this node never saw that epoch start, so the sync set cannot change; run replctl switchover, or replctl demote and replctl promote on this node", err))
		return err
	}
	s.o.Alarms.Clear(AlarmToken)
	if rec.Sync.Version >= to.Version {
		return s.o.Fence.Observe(rec.Epoch, s.o.Node, to)
	}
	next := rec
	next.Sync, next.Reason, next.Time = to, "sync set changed", time.Now()
	if _, err := s.o.Token.CompareAndSet(ctx, rec.Rev, next); err != nil {
		return err
	}
	return s.o.Fence.Observe(rec.Epoch, s.o.Node, to)
}

// present lists the members whose acks count now and reach lsn.
func (s *Keeper) present(members []string, lsn wal.LSN) []string {
	here := []string{}
	for _, p := range s.o.Sender.Standbys() {
		if p.Purpose == replicate.Follow && p.Counts && p.Durable >= lsn && slices.Contains(members, p.Name) {
			here = append(here, p.Name)
		}
	}
	slices.Sort(here)
	return here
}

func sameSet(a, b wal.SyncSet) bool {
	x, y := slices.Clone(a.Members), slices.Clone(b.Members)
	slices.Sort(x)
	slices.Sort(y)
	return a.K == b.K && slices.Equal(x, y)
}

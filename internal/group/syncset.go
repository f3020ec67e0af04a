package group

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"repld/internal/operate/events"
	"repld/replicate"
	"repld/wal"
)

// AlarmDegraded is raised while fewer copies are promised than configured.
const AlarmDegraded = "degraded"

// AlarmToken is raised while the token names another node that never told this one of its epoch: it took the token and was gone, say. Then no change of the sync set can be recorded.
const AlarmToken = "token-taken"

// syncSet looks after the sync set of the epoch that this node holds. With policy "shrink", when a commit has waited for ShrinkAfter because too few members
// ack, the set is made smaller, recorded in the shared token store first (R6). A set that is smaller than configured, by that or by the word of whoever
// promoted this node, grows again when enough members are there. What is promised meanwhile is said in status, log and metrics.
type syncSet struct {
	*Group
	stuckAt wal.LSN   // committed LSN when it was first seen not to move
	since   time.Time // of that
}

// run looks after the sync set while this node is active.
func (s *syncSet) run(ctx context.Context) error {
	t := time.NewTicker(min(s.o.Sync.ShrinkAfter/10, time.Second))
	defer t.Stop()
	for {
		select {
		case <-t.C:
			if !s.Active() {
				s.since = time.Time{}
				s.Alarms.Clear(AlarmDegraded)
				s.Alarms.Clear(AlarmToken)
				continue
			}
			if err := s.look(ctx); err != nil {
				s.logger.Warn("sync set not changed", "error", err)
			}
		case <-ctx.Done():
			return nil
		}
	}
}

func (s *syncSet) look(ctx context.Context) error {
	s.syncing.Lock()
	defer s.syncing.Unlock()
	var current wal.SyncSet
	var pending *wal.SyncSet
	s.Commit.Inspect(func(r *replicate.CommitRule) { current, pending = r.Rule() })
	if pending != nil {
		return s.settle(ctx, *pending, (*replicate.CommitRule).Recorded) // an earlier attempt did not get through
	}
	if current.Version == 0 {
		return nil
	}
	full := s.nextSync()
	whole := current.K >= full.K && len(current.Members) >= len(full.Members)
	parts := slices.ContainsFunc(current.Members, s.Members.Get().Leaves)
	if whole {
		s.Alarms.Clear(AlarmDegraded)
	} else {
		s.Alarms.Raise(AlarmDegraded, fmt.Sprintf("sync is %s, configured is %s: fewer copies are promised", current, full))
	}
	if !whole || parts {
		if s.close(ctx, full) {
			full.Version = current.Version + 1
			return s.change(ctx, full, (*replicate.CommitRule).Recorded)
		}
	}
	// k falls only as far as there is nobody left to ack.
	here := slices.DeleteFunc(s.present(current.Members, 0), s.Voter.Suspected)
	if !s.mayShrink() || !s.stuck(len(here) < current.K) {
		return nil
	}
	next := wal.SyncSet{Version: current.Version + 1, Members: here, K: min(current.K, len(here))}
	if sameSet(next, current) {
		return nil
	}
	if _, err := s.Token.Load(ctx); err != nil { // begun without the token, the change would stay half done
		return fmt.Errorf("too few members ack, and the token cannot be read: %w", err)
	}
	return s.change(ctx, next, (*replicate.CommitRule).Recorded)
}

// closeWithin is how far behind, in time, members may be to be counted on again: so long writes wait at most when the set grows.
const closeWithin = 100 * time.Millisecond

// close reports whether k members have what was committed a moment ago. Under load nobody ever has what is committed now, and a set that waits for that promises fewer
// copies for seconds more.
func (s *syncSet) close(ctx context.Context, full wal.SyncSet) bool {
	ctx, cancel := context.WithTimeout(ctx, closeWithin)
	defer cancel()
	at := s.Commit.LSN()
	for {
		changed := s.Commit.Wait()
		if len(s.present(full.Members, at)) >= full.K {
			return true
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// stuck reports whether the committed LSN has stood still for ShrinkAfter although there is more in the log. With alone, too few members are left: then there need be nothing in the log, because
// reads wait for them as well, and an active that elects has to go on with fewer before it would step down for want of a lease.
func (s *syncSet) stuck(alone bool) bool {
	at, limit := s.Commit.LSN(), s.o.Sync.ShrinkAfter
	if alone && s.majorityLease() {
		limit = min(limit, s.o.Failover.StepDown/2)
	}
	if at >= s.Log.Durable().LSN && !alone {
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
func (s *syncSet) change(ctx context.Context, to wal.SyncSet, recorded func(*replicate.CommitRule) bool) error {
	ctx, cancel := context.WithTimeout(ctx, s.o.CommitTimeout)
	defer cancel()
	err := errors.New("not active")
	s.Commit.Update(func(r *replicate.CommitRule) { err = r.SetRule(to) })
	if err != nil {
		return err
	}
	s.Lease.Changed()
	if err := s.until(ctx, (*replicate.CommitRule).Covered); err != nil {
		s.Commit.Update((*replicate.CommitRule).Abandon)
		s.Lease.Changed()
		return fmt.Errorf("sync set %s does not have what is committed: %w", to, err)
	}
	return s.settle(ctx, to, recorded)
}

// settle records the pending set and puts it in force alone. Once it has begun there is no way back, whatever the store answers: until it succeeds a commit
// needs both sets. It may be called again.
func (s *syncSet) settle(ctx context.Context, to wal.SyncSet, recorded func(*replicate.CommitRule) bool) (err error) {
	ctx, cancel := context.WithTimeout(ctx, s.o.CommitTimeout)
	defer cancel()
	if err := s.record(ctx, to); err != nil {
		return fmt.Errorf("record sync set %s: %w", to, err)
	}
	s.Sender.SetSync(to)
	if !s.Token.Shared() {
		if err := s.until(ctx, recorded); err != nil {
			return fmt.Errorf("sync set %s is not known to enough members: %w", to, err)
		}
	}
	s.Commit.Update(func(r *replicate.CommitRule) { err = r.Settle() })
	s.Lease.Changed()
	if err == nil {
		s.logger.Warn("sync set changed", "sync", to)
		s.events.Record(events.SyncSet, "sync set changed", slog.Any("sync", to))
	}
	return err
}

// until waits until the commit rule says so.
func (s *syncSet) until(ctx context.Context, so func(*replicate.CommitRule) bool) error {
	for {
		changed := s.Commit.Wait()
		ok := false
		s.Commit.Inspect(func(r *replicate.CommitRule) { ok = so(r) })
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
func (s *syncSet) record(ctx context.Context, to wal.SyncSet) error {
	rec, err := s.Token.Load(ctx)
	if err != nil {
		return err
	}
	if rec.Epoch != s.Fence.Epoch() || rec.Holder != s.o.Name {
		err := fmt.Errorf("the token is at epoch %d of %s", rec.Epoch, rec.Holder)
		s.Alarms.Raise(AlarmToken, fmt.Sprintf("%v, which never began here: the sync set cannot change until a node is promoted (replctl switchover, or demote and promote this one)", err))
		return err
	}
	s.Alarms.Clear(AlarmToken)
	if rec.Sync.Version >= to.Version {
		return s.Fence.Observe(rec.Epoch, s.o.Name, to)
	}
	next := rec
	next.Sync, next.Reason, next.Time = to, "sync set changed", time.Now()
	if _, err := s.Token.CompareAndSet(ctx, rec.Rev, next); err != nil {
		return err
	}
	return s.Fence.Observe(rec.Epoch, s.o.Name, to)
}

// present lists the members whose acks count now and reach lsn.
func (s *syncSet) present(members []string, lsn wal.LSN) []string {
	here := []string{}
	for _, p := range s.Sender.Standbys() {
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

package group

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"repld/failover"
	"repld/internal/group/election"
	"repld/internal/redis/resp"
)

// leases says what the active may answer, by its own lease and those of the actives before it (R14).
type leases struct {
	o         *Options
	lease     *election.Lease
	voter     *election.Voter
	fence     *failover.Fence
	runner    *failover.Runner
	active    func() bool
	elected   func() bool  // the lease needs a majority of the voters
	consented *atomic.Bool // max_loss consented to the promotion under way
	logger    *slog.Logger
}

// outlastOlder is the last step of a promotion before clients are let in: no older active may answer reads any more (R14). When the voters elect, this node must have its own
// lease too: whoever supports it supports no other one. A promotion that a person ordered goes on without, after as long as any lease lasts.
func (l *leases) outlastOlder(ctx context.Context) error {
	began := time.Now()
	ask := func() {
		of, left := l.voter.Left(l.fence.Epoch())
		l.lease.Owes(l.o.Name, of, left)
		l.voter.Kick()
	}
	if err := l.lease.Older(ctx, ask); err != nil {
		return fmt.Errorf("wait for the end of an older lease: %w", err)
	}
	limit := readWait*l.o.Failover.Lease - time.Since(began)
	if l.elected() && !l.lease.Wait(ctx, limit, func() bool { return l.runner.Role() == failover.RoleCandidate }) {
		if l.consented.Load() {
			return errors.New("this node has lost the support of a majority of the voters")
		}
		l.logger.Warn("promoted without a lease: too few voters support this node")
	}
	if took := time.Since(began); took > 10*time.Millisecond {
		l.logger.Info("waited for an older lease to expire or for a new lease", "took", took)
	}
	return nil
}

// readWait is how long a read waits for a lease that was lost before it is refused, in lengths of the lease.
const readWait = 3

// mayRead reports whether the active may answer reads: it has its lease, or gets it back within limit.
func (l *leases) mayRead(limit time.Duration) bool { return l.o.Failover.LocalReads || l.leased(limit) }

// mayAnswerWrites reports whether the active may answer writes, and reads among them. Where the voters elect it needs its lease for that, whatever `reads` says: with fewer copies than a commit asks of
// others (k = 0) nothing else keeps two nodes from acknowledging writes at the same time (R2).
func (l *leases) mayAnswerWrites(limit time.Duration) bool {
	return l.mayWriteWithout() || l.leased(limit)
}

// mayWriteWithout reports whether writes are answered without a lease: a person, who promotes, stops the old active first, and reads ask for none.
func (l *leases) mayWriteWithout() bool { return l.o.Failover.LocalReads && !l.elected() }

// leased reports whether the active has its lease, or gets it back within limit. With `reads: confirmed` a majority has to say so each time: a lease is as good as the clock that it is measured by, and a hypervisor
// can stop all clocks of a machine.
func (l *leases) leased(limit time.Duration) bool {
	if l.o.Failover.ConfirmedReads {
		return l.lease.Confirm(context.Background(), limit, l.active, l.voter.Kick)
	}
	return l.lease.Live() || l.lease.Wait(context.Background(), limit, l.active)
}

// stands reports whether the lease lives, or has lapsed only because the group dozed. It is for those that take a lapse for a fault; no client is answered by it.
func (l *leases) stands() bool { return l.lease.Live() || l.voter.Excused() }

// Renew has an active that dozes get its lease back, or learn that it cannot, before it tells anybody that it is the active.
func (g *Group) Renew() {
	if g.Active() {
		g.Voter.Renew(g.Lease)
	}
}

// errNoLease refuses a read on an active that may not be the active any more.
func (l *leases) errNoLease() error {
	return resp.Errorf("MASTERDOWN", "This node is active in epoch %d, but its lease has expired because too few voters confirmed it. Another node may be active now. (reads: linearizable)", l.fence.Epoch())
}

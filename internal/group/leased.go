package group

import (
	"context"
	"errors"
	"fmt"
	"time"

	"repld/failover"
	"repld/internal/redis/resp"
)

// outlastOlder is the last step of a promotion before clients are let in: no older active may answer reads any more (R14). When the voters elect, this node must have its own
// lease too: whoever supports it supports no other one. A promotion that a person ordered goes on without, after as long as any lease lasts.
func (g *Group) outlastOlder(ctx context.Context) error {
	began := time.Now()
	ask := func() {
		of, left := g.Voter.Left(g.Fence.Epoch())
		g.Lease.Owes(g.o.Name, of, left)
		g.Voter.Kick()
	}
	if err := g.Lease.Older(ctx, ask); err != nil {
		return fmt.Errorf("wait for the end of an older lease: %w", err)
	}
	limit := readWait*g.o.Failover.Lease - time.Since(began)
	if g.majorityLease() && !g.Lease.Wait(ctx, limit, func() bool { return g.Runner.Role() == failover.RoleCandidate }) {
		if g.accord.consented.Load() {
			return errors.New("no majority of the voters supports this node any more")
		}
		g.logger.Warn("promoted without a lease: too few voters support this node")
	}
	if took := time.Since(began); took > 10*time.Millisecond {
		g.logger.Info("waited for the end of an older lease, or for ours", "took", took)
	}
	return nil
}

// readWait is how long a read waits for a lease that was lost before it is refused, in lengths of the lease.
const readWait = 3

// mayRead reports whether the active may answer reads: it has its lease, or gets it back within limit.
func (g *Group) mayRead(limit time.Duration) bool { return g.o.Failover.LocalReads || g.leased(limit) }

// mayAnswerWrites reports whether the active may answer writes, and reads among them. Where the voters elect it needs its lease for that, whatever `reads` says: with fewer copies than a commit asks of
// others (k = 0) nothing else keeps two nodes from acknowledging writes at the same time (R2).
func (g *Group) mayAnswerWrites(limit time.Duration) bool {
	return g.mayWriteWithout() || g.leased(limit)
}

// mayWriteWithout reports whether writes are answered without a lease: a person, who promotes, stops the old active first, and reads ask for none.
func (g *Group) mayWriteWithout() bool { return g.o.Failover.LocalReads && !g.majorityLease() }

// leased reports whether the active has its lease, or gets it back within limit. With `reads: confirmed` a majority has to say so each time: a lease is as good as the clock that it is measured by, and a hypervisor
// can stop all clocks of a machine.
func (g *Group) leased(limit time.Duration) bool {
	if g.o.Failover.ConfirmedReads {
		return g.Lease.Confirm(context.Background(), limit, g.Active, g.Voter.Kick)
	}
	return g.Lease.Live() || g.Lease.Wait(context.Background(), limit, g.Active)
}

// errNoLease refuses a read on an active that may not be the active any more.
func (g *Group) errNoLease() error {
	return resp.Errorf("MASTERDOWN", "This node is active in epoch %d, but too few voters have confirmed that lately, so another one may be by now. (reads: linearizable)", g.Fence.Epoch())
}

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
	"repld/internal/operate/settings"
	"repld/internal/redis/backend"
)

// leasePolicy decides whether the active may reply to clients, based on its own lease and those of
// earlier actives (R14). By default a reply needs a confirmation too; see [readConfirmer].
type leasePolicy struct {
	o             *Options
	lease         *election.Lease
	voter         *election.Voter
	fence         *failover.Fence
	runner        *failover.Runner
	active        func() bool
	majorityLease func() bool  // reports whether the lease needs a majority of the voters
	lossAllowed   *atomic.Bool // max_loss allowed data loss in the current promotion
	logger        *slog.Logger

	clients    context.Context // see [Group.EndLeaseWaits]
	endClients context.CancelFunc
}

// EndLeaseWaits refuses the commands that wait for the lease or for a confirmation, now and later.
// A shutdown would otherwise wait for them, for longer than its own limit.
func (g *Group) EndLeaseWaits() {
	g.backend.leases.endClients()
	g.confirmer.FailAll()
}

// HasMajority reports whether this node, if it is the active, reaches a majority of the voters or
// needs none. Unlike the lease, it does not depend on the sync set, so the loss of one standby does
// not change it. It does not wake a quiesced group, and must not be used to serve clients.
func (g *Group) HasMajority() bool {
	l := g.backend.leases
	return !l.majorityLease() || l.lease.Live() || l.voter.MajorityReachable()
}

// waitForOlderLeases waits until no earlier active can still serve reads (R14). It is the last step
// of a promotion before clients are admitted. With automatic failover, it also waits for this
// node's own lease, since a voter that supports this node supports no other. A manual promotion
// proceeds without a lease once any other lease must have expired.
func (l *leasePolicy) waitForOlderLeases(ctx context.Context) error {
	began := time.Now()
	ask := func() {
		of, left := l.voter.OutstandingLease(l.fence.Epoch())
		l.lease.RecordOutstanding(l.o.Name, of, left)
		l.voter.SendHeartbeatsNow()
	}
	if err := l.lease.WaitForOlder(ctx, ask); err != nil {
		return fmt.Errorf("wait for the end of an older lease: %w", err)
	}
	limit := readWaitLeases*l.o.Failover.Lease - time.Since(began)
	if l.majorityLease() && !l.lease.Wait(ctx, limit, func() bool { return l.runner.Role() == failover.RoleCandidate }) {
		if l.lossAllowed.Load() {
			return errors.New("this node has lost the support of a majority of the voters")
		}
		l.logger.Warn("promoted without a lease: too few voters or synchronous standbys support this node")
	}
	if took := time.Since(began); took > 10*time.Millisecond {
		l.logger.Info("waited for an older lease to expire or for a new lease", "took", took)
	}
	return nil
}

// readWaitLeases is how long a read waits for a lost lease before it is refused, as a multiple of
// the lease duration.
const readWaitLeases = 3

// mayRead reports whether the active may serve reads. If reads need a lease, it waits up to limit
// for one.
func (l *leasePolicy) mayRead(limit time.Duration) bool {
	return l.o.Reads == settings.ReadsLocal || l.awaitLease(limit)
}

// mayAnswerWrites reports whether the active may reply to writes and to the reads batched with
// them. With automatic failover this needs a lease regardless of the `reads` setting: with k = 0,
// nothing else prevents two nodes from acknowledging writes at the same time (R2).
func (l *leasePolicy) mayAnswerWrites(limit time.Duration) bool {
	return l.leaseOptional() || l.awaitLease(limit)
}

// leaseOptional reports whether writes are acknowledged without a lease. That is the case if reads
// need no lease and failover is manual, where the operator stops the old active before promoting.
func (l *leasePolicy) leaseOptional() bool {
	return l.o.Reads == settings.ReadsLocal && !l.majorityLease()
}

// awaitLease reports whether the active has its lease or regains it within limit.
func (l *leasePolicy) awaitLease(limit time.Duration) bool {
	return l.lease.Live() || l.lease.Wait(l.clients, limit, l.active)
}

// healthy reports whether the lease is valid or has lapsed only because the group is quiesced. It
// is for callers that treat a lapse as a fault, and must not be used to serve clients.
func (l *leasePolicy) healthy() bool { return l.lease.Live() || l.voter.LeaseLapseExpected() }

// errNoLease returns the error for a read on an active that may have been deposed.
func (l *leasePolicy) errNoLease() error {
	return backend.Errorf("MASTERDOWN", "This node is active in epoch %d, but its lease has expired because "+
		"too few voters or synchronous standbys confirmed it. Another node may be active now. (reads: %s)",
		l.fence.Epoch(), l.o.Reads)
}

package rule

import (
	"slices"

	"repld/failover"
	"repld/wal"
)

// lessDrift returns how long a node may rely on a period that another node's clock measures.
func lessDrift(period failover.Mono) failover.Mono { return period - period/10 }

// Ledger records the leases that standbys may hold, as far as one data node knows. Each lease is in
// the ledger of the active and of every other member of the sync set, so every promotion by R5
// learns of it.
//
// The caller must hold one lock from reading the arguments of a call until it returns.
type Ledger struct {
	node   string
	length failover.Mono
	leases map[string]entry    // by standby
	covers map[string]coverage // by member; used on the active
}

type entry struct{ noted, until failover.Mono }

// coverage is how long a member's ledger has the leases of one sync set.
type coverage struct {
	epoch   wal.Epoch
	version uint64
	until   failover.Mono
}

// NewLedger returns the empty ledger of node, whose failover.lease is length.
func NewLedger(node string, length failover.Mono) *Ledger {
	return &Ledger{node, length, map[string]entry{}, map[string]coverage{}}
}

// AnyStandby stands for the holder of a forgotten lease, which therefore ends only by expiry.
const AnyStandby = "(any)"

// Assume records that the nodes may hold leases for period. A process calls it when it starts,
// because it has forgotten its ledger, and so does a candidate that lacks the quorum of R5.
func (l *Ledger) Assume(nodes []string, period, now failover.Mono) {
	for _, n := range nodes {
		l.note(n, now+period, now)
	}
}

func (l *Ledger) note(standby string, until, now failover.Mono) {
	if standby != l.node {
		l.leases[standby] = entry{noted: now, until: max(until, l.leases[standby].until)}
	}
}

// Active is the state of a node that is asked for a lease.
type Active struct {
	Epoch      wal.Epoch     // in which it serves clients; 0 if it does not
	Sets       []wal.SyncSet // the recorded sync set, and the pending one during a change
	LeaseUntil failover.Mono // the end of its own lease (R14); 0 if it has none
}

// Grant returns the period of a lease for a standby that follows in epoch, or why it gets none.
func (l *Ledger) Grant(
	standby string, epoch wal.Epoch, a Active, now failover.Mono,
) (failover.Mono, Reason) {
	if a.Epoch != epoch || len(a.Sets) == 0 {
		return 0, ActiveNotServing
	}
	set := a.Sets[0]
	until := min(now+l.length, a.LeaseUntil)
	switch {
	case len(a.Sets) > 1:
		return 0, SyncSetChanging
	case !set.Has(standby), !needsAll(set):
		return 0, NotRequired
	case until <= now:
		return 0, ActiveNotServing
	}
	for _, member := range set.Members {
		if member != standby {
			until = min(until, l.coveredUntil(member, epoch, set))
		}
	}
	if until <= now {
		return 0, NotCovered
	}
	l.note(standby, until, now)
	return until - now, ""
}

func needsAll(set wal.SyncSet) bool { return set.K == len(set.Members) }

// Unaffected returns the standbys whose leases may outlast a change of the sync set. Every commit
// must still need them, and no member may be new, because its ledger would lack them.
func Unaffected(current, next wal.SyncSet) []string {
	isNew := func(member string) bool { return !current.Has(member) }
	if !needsAll(next) || slices.ContainsFunc(next.Members, isNew) {
		return nil
	}
	return next.Members
}

func (l *Ledger) coveredUntil(member string, epoch wal.Epoch, set wal.SyncSet) failover.Mono {
	if c := l.covers[member]; c.epoch == epoch && c.version == set.Version {
		return c.until
	}
	return 0
}

// Cover is called when this node supports a heartbeat of the active of its current epoch. It
// records that the other members may get leases, and returns the sync set's version, or 0.
func (l *Ledger) Cover(b failover.Beat, now failover.Mono) (version uint64) {
	set := b.Sync
	if b.Role != failover.RoleActive || len(set.Members) < 2 || !needsAll(set) || !set.Has(l.node) {
		return 0
	}
	l.Assume(set.Members, l.length, now)
	return set.Version
}

// Covered records on the active that a member's ack had a result of [Ledger.Cover].
func (l *Ledger) Covered(member string, version uint64, s failover.Support) {
	l.covers[member] = coverage{s.Epoch, version, s.Sent + lessDrift(s.For)}
}

// Dead records that a standby had no process at the given time. A lease that was noted later may
// belong to its next process. That process gets none by an earlier note; see [MayAsk].
func (l *Ledger) Dead(standby string, at failover.Mono) {
	if l.leases[standby].noted <= at {
		delete(l.leases, standby)
	}
}

// Outstanding returns the remaining period of each lease, or nil if there is none.
func (l *Ledger) Outstanding(now failover.Mono) (left map[string]failover.Mono) {
	for standby, e := range l.leases {
		if e.until > now {
			if left == nil {
				left = map[string]failover.Mono{}
			}
			left[standby] = e.until - now
		}
	}
	return left
}

// Fenced adds the leases in the answers to this node's fence of epoch. It returns the nodes that
// have surrendered theirs, by granting the epoch. A node without data cannot, because the lease may
// be held by the machine that it replaces.
func (l *Ledger) Fenced(
	epoch wal.Epoch, answers []failover.Answer, now failover.Mono,
) (surrendered []string) {
	for _, a := range answers {
		if a.Reachable && a.Epoch == epoch && a.Holder == l.node && a.Voter && !a.Blank {
			surrendered = append(surrendered, a.Node)
		}
	}
	for _, a := range answers {
		for standby, left := range a.StandbyLeases {
			if !slices.Contains(surrendered, standby) {
				l.note(standby, now+left, now)
			}
		}
	}
	return surrendered
}

// Remaining returns how much longer a lease that is not surrendered may be valid. Until it is 0, an
// active must not record another sync set, and a candidate must not start its epoch.
func (l *Ledger) Remaining(surrendered []string, now failover.Mono) (left failover.Mono) {
	for standby, e := range l.leases {
		if !slices.Contains(surrendered, standby) {
			left = max(left, e.until-now)
		}
	}
	return left
}

package standbylease

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"repld/failover"
	"repld/internal/group/standbylease/rule"
	"repld/wal"
)

// Node describes the data node on which a part of this package runs.
type Node struct {
	Name    string
	Enabled bool          // client.standby_lease
	Lease   time.Duration // failover.lease
	// ActiveLease returns the failover.lease of the active, from the membership record.
	ActiveLease func() time.Duration
	DataPeers   func() []string
	Epoch       func() wal.Epoch // of the fence
	Clock       func() failover.Mono
}

func (n *Node) longestLease() failover.Mono { return failover.Mono(max(n.Lease, n.ActiveLease())) }

// Ledger is a [rule.Ledger] with a clock. It is safe for concurrent use.
type Ledger struct {
	node  Node
	inUse atomic.Bool // this node has the setting, or has heard from one that has

	mu struct {
		sync.Mutex
		*rule.Ledger
		surrendered  []string          // in this node's last fence
		incarnations map[string]string // of each node's last log stream
	}
}

// NewLedger returns the ledger of a process that has just started.
func NewLedger(node Node) *Ledger {
	l := &Ledger{node: node}
	l.mu.Ledger = rule.NewLedger(node.Name, failover.Mono(node.Lease))
	l.mu.incarnations = map[string]string{}
	if node.Enabled {
		l.inUse.Store(true)
		l.assume(rule.AnyStandby)
	}
	return l
}

// PeerGrantsLeases records that another node has the setting.
func (l *Ledger) PeerGrantsLeases() { l.inUse.Store(true) }

func (l *Ledger) assume(nodes ...string) {
	period := l.node.longestLease()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.Assume(nodes, period, l.node.Clock())
}

// Cover calls [rule.Ledger.Cover] for a heartbeat, unless this node has been fenced since.
func (l *Ledger) Cover(b failover.Beat) (version uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.node.Enabled || l.node.Epoch() != b.Epoch {
		return 0
	}
	return l.mu.Cover(b, l.node.Clock())
}

// Covered calls [rule.Ledger.Covered].
func (l *Ledger) Covered(member string, version uint64, s failover.Support) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.Covered(member, version, s)
}

// Dead calls [rule.Ledger.Dead].
func (l *Ledger) Dead(standby string, at failover.Mono) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.Dead(standby, at)
}

// Outstanding returns the leases for a fence answer. Call it after reading the answer's epoch.
func (l *Ledger) Outstanding() map[string]failover.Mono {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.Outstanding(l.node.Clock())
}

// Fenced records the answers to this node's fence of epoch.
func (l *Ledger) Fenced(epoch wal.Epoch, answers []failover.Answer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.surrendered = l.mu.Fenced(epoch, answers, l.node.Clock())
}

// AwaitEpochStart waits until this node may write the first record of the epoch that it has fenced.
func (l *Ledger) AwaitEpochStart(ctx context.Context, start wal.EpochStart) error {
	if start.LostFrom != 0 && l.inUse.Load() {
		l.assume(l.node.DataPeers()...)
	}
	l.mu.Lock()
	surrendered := l.mu.surrendered
	l.mu.Unlock()
	return l.Await(ctx, surrendered...)
}

// proofInterval is how often a wait looks for a proof of death.
const proofInterval = 5 * time.Millisecond

// Await waits until all leases have ended, except those of the nodes that have surrendered theirs.
// The caller must have prevented their renewal.
func (l *Ledger) Await(ctx context.Context, surrendered ...string) error {
	for {
		left := l.Remaining(surrendered...)
		if left == 0 {
			return nil
		}
		select {
		case <-time.After(min(left, proofInterval)):
		case <-ctx.Done():
			return fmt.Errorf("a standby may serve reads for another %s: %w", left, context.Cause(ctx))
		}
	}
}

// Remaining calls [rule.Ledger.Remaining].
func (l *Ledger) Remaining(surrendered ...string) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Duration(l.mu.Remaining(surrendered, l.node.Clock()))
}

// AdmitStream is called before a node gets the log. If it has replaced another machine, that one
// may still hold a lease. The new one must not acknowledge records or surrender in its name, so it
// waits until the lease has expired.
func (l *Ledger) AdmitStream(node, incarnation string) {
	replaced := node + " (replaced)"
	l.mu.Lock()
	now := l.node.Clock()
	if was, known := l.mu.incarnations[node]; known && was != incarnation {
		l.mu.Assume([]string{replaced}, l.mu.Outstanding(now)[node], now)
	}
	l.mu.incarnations[node] = incarnation
	left := l.mu.Outstanding(now)[replaced]
	l.mu.Unlock()
	time.Sleep(time.Duration(left))
}

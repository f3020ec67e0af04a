// Package membership adds and removes nodes while a group is running.
//
// The steps of a change are stored in the membership record (failover.Members.Advance). The active
// writes them, and the next active continues them after a failover. An operator's command only
// writes the first step and watches the progress, so it can be interrupted or repeated at any time.
package membership

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"repld/failover"
	"repld/failover/raftstore"
	"repld/internal/group/election"
	"repld/internal/operate/admin"
	"repld/replicate"
	"repld/wal"
)

// Options hold the dependencies of a Manager. All except Raft are required.
type Options struct {
	Node    string
	Named   func() failover.Roster // includes removed nodes
	Members *election.Members
	Lease   *election.Lease
	Voter   *election.Voter
	Fence   *failover.Fence
	Token   failover.Store
	Raft    *raftstore.Store // the same store as Token, if that is Raft
	Mesh    *replicate.Mesh
	Sender  *replicate.Sender
	K       int           // configured k, even if fewer nodes remain
	Timeout time.Duration // limits a write of the token
	Logger  *slog.Logger

	Active   func() bool
	SyncSets func() []wal.SyncSet                    // returns the sync sets in effect
	NextSync func() wal.SyncSet                      // returns the configured sync set
	LeftOut  func(node string) bool                  // reports whether the configuration omits a data node from the sync set
	Shrinks  func(without string) bool               // Shrinks reports whether the policy is shrink after the given node has left, or now if the name is empty.
	Prospect func(context.Context) failover.Prospect // assumes that this node has failed
	HandOver func(ctx context.Context, reason string) error
}

// Manager runs the membership changes of one group. Its commands must be called on the active.
type Changes struct {
	Options
	waits atomic.Pointer[string] // what the next step is waiting for
}

// pollInterval is how often the active checks whether a change can advance.
const lookEvery = 100 * time.Millisecond

// Run advances pending changes while this node is the active, until ctx is done.
func (c *Changes) Run(ctx context.Context) error {
	for last := ""; ; {
		changed, pause := c.Members.Changed(), lookEvery
		why, err := c.step(ctx)
		if err != nil {
			why, pause = err.Error(), 10*lookEvery
		}
		if why != last && why != "" {
			c.Logger.Info("membership change is waiting", "for", why)
		}
		last = why
		c.waits.Store(&why)
		var again <-chan time.Time
		if moving(c.Members.Get()) != "" {
			again, changed = time.After(pause), nil
		}
		select {
		case <-again:
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// changingNode returns the node that the next step concerns, or "" if no change is pending.
func moving(m *failover.Members) string { return cmp.Or(m.Leaving.Node, m.Joining.Node) }

// ownsRecord reports whether this node is the active and wrote m in its current epoch.
func (c *Changes) writesTerms(m *failover.Members) bool {
	return c.Active() && m.Holder == c.Node && m.Epoch == c.Fence.Epoch()
}

// step writes the next step of a pending change if it is ready. Otherwise it returns what the step
// is waiting for.
func (c *Changes) step(ctx context.Context) (waits string, err error) {
	m := c.Members.Get()
	if !c.writesTerms(m) || moving(m) == "" {
		return "", nil
	}
	if m.Leaves(c.Node) { // the leaving node has become the active
		return "", c.HandOver(ctx, "node "+c.Node+" leaves the cluster")
	}
	next, waits := m.Advance(c.Spread())
	if next == nil {
		return waits, nil
	}
	if err := c.barrier(ctx, "node "+moving(m)+" leaves or joins"); err != nil {
		return "", fmt.Errorf("write the token: %w", err)
	}
	return "", c.write(m, next)
}

// write replaces the membership was with next. It fails if the record has changed concurrently.
func (c *Changes) write(was, next *failover.Members) error {
	written := false
	err := c.Members.Change(func(now *failover.Members) *failover.Members {
		if now.Newer(was) || !c.writesTerms(now) {
			return now
		}
		written = true
		return now.Merge(next)
	})
	if err != nil {
		return err
	}
	if !written {
		return &admin.Error{Code: admin.CodeFailed, Message: "nothing was changed: the membership changed concurrently; try again"}
	}
	c.Lease.Ask(next.Asked(c.Node))
	c.Lease.Changed()
	c.Voter.Kick()
	if len(next.Left) > len(was.Left) {
		c.Logger.Warn("node removed from the cluster", "node", was.Leaving.Node, "voters", next.Voters)
	}
	return nil
}

// barrier rewrites the token, so that a candidate that read it earlier cannot acquire it. If a sync
// set change writes it concurrently, one of the two retries.
func (c *Changes) barrier(ctx context.Context, reason string) error {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	rec, err := c.Token.Load(ctx)
	if err != nil {
		return err
	}
	if rec.Epoch != c.Fence.Epoch() || rec.Holder != c.Node {
		return fmt.Errorf("the token is at epoch %d, held by %s", rec.Epoch, rec.Holder)
	}
	next := rec
	next.Reason, next.Time = reason, time.Now()
	_, err = c.Token.CompareAndSet(ctx, rec.Rev, next)
	return err
}

// Propagation returns how far this active's membership record has propagated, according to the
// latest heartbeats.
func (c *Changes) Spread() failover.Spread {
	s := failover.Spread{Sets: c.SyncSets(), Filled: c.filled, Apart: c.apart, Knows: c.knows}
	if c.Raft != nil {
		st := c.Raft.Status()
		s.Token, s.Away = st.Voters, st.Away
	}
	return s
}

// hasLatest reports whether a node's latest heartbeat carries the record that this active wrote
// last.
func (c *Changes) knows(node string) bool {
	m := c.Members.Get()
	b, ok := c.Voter.Last(node)
	if c.Voter.Suspected(node) {
		return false
	}
	if ok && b.Members == nil {
		return m.Told() == nil // An older version is assumed to have the same configuration, until a node is removed.
	}
	return ok && b.Epoch == m.Epoch && b.Members.Epoch == m.Epoch && b.Members.Holder == m.Holder && b.Members.Change >= m.Change
}

// caughtUp reports whether a joining node is ready to be relied on.
func (c *Changes) filled(node string) bool {
	if c.isWitness(node) || node == c.Node {
		return node == c.Node || c.knows(node)
	}
	for _, p := range c.Sender.Standbys() {
		if p.Name == node && p.Purpose == replicate.Follow && p.Counts && p.State == replicate.StateStream {
			return true
		}
	}
	return false
}

func (c *Changes) isWitness(node string) bool {
	p, _ := c.Named().Find(node)
	return p.Witness
}

// outsideSyncSet implements failover.Propagation.Apart.
func (c *Changes) apart(node string) bool { return c.isWitness(node) || c.LeftOut(node) }

// others returns the other nodes that have not been removed.
func (c *Changes) others() []string {
	return c.Members.Get().Present(c.Named().Without(c.Node).Names())
}

// reachable reports whether a node has sent a heartbeat and is not suspected.
func (c *Changes) answers(node string) bool {
	_, heard := c.Voter.Last(node)
	return heard && !c.Voter.Suspected(node)
}

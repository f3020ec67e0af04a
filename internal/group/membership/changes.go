// Package membership adds nodes to a group and removes them while it works.
//
// The record of members has the steps (failover.Members.Advance): the active writes them, and whoever is active next goes on with them. A person's command writes the first one and watches, so it
// may end, or be repeated, at any time.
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

// Options are what changes need of their group. All but Raft are required.
type Options struct {
	Node    string
	Named   func() failover.Roster // all nodes, those that have left too
	Members *election.Members
	Lease   *election.Lease
	Voter   *election.Voter
	Fence   *failover.Fence
	Token   failover.Store
	Raft    *raftstore.Store // Token, when it is that
	Mesh    *replicate.Mesh
	Sender  *replicate.Sender
	K       int           // as configured, however few nodes are left
	Timeout time.Duration // of writing the token
	Logger  *slog.Logger

	Active   func() bool
	SyncSets func() []wal.SyncSet                    // in force
	NextSync func() wal.SyncSet                      // as configured
	LeftOut  func(node string) bool                  // a data node that the configuration has in no sync set
	Shrinks  func(without string) bool               // the policy is shrink once that node has left; "": now
	Prospect func(context.Context) failover.Prospect // of this node's death
	HandOver func(ctx context.Context, reason string) error
}

// Changes are those of one group on this node. Its commands are for the active.
type Changes struct {
	Options
	waits atomic.Pointer[string] // for what the next step waits
}

// lookEvery is how often the active looks whether a change can go a step on.
const lookEvery = 100 * time.Millisecond

// Run has the active go on with what was begun, until ctx ends.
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

// moving is the node whose step is next, "" if there is none.
func moving(m *failover.Members) string { return cmp.Or(m.Leaving.Node, m.Joining.Node) }

// writesTerms reports whether this node is the active that wrote the terms it knows.
func (c *Changes) writesTerms(m *failover.Members) bool {
	return c.Active() && m.Holder == c.Node && m.Epoch == c.Fence.Epoch()
}

// step writes the next one, if there is one and it is its turn, or says what it waits for.
func (c *Changes) step(ctx context.Context) (waits string, err error) {
	m := c.Members.Get()
	if !c.writesTerms(m) || moving(m) == "" {
		return "", nil
	}
	if m.Leaves(c.Node) { // it took over meanwhile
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

// write puts the next terms in force, unless others came meanwhile.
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

// barrier writes the token once more: a candidate that read it before cannot take it. A change of the sync set may write it at the same moment; then one of the two tries again.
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

// Spread is how far this active's terms have come, by the newest heartbeats.
func (c *Changes) Spread() failover.Spread {
	s := failover.Spread{Sets: c.SyncSets(), Filled: c.filled, Apart: c.apart, Knows: c.knows}
	if c.Raft != nil {
		st := c.Raft.Status()
		s.Token, s.Away = st.Voters, st.Away
	}
	return s
}

// knows reports whether a node has exactly the terms that this active wrote last, by its newest heartbeat.
func (c *Changes) knows(node string) bool {
	m := c.Members.Get()
	b, ok := c.Voter.Last(node)
	if c.Voter.Suspected(node) {
		return false
	}
	if ok && b.Members == nil {
		return m.Told() == nil // an older program: it is believed to be configured alike, until a node leaves
	}
	return ok && b.Epoch == m.Epoch && b.Members.Epoch == m.Epoch && b.Members.Holder == m.Holder && b.Members.Change >= m.Change
}

// filled reports whether a node that joins can be counted on.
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

// apart is failover.Spread.Apart.
func (c *Changes) apart(node string) bool { return c.isWitness(node) || c.LeftOut(node) }

// others are the other nodes that have not left.
func (c *Changes) others() []string {
	return c.Members.Get().Present(c.Named().Without(c.Node).Names())
}

// answers reports whether a node is there.
func (c *Changes) answers(node string) bool {
	_, heard := c.Voter.Last(node)
	return heard && !c.Voter.Suspected(node)
}

package membership

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"repld/failover"
	"repld/internal/operate/admin"
	"repld/replicate"
)

// refusalReasons lists why a command is refused.
type refusalReasons []string

func (o *refusalReasons) add(format string, args ...any) {
	*o = append(*o, fmt.Sprintf(format, args...))
}

func refusalError(why []string) error {
	return &admin.Error{Code: admin.CodeRefused, Message: strings.Join(why, "; ")}
}

// checkPreconditions returns the problems that prevent any membership change. The version of the
// node named by leaving is not checked.
func (c *Manager) checkPreconditions(m *failover.Members, leaving string) (reasons refusalReasons) {
	switch {
	case len(c.AllNodes()) == 1:
		reasons.add("this node has no peers and does not listen for any; add peers to its configuration and restart it")
	case !c.Token.Shared():
		reasons.add("online membership changes need a shared token store, but each node has its own token file; edit peers in the configuration files, node by node (docs/operating/members.md)")
	case !c.ownsRecord(m):
		reasons.add("the active has not written its voter configuration yet; try again in a moment")
	}
	for _, n := range c.others() {
		if b, ok := c.Voter.LastHeartbeat(n); n != leaving && ok && b.Members == nil {
			reasons.add("%s runs a version that does not support membership changes; upgrade it", n)
		}
	}
	if why := m.Unspread(c.Propagation()); why != "" && len(reasons) == 0 && !m.Leaves(leaving) {
		reasons.add("too few nodes would learn of the change: %s; start them%s", why, c.lowerSyncHint(m))
	}
	return reasons
}

// lowerSyncHint suggests lowering k if only the sync set lacks nodes, and otherwise returns "".
// Writes are waiting for those nodes too, and only an operator may decide to continue without them.
func (c *Manager) lowerSyncHint(m *failover.Members) string {
	s := c.Propagation()
	k := len(slices.DeleteFunc(c.NextSync().Members, func(n string) bool { return !s.Knows(n) }))
	if s.Sets = nil; m.Unspread(s) != "" {
		return ""
	}
	return fmt.Sprintf(", or first require fewer synchronous standbys with replctl promote %s --sync %d", c.Node, k)
}

// awaitSettled waits briefly for a recent change to propagate and finish, so that one command can
// directly follow another. It returns the current record.
func (c *Manager) awaitSettled(ctx context.Context) *failover.Members {
	ctx, cancel := context.WithTimeout(ctx, 10*pollInterval)
	defer cancel()
	_ = c.watchProgress(ctx, "", func(admin.Event) {}, func(m *failover.Members) (done, on bool) {
		return len(m.Former) == 0 && m.Unspread(c.Propagation()) == "", true
	}) // on timeout, checkPreconditions reports the cause
	return c.Members.Get()
}

// stallTimeout is how long a command waits without progress. The change continues after the command
// returns.
const stallTimeout = 5 * time.Minute

// watchProgress reports the progress of a change until it is done.
func (c *Manager) watchProgress(ctx context.Context, node string, emit func(admin.Event), check func(*failover.Members) (done, on bool)) error {
	quiet := time.NewTimer(stallTimeout)
	defer quiet.Stop()
	t := time.NewTicker(pollInterval)
	defer t.Stop()
	reported := map[string]bool{} // a recurring wait reason is not progress
	var seeded int64
	for last, polls := "", 0; ; polls++ {
		done, on := check(c.Members.Get())
		if done {
			return nil
		}
		if !c.Active() {
			return &admin.Error{Code: admin.CodeFailed, Message: fmt.Sprintf("%s is no longer the active; the next active continues the change, so repeat the command to follow its progress", c.Node)}
		}
		if !on {
			return &admin.Error{Code: admin.CodeFailed, Message: fmt.Sprintf(
				"the change of %s was superseded by another command or a new epoch: see replctl node list, then repeat the command", node)}
		}
		if why := c.Sender.SeedProgress(node).Failure; why != nil && c.Members.Get().Joins(node) {
			return &admin.Error{Code: admin.CodeSeeding, Message: fmt.Sprintf(
				"seeding %[1]s failed: %[2]v. The active keeps trying; to give up, run replctl node remove %[1]s%[3]s", node, why, c.groupFlag())}
		}
		seeding, at := c.seedProgress(node)
		if at != seeded && at != 0 {
			seeded = at
			quiet.Reset(stallTimeout)
		}
		if why := cmp.Or(seeding, admin.ValueOrZero(c.waitReason.Load())); why != last {
			last, polls = why, 0
		} else if why != "" && !reported[why] && polls >= 3 {
			// Most waits are too short to be worth reporting.
			reported[why] = true
			quiet.Reset(stallTimeout)
			emit(admin.Event{Message: "waiting: " + why})
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-quiet.C:
			return &admin.Error{Code: admin.CodeFailed, Message: fmt.Sprintf(
				"the change of %s made no progress for %s and stays pending: %s; see replctl doctor, then repeat the command",
				node, stallTimeout, c.stallCause(node, last))}
		}
	}
}

// groupFlag returns what restricts a replctl command to this group, if it is one of several shards.
func (c *Manager) groupFlag() string {
	if !c.Sharded {
		return ""
	}
	return " --group " + c.Group
}

// stallCause explains why a change of node is stuck. wait is what its next step waits for, or "".
func (c *Manager) stallCause(node, wait string) string {
	m := c.Members.Get()
	cause := cmp.Or(wait, m.Unspread(c.Propagation()), "it does not vote on the token yet")
	for _, p := range c.Mesh.Peers() {
		if p.Name == node && !p.Connected && !m.Leaves(node) {
			return fmt.Sprintf("%s; no connection to %s at %s (%s)", cause, node, p.Addr, cmp.Or(p.LastError, "it has not connected"))
		}
	}
	if why := c.Sender.SeedProgress(node).Interruption; why != nil {
		return fmt.Sprintf("%s; the last transfer ended with: %v", cause, why)
	}
	return cause
}

// seedProgress describes the progress of a node's seeding, or returns "" if it is not being seeded.
// position changes with every step of that. A snapshot counts as advancing while its stream lasts,
// because hashing and installing it show no progress, and the stream has its own timeouts.
func (c *Manager) seedProgress(node string) (text string, position int64) {
	for _, p := range c.Sender.Standbys() {
		switch s := p.Seeding; {
		case p.Name != node || p.Purpose != replicate.Follow || !c.Members.Get().Joins(node):
		case p.State == replicate.StateSnapshot:
			position = int64(time.Since(p.Since) / (stallTimeout / 10))
			if text = "the snapshot is being prepared"; s != nil && s.Total > 0 {
				size := fmt.Sprint(s.Total>>20, " MiB")
				if s.Total < 1<<20 {
					size = fmt.Sprint(max(s.Total>>10, 1), " KiB")
				}
				text = fmt.Sprintf("the node has received %d %% of %s", 20*s.Done/s.Total*5, size)
			}
		case p.State == replicate.StateStream && !c.caughtUp(node):
			text, position = "the node is catching up with the log", int64(p.Durable)
		}
	}
	return text, position
}

// List returns the membership status of each node, sorted by name.
func List(m *failover.Members, named failover.Roster) (all []admin.Member) {
	if m == nil {
		return nil
	}
	for _, p := range named {
		n := p.Name
		r := admin.Member{Node: n, Addr: p.Addr, Stage: admin.StageMember, Vote: slices.Contains(m.Voting([]string{n}), n)}
		r.Witness = p.Witness
		switch {
		case m.IsOut(n):
			r.Stage = admin.StageLeft
		case m.Leaves(n):
			r.Stage = admin.StageLeaving
		case m.Joins(n):
			r.Stage = admin.StageJoining
		}
		all = append(all, r)
	}
	slices.SortFunc(all, func(a, b admin.Member) int { return strings.Compare(a.Node, b.Node) })
	return all
}

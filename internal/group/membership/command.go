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
)

// objections are the reasons for which a command is refused.
type objections []string

func (o *objections) add(format string, args ...any) { *o = append(*o, fmt.Sprintf(format, args...)) }

func refused(why []string) error {
	return &admin.Error{Code: admin.CodeRefused, Message: strings.Join(why, "; ")}
}

// object says what is in the way of any change. leaving is a node whose program does not matter.
func (c *Changes) object(m *failover.Members, leaving string) (no objections) {
	switch {
	case len(c.Named()) == 1:
		no.add("this node has no peers and does not listen for any; add peers to its configuration and restart it")
	case !c.Token.Shared():
		no.add("online membership changes need a shared token store, but each node has its own token file; edit peers in the configuration files, node by node (docs/operating/members.md)")
	case !c.writesTerms(m):
		no.add("the active has not written its voter configuration yet; try again in a moment")
	}
	for _, n := range c.others() {
		if b, ok := c.Voter.Last(n); n != leaving && ok && b.Members == nil {
			no.add("%s runs a version that does not support membership changes; upgrade it", n)
		}
	}
	if why := m.Unspread(c.Spread()); why != "" && len(no) == 0 && !m.Leaves(leaving) {
		no.add("too few nodes would learn of the change: %s; start them%s", why, c.fewerCopies(m))
	}
	return no
}

// fewerCopies names the way out where only the sync set lacks nodes, "" elsewhere. Writes wait for those nodes as well, and going on without them is a person's decision.
func (c *Changes) fewerCopies(m *failover.Members) string {
	s := c.Spread()
	k := len(slices.DeleteFunc(c.NextSync().Members, func(n string) bool { return !s.Knows(n) }))
	if s.Sets = nil; m.Unspread(s) != "" {
		return ""
	}
	return fmt.Sprintf(", or first require fewer synchronous standbys with replctl promote %s --sync %d", c.Node, k)
}

// settled returns the record, once what was written a moment ago is spread and done with: one command may follow another at once.
func (c *Changes) settled(ctx context.Context) *failover.Members {
	ctx, cancel := context.WithTimeout(ctx, 10*lookEvery)
	defer cancel()
	_ = c.watch(ctx, "", func(admin.Event) {}, func(m *failover.Members) (done, on bool) {
		return len(m.Former) == 0 && m.Unspread(c.Spread()) == "", true
	}) // object says why not
	return c.Members.Get()
}

// changeWithin bounds how long a command watches without news: the steps go on without it.
const changeWithin = 5 * time.Minute

// watch tells how a change goes on until it is done.
func (c *Changes) watch(ctx context.Context, node string, emit func(admin.Event), look func(*failover.Members) (done, on bool)) error {
	quiet := time.NewTimer(changeWithin)
	defer quiet.Stop()
	t := time.NewTicker(lookEvery)
	defer t.Stop()
	reported := map[string]bool{} // a wait that comes back is no progress
	for last, looks := "", 0; ; looks++ {
		done, on := look(c.Members.Get())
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
		if why := cmp.Or(c.seeding(node), admin.Value(c.waits.Load())); why != last {
			last, looks = why, 0
		} else if why != "" && !reported[why] && looks >= 3 { // most waits are over before anybody has read of them
			reported[why] = true
			quiet.Reset(changeWithin)
			emit(admin.Event{Message: "waiting: " + why})
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-quiet.C:
			return &admin.Error{Code: admin.CodeFailed, Message: fmt.Sprintf(
				"the change of %s made no progress for %s and stays pending: %s; see replctl doctor, then repeat the command",
				node, changeWithin, c.stallCause(node, last))}
		}
	}
}

// stallCause explains why a change of node is stuck. wait is what its next step waits for, or "".
func (c *Changes) stallCause(node, wait string) string {
	m := c.Members.Get()
	cause := cmp.Or(wait, m.Unspread(c.Spread()), "it does not vote on the token yet")
	for _, p := range c.Mesh.Peers() {
		if p.Name == node && !p.Connected && !m.Leaves(node) {
			return fmt.Sprintf("%s; no connection to %s at %s (%s)", cause, node, p.Addr, cmp.Or(p.LastError, "it has not connected"))
		}
	}
	return cause
}

// seeding says how far a node is filled, "" if it is not just now.
func (c *Changes) seeding(node string) string {
	for _, p := range c.Sender.Standbys() {
		if s := p.Seeding; p.Name == node && s != nil && s.Total > 0 {
			return fmt.Sprintf("the node has received %d %% of %d MiB", 20*s.Done/s.Total*5, s.Total>>20)
		}
	}
	return ""
}

// List tells people what the record says of each node.
func List(m *failover.Members, named failover.Roster) (all []admin.Member) {
	if m == nil {
		return nil
	}
	for _, p := range named {
		n := p.Name
		r := admin.Member{Node: n, Addr: p.Addr, Stage: admin.StageMember, Vote: slices.Contains(m.Voting([]string{n}), n)}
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

package group

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"repld/failover"
	"repld/internal/group/peers"
	"repld/internal/operate/admin"
	"repld/replicate"
	"repld/wal"
)

// Nodes are removed while the cluster works. The record of members has the steps (failover.Members.Advance): the active writes them, and whoever is active next goes on with them. A person's command writes
// the first one and watches.

// errLeft is why no heartbeat is sent to a node.
var errLeft = errors.New("it was removed from the cluster")

// partingsEvery is how often the active looks whether a node that leaves can go a step on.
const partingsEvery = 100 * time.Millisecond

// partings has the active go on with a node that leaves.
func (g *Group) partings(ctx context.Context) error {
	pause := partingsEvery
	for last := ""; ; {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return nil
		}
		why, err := g.part(ctx)
		if pause = partingsEvery; err != nil {
			why, pause = err.Error(), 10*partingsEvery
		}
		if why != last && why != "" {
			g.logger.Info("a node that leaves or comes back waits", "for", why)
		}
		last = why
		g.leavingWaits.Store(&why)
	}
}

// writesTerms reports whether this node is the active that wrote the terms it knows.
func (g *Group) writesTerms(m *failover.Members) bool {
	return g.Active() && m.Holder == g.o.Name && m.Epoch == g.Fence.Epoch()
}

// part writes the next step of a node that leaves, if there is one and it is its turn, or says what it waits for.
func (g *Group) part(ctx context.Context) (waits string, err error) {
	m := g.Members.Get()
	moving := m.Leaving.Node + m.Joining.Node
	if !g.writesTerms(m) || moving == "" {
		return "", nil
	}
	if m.Leaves(g.o.Name) { // it took over meanwhile
		_, err := g.SwitchOver(ctx, "", "node "+g.o.Name+" leaves the cluster", nil)
		return "", err
	}
	next, waits := m.Advance(g.spread())
	if next == nil {
		return waits, nil
	}
	if err := g.barrier(ctx, "node "+moving+" leaves or comes back"); err != nil {
		return "", fmt.Errorf("write the token: %w", err)
	}
	return "", g.write(m, next)
}

// write puts the next terms in force, unless others came meanwhile.
func (g *Group) write(was, next *failover.Members) error {
	written := false
	err := g.Members.Change(func(now *failover.Members) *failover.Members {
		if now.Newer(was) || !g.writesTerms(now) {
			return now
		}
		written = true
		return now.Merge(next)
	})
	if err != nil || !written {
		return err
	}
	g.Lease.Ask(next.Asked(g.o.Name))
	g.Lease.Changed()
	g.Voter.Kick()
	if len(next.Left) > len(was.Left) {
		g.logger.Warn("node removed from the cluster", "node", was.Leaving.Node, "voters", next.Voters)
	}
	return nil
}

// barrier writes the token once more: a candidate that read it before cannot take it. A change of the sync set may write it at the same moment; then one of the two tries again.
func (g *Group) barrier(ctx context.Context, reason string) error {
	ctx, cancel := context.WithTimeout(ctx, g.o.CommitTimeout)
	defer cancel()
	rec, err := g.Token.Load(ctx)
	if err != nil {
		return err
	}
	if rec.Epoch != g.Fence.Epoch() || rec.Holder != g.o.Name {
		return fmt.Errorf("it is at epoch %d of %s", rec.Epoch, rec.Holder)
	}
	next := rec
	next.Reason, next.Time = reason, time.Now()
	_, err = g.Token.CompareAndSet(ctx, rec.Rev, next)
	return err
}

// spread is how far this active's terms have come, by the newest heartbeats.
func (g *Group) spread() failover.Spread {
	s := failover.Spread{Sets: g.syncSets(), Filled: g.filled, Witness: g.o.IsWitness, Knows: g.knows}
	if g.Raft != nil {
		s.Token = g.Raft.Status().Voters
	}
	return s
}

// knows reports whether a node has exactly the terms that this active wrote last, by its newest heartbeat.
func (g *Group) knows(node string) bool {
	m := g.Members.Get()
	b, ok := g.Voter.Last(node)
	if g.Voter.Suspected(node) {
		return false
	}
	if ok && b.Members == nil {
		return m.Told() == nil // an older program: it is believed to be configured alike, until a node leaves
	}
	return ok && b.Epoch == m.Epoch && b.Members.Epoch == m.Epoch && b.Members.Holder == m.Holder && b.Members.Change >= m.Change
}

// filled reports whether a node that comes back can be counted on.
func (g *Group) filled(node string) bool {
	if g.o.IsWitness(node) || node == g.o.Name {
		return node == g.o.Name || g.knows(node)
	}
	for _, p := range g.Sender.Standbys() {
		if p.Name == node && p.Purpose == replicate.Follow && p.Counts && p.State == replicate.StateStream {
			return true
		}
	}
	return false
}

// listMembers tells people what the record says of each node.
func (o *Options) listMembers() (all []admin.Member) {
	m := o.record()
	if m == nil {
		return nil
	}
	for _, n := range append([]string{o.Name}, Names(o.Peers)...) {
		r := admin.Member{Node: n, Stage: admin.StageMember, Vote: slices.Contains(m.Voting([]string{n}), n)}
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

// Names lists the names of peers.
func Names(peers []Peer) (names []string) {
	for _, p := range peers {
		names = append(names, p.Name)
	}
	return names
}

// changeWithin bounds how long a person's command watches: the steps go on without it.
const changeWithin = 5 * time.Minute

var _ admin.Membership = API{}

// Remove implements admin.Membership.
func (a API) Remove(ctx context.Context, req admin.RemoveRequest, emit func(admin.Event)) (admin.RemoveResult, error) {
	if !a.Active() {
		active := a.OtherHolder()
		if active == "" {
			return admin.RemoveResult{}, &admin.Error{Code: admin.CodeNoActive, Message: "there is no active, and only the active removes nodes: promote one first"}
		}
		end, err := a.forward(ctx, active, admin.PathRemove, req, emit)
		return admin.Value(end.Remove), err
	}
	r, err := a.planRemoval(ctx, req)
	if err != nil || r.Already || req.Plan {
		return r, err
	}
	if !r.Allowed {
		return r, &admin.Error{Code: admin.CodeRefused, Message: strings.Join(r.Reasons, "; ")}
	}
	if b, heard := a.Voter.Last(req.Node); heard && b.Inc != "" {
		if err := a.Members.Bind(req.Node, b.Inc); err != nil {
			return r, err
		}
	}
	m := a.Members.Get()
	if !m.Leaves(req.Node) {
		if err := a.write(m, m.Leave(req.Node, "a person at "+a.o.Name)); err != nil {
			return r, err
		}
		if !a.Members.Get().Leaves(req.Node) {
			return r, &admin.Error{Code: admin.CodeFailed, Message: "nothing was changed: the terms of the active changed at that moment; try again"}
		}
	}
	emit(admin.Event{Message: req.Node + " is leaving; this goes on by itself, also if this command ends"})
	return r, a.watch(ctx, req.Node, emit, func(m *failover.Members) (done, on bool) { return m.IsOut(req.Node), m.Leaves(req.Node) })
}

// Add implements admin.Membership.
func (a API) Add(ctx context.Context, req admin.AddRequest, emit func(admin.Event)) (r admin.AddResult, err error) {
	if !a.Active() {
		active := a.OtherHolder()
		if active == "" {
			return r, &admin.Error{Code: admin.CodeNoActive, Message: "there is no active, and only the active adds nodes: promote one first"}
		}
		end, err := a.forward(ctx, active, admin.PathAdd, req, emit)
		return admin.Value(end.Add), err
	}
	m, node := a.Members.Get(), req.Node
	r.Node = node
	refused := func(format string, args ...any) error {
		return &admin.Error{Code: admin.CodeRefused, Message: fmt.Sprintf(format, args...)}
	}
	switch moving := m.Leaving.Node + m.Joining.Node; {
	case !slices.Contains(append(Names(a.o.Peers), a.o.Name), node):
		return r, refused("%s is not among the peers in the configuration of %s: write it there, on every node, and restart them one by one", node, a.o.Name)
	case moving != "" && moving != node, m.Leaves(node):
		return r, refused("%s is leaving or coming back: one node at a time", moving)
	case !m.IsOut(node) && !m.Joins(node):
		r.Already = true
		return r, nil
	case !a.writesTerms(m) || m.Unspread(a.spread()) != "":
		return r, refused("too few nodes know the last change yet; try again in a moment")
	}
	if m.IsOut(node) {
		if err := a.write(m, m.Join(node, "a person at "+a.o.Name)); err != nil {
			return r, err
		}
	}
	emit(admin.Event{Message: node + " may come back: start it, with an empty data directory; this goes on by itself, also if this command ends"})
	return r, a.watch(ctx, node, emit, func(m *failover.Members) (done, on bool) { return !m.Joins(node) && !m.IsOut(node), m.Joins(node) })
}

// watch tells how a change goes on until it is done.
func (a API) watch(ctx context.Context, node string, emit func(admin.Event), look func(*failover.Members) (done, on bool)) error {
	ctx, cancel := context.WithTimeout(ctx, changeWithin)
	defer cancel()
	t := time.NewTicker(partingsEvery)
	defer t.Stop()
	for said := ""; ; {
		done, on := look(a.Members.Get())
		if done {
			return nil
		}
		if !on || !a.Active() {
			return &admin.Error{Code: admin.CodeFailed, Message: fmt.Sprintf("%s is not the active any more, and the next one goes on; say it again to see how", a.o.Name)}
		}
		if why := admin.Value(a.leavingWaits.Load()); why != "" && why != said {
			said = why
			emit(admin.Event{Message: "waits: " + why})
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			return &admin.Error{Code: admin.CodeFailed, Message: fmt.Sprintf("%s is not done yet, and that goes on; waits: %s", node, said)}
		}
	}
}

// planRemoval says what a removal would leave behind, and why it is refused.
func (a API) planRemoval(ctx context.Context, req admin.RemoveRequest) (r admin.RemoveResult, err error) {
	m, node := a.Members.Get(), req.Node
	r = admin.RemoveResult{Node: node, Plan: req.Plan, Told: slices.Contains(peers.Linked(a.Peers.Mesh), node) && !a.Voter.Suspected(node)}
	if !slices.Contains(append(Names(a.o.Peers), a.o.Name), node) {
		return r, admin.Usage("node %q is none of this cluster: replctl node list", node)
	}
	if m.IsOut(node) {
		r.Allowed, r.Already = true, true
		return r, nil
	}
	no := func(format string, args ...any) { r.Reasons = append(r.Reasons, fmt.Sprintf(format, args...)) }
	for _, n := range append(a.o.PeerNames(), a.o.Name) {
		if n != node {
			r.Stay = append(r.Stay, n)
		}
	}
	slices.Sort(r.Stay)
	r.SyncWas = a.Fence.State().Sync()
	r.Sync = a.nextSync()
	r.Sync.Members = slices.DeleteFunc(slices.Clone(r.Sync.Members), func(n string) bool { return n == node })
	r.Sync.K, r.Sync.Version = min(r.Sync.K, len(r.Sync.Members)), r.SyncWas.Version+1
	switch {
	case node == a.o.Name:
		no("%s is the active: replctl switchover first", node)
	case !a.Token.Shared():
		no("each node keeps the token in a file of its own, and so would not know who may be promoted; change peers in the files, node by node (docs/operating/members.md)")
	case m.Leaving.Node+m.Joining.Node != "" && !m.Leaves(node) && !m.Joins(node):
		no("%s is leaving or coming back: one node at a time", m.Leaving.Node+m.Joining.Node)
	case !a.writesTerms(m):
		no("this active has not begun its terms yet; try again in a moment")
	}
	for _, n := range a.o.PeerNames() {
		if b, ok := a.Voter.Last(n); n != node && ok && b.Members == nil {
			no("%s runs a program that knows no removed nodes: start the new one there", n)
		}
	}
	if why := m.Unspread(a.spread()); why != "" && len(r.Reasons) == 0 && !m.Leaves(node) {
		no("too few nodes would learn of it: %s; start them", why)
	}
	if len(r.Reasons) == 0 && !m.Leaves(node) {
		a.outlookWithout(ctx, req, &r, no)
	}
	r.Allowed = len(r.Reasons) == 0
	return r, nil
}

// outlookWithout asks who would take over from this active once the node has left (R18): a person has to say so if nobody would, though somebody does now.
func (a API) outlookWithout(ctx context.Context, req admin.RemoveRequest, r *admin.RemoveResult, no func(string, ...any)) {
	p := Prospect(ctx, a.o, a.surveyed(), a.Peers, a.Token, a.Members, a.o.Name)
	heirs := func(p failover.Prospect) ([]string, []string) {
		o := failover.TakeOver(p)
		if o.Meant {
			return o.Heirs, o.Why
		}
		return o.Able, o.Why
	}
	before, _ := heirs(p)
	gone := func(n string) bool { return n == req.Node }
	p.Nodes, p.Witnesses = slices.DeleteFunc(slices.Clone(p.Nodes), gone), slices.DeleteFunc(slices.Clone(p.Witnesses), gone)
	p.Answers = slices.DeleteFunc(slices.Clone(p.Answers), func(x failover.Answer) bool { return gone(x.Node) })
	p.Token.Sync = r.Sync
	for n, s := range p.Stands {
		s.Next = without(s.Next, req.Node)
		p.Stands[n] = s
	}
	delete(p.Stands, req.Node)
	after, why := heirs(p)
	r.Heirs = after
	if len(after) == 0 && len(before) > 0 && !req.WithoutFailover {
		no("if %s died afterwards, nobody could take over, and now %s could: %s; to go on all the same: --without-failover", a.o.Name, strings.Join(before, " or "), strings.Join(why, "; "))
	}
}

// without is a sync set without a member.
func without(s wal.SyncSet, node string) wal.SyncSet {
	s.Members = slices.DeleteFunc(slices.Clone(s.Members), func(n string) bool { return n == node })
	s.K = min(s.K, len(s.Members))
	return s
}

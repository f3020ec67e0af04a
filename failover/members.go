package failover

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"repld/wal"
)

// Members is the record of who votes in a group, and on which terms its active serves (R16). Nodes get a new configuration one after the other, so for a while their files differ: what counts
// is this record, which every node keeps beside its token.
//
// # Terms
//
// The holder of an epoch, who is one, writes the terms of that epoch from its own configuration once its fence is through, before it serves; (Epoch, Change) orders them. Each heartbeat carries the
// record, and whoever hears newer terms has them on disk before it answers.
//
//   - A voter acks an active, and supports a candidate, only if their terms are not older than its own. So an ack says that the voter has the terms of that active.
//   - An active serves only with the support of a majority of Voters if it is Leased, and, whatever its own terms are, only once it had a majority of each electorate in Former: those might
//     elect another one until so many of them know better. Then it writes its terms again without Former.
//   - Nobody is elected without a majority of Voters and of each electorate in Former, nor while the active of the record may serve without a lease: then only a person promotes.
//
// So a majority that an active serves by, and one that elects the next, share a voter when both go by the same terms, and that one makes the candidate wait for the end of its promise (R14). If they go by
// different ones, somebody in the majority of the older terms has the newer ones, and refuses. Sync sets change in the same way (R6): nobody needs the same file at the same time, and
// who holds an epoch is decided by the token alone.
//
// A program that knows no record says none, and is believed to be configured like the node that hears it, as all were before there was one. So nodes can be exchanged one by one, and back.
//
// # Incarnations
//
// A name means one incarnation, the newest whose log counted: the machine that had the name before may still exist, and is let in nowhere any more. A new one votes once so many others know it that
// the former one cannot make a majority with the rest. What nodes know of them is merged, as is the id of the cluster.
type Members struct {
	Epoch  wal.Epoch     `json:"epoch"`            // whose holder wrote the terms; 0: nobody has yet
	Change uint64        `json:"change"`           // counts the terms of the epoch, from 1
	Holder string        `json:"holder"`           // of Epoch
	Voters []string      `json:"voters,omitempty"` // data nodes and witnesses, sorted
	Former [][]string    `json:"former,omitempty"` // electorates that may not have heard of these terms yet
	Leased bool          `json:"leased"`           // the active serves by the support of a majority only
	Lease  time.Duration `json:"lease_ns"`         // for which it counts on a voter's word

	Roster  Roster   `json:"roster,omitempty"` // all nodes, those that have left too
	Leaving Leaving  `json:"leaving,omitzero"` // at most one node at a time
	Joining Joining  `json:"joining,omitzero"` // and one on its way in
	Moved   bool     `json:"moved,omitempty"`  // a node left or came at some time: the list of a configuration says no longer who votes
	Left    []string `json:"left,omitempty"`   // nodes that were removed, sorted: they count nowhere, whatever a configuration says

	Hearsay []string `json:"hearsay,omitempty"` // no part of the terms, each node has its own: those of whom only a witness says that they hold data (Hear)

	Incarnations map[string]Lineage `json:"incarnations,omitempty"` // by name
	Cluster      ClusterID          `json:"cluster,omitzero"`
}

// Lineage are the incarnations of one name.
type Lineage struct {
	Number   uint64   `json:"number"`             // of Present, from 1
	Present  string   `json:"present"`            // the one that has the name
	Replaced []string `json:"replaced,omitempty"` // the newest maxReplaced before it, the last one last: they are refused
	Votes    bool     `json:"votes,omitempty"`    // enough others know Present
}

// maxReplaced bounds Lineage.Replaced.
const maxReplaced = 16

// ClusterID tells clusters of one name apart. It is drawn by the first active that knows none.
type ClusterID struct {
	ID    string    `json:"id"`
	Drawn wal.Epoch `json:"drawn"`           // in which epoch
	Final bool      `json:"final,omitempty"` // the history has data, and no node can draw another id for it
}

// Newer reports whether the terms of m are newer than those of o. Either may be nil: it knows none.
func (m *Members) Newer(o *Members) bool {
	switch {
	case m == nil || m.Epoch == 0:
		return false
	case o == nil:
		return true
	}
	return cmp.Or(cmp.Compare(m.Epoch, o.Epoch), cmp.Compare(m.Change, o.Change), cmp.Compare(m.Holder, o.Holder)) > 0
}

// Begin returns the record with the terms of a new epoch. Its first active asks those who might elect by the terms before, until they know the new ones.
func (m *Members) Begin(epoch wal.Epoch, holder string, voters []string, leased bool, lease time.Duration) *Members {
	if m.Epoch == epoch && m.Holder == holder {
		return m // once more
	}
	next := *m
	next.Epoch, next.Change, next.Holder, next.Leased, next.Lease = epoch, 1, holder, leased, lease
	next.Voters = slices.Sorted(slices.Values(m.Voting(voters)))
	next.Former = nil
	for _, e := range m.electorates() {
		asked := leased && slices.Equal(e, next.Voters) // all the time, for the lease
		if !asked && !slices.Equal(e, []string{holder}) && !slices.ContainsFunc(next.Former, func(f []string) bool { return slices.Equal(f, e) }) {
			next.Former = append(next.Former, e)
		}
	}
	return &next
}

// electorates are all that may elect an active by these terms.
func (m *Members) electorates() [][]string {
	all := slices.Clone(m.Former)
	if m.Leased {
		all = append(all, m.Voters)
	}
	return all
}

// Known returns the record once a majority of each former electorate has these terms.
func (m *Members) Known() *Members {
	next := *m
	next.Former = nil
	next.Change++
	return &next
}

// Elects reports whether those who support a candidate are enough by these terms. Voters that a person gave up are away.
func (m *Members) Elects(away []string, supports func(node string) bool) bool {
	if m == nil {
		return true
	}
	for _, e := range m.electorates() {
		left, n := without(e, away), 0
		for _, v := range left {
			if supports(v) {
				n++
			}
		}
		if n <= len(left)/2 {
			return false
		}
	}
	return true
}

// without returns the nodes that are not away.
func without(nodes, away []string) []string {
	return slices.DeleteFunc(slices.Clone(nodes), func(n string) bool { return slices.Contains(away, n) })
}

// Electorate is one of which an active needs a majority.
type Electorate struct {
	Others []string
	Self   bool // the active is one of them, too
}

// need is how many of the others make a majority.
func (e Electorate) need() int {
	if e.Self {
		return (len(e.Others) + 1) / 2
	}
	return len(e.Others)/2 + 1
}

// Asked are those that must know of these terms before the active serves.
func (m *Members) Asked(active string) (all []Electorate) {
	for _, e := range m.Former {
		all = append(all, Electorate{Others: without(e, []string{active}), Self: slices.Contains(e, active)})
	}
	return all
}

// Merge unites what two nodes know. It returns m itself if o says nothing new.
func (m *Members) Merge(o *Members) *Members {
	if !m.learns(o) {
		return m
	}
	next := *m
	if o.Newer(m) {
		next.Epoch, next.Change, next.Holder, next.Voters, next.Former, next.Leased, next.Lease = o.Epoch, o.Change, o.Holder, o.Voters, o.Former, o.Leased, o.Lease
		next.Roster, next.Leaving, next.Joining, next.Moved, next.Left = o.Roster, o.Leaving, o.Joining, o.Moved, o.Left
	}
	next.Cluster = m.Cluster.merge(o.Cluster)
	next.Incarnations = maps.Clone(m.Incarnations)
	for n, theirs := range o.Incarnations {
		if next.Incarnations == nil {
			next.Incarnations = map[string]Lineage{}
		}
		next.Incarnations[n] = next.Incarnations[n].merge(theirs)
	}
	return &next
}

// learns reports whether o says anything new. It is asked for each heartbeat, and so copies nothing.
func (m *Members) learns(o *Members) bool {
	if o == nil {
		return false
	}
	for n, theirs := range o.Incarnations {
		if own, known := m.Incarnations[n]; !known || !own.merge(theirs).equal(own) {
			return true
		}
	}
	return o.Newer(m) || m.Cluster.merge(o.Cluster) != m.Cluster
}

// merge prefers a replacement, then a final id, then what was drawn last.
func (c ClusterID) merge(o ClusterID) ClusterID {
	switch {
	case c.ID == o.ID:
		return ClusterID{ID: c.ID, Drawn: max(c.Drawn, o.Drawn), Final: c.Final || o.Final}
	case o.Replaces(c):
		return o
	case c.Final || o.ID == "":
		return c
	case o.Final || c.ID == "":
		return o
	case cmp.Or(cmp.Compare(c.Drawn, o.Drawn), cmp.Compare(c.ID, o.ID)) > 0:
		return c
	}
	return o
}

// Next returns the lineage with a new incarnation.
func (l Lineage) Next(incarnation string) Lineage {
	next := Lineage{Number: l.Number + 1, Present: incarnation, Replaced: slices.Clone(l.Replaced)}
	if l.Present != "" {
		next.Replaced = append(next.Replaced, l.Present)
	}
	next.Replaced = next.Replaced[max(0, len(next.Replaced)-maxReplaced):]
	return next
}

// merge keeps the incarnation with the higher number. Of two that were let in at the same time on two sides of a partition one has to go.
func (l Lineage) merge(o Lineage) Lineage {
	win, lose := l, o
	if cmp.Or(cmp.Compare(o.Number, l.Number), cmp.Compare(o.Present, l.Present)) > 0 {
		win, lose = o, l
	}
	win.Replaced = slices.Clone(win.Replaced)
	for _, r := range append([]string{lose.Present}, lose.Replaced...) {
		if r != "" && r != win.Present && !slices.Contains(win.Replaced, r) && len(win.Replaced) < maxReplaced {
			win.Replaced = append(win.Replaced, r)
		}
	}
	win.Votes = win.Votes || lose.Votes && lose.Present == win.Present && lose.Number == win.Number
	return win
}

func (l Lineage) equal(o Lineage) bool {
	return l.Number == o.Number && l.Present == o.Present && l.Votes == o.Votes && slices.Equal(l.Replaced, o.Replaced)
}

// MayVote reports whether an incarnation is one whose word counts.
func (l Lineage) MayVote(incarnation string) bool {
	return l.Number == 0 || l.Present == incarnation && (l.Number == 1 || l.Votes)
}

// Settled reports whether no node leaves or joins, and no former voters have to be asked.
func (m *Members) Settled() bool {
	return len(m.Former) == 0 && m.Leaving.Node == "" && m.Joining.Node == ""
}

package failover

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"repld/wal"
)

// Members is the membership record of a group: who votes, and under which settings the active
// serves (R16). Configuration files differ between nodes during a rolling change, so this record is
// authoritative. Every node stores it beside its token.
//
// # Settings
//
// The unique holder of an epoch writes that epoch's settings from its own configuration, after
// fencing and before serving. Settings are ordered by (Epoch, Change). Every heartbeat carries the
// record, and a node persists newer settings before it replies.
//
//   - A voter acks an active or supports a candidate only if that node's settings are not older
//     than its own. An ack therefore proves that the voter has the active's settings.
//   - If Leased is set, the active serves only while a majority of Voters supports it. In any case
//     it first needs a majority of each voter set in Former, because those could elect another
//     active until they have the new settings. It then rewrites the settings without Former.
//   - An election needs a majority of Voters and of each voter set in Former. While the recorded
//     active may serve without a lease, there are no elections and only an operator can promote.
//
// Consider the majority that supports an active and the majority that elects the next. If both use
// the same settings, they share a voter, which makes the candidate wait until its promise expires
// (R14). Otherwise some voter in the majority of the older settings has the newer ones, and
// refuses. Sync sets change in the same way (R6). Nodes never need identical files at the same
// time, and the token alone decides who holds an epoch.
//
// A version that predates the record sends none, and is assumed to be configured like the receiver.
// This allows rolling upgrades and downgrades.
//
// # Incarnations
//
// Each name is bound to one incarnation, the newest one whose log has counted. The machine that had
// the name before may still exist, and is rejected everywhere. A new incarnation may vote once so
// many nodes know it that the old one cannot form a majority with the rest. Nodes merge their
// knowledge of incarnations and of the cluster id.
type Members struct {
	// Epoch of the settings; 0 if none were written yet.
	Epoch  wal.Epoch     `json:"epoch"`
	Change uint64        `json:"change"`           // version within the epoch, from 1
	Holder string        `json:"holder"`           // holder of Epoch
	Voters []string      `json:"voters,omitempty"` // data nodes and witnesses, sorted
	Former [][]string    `json:"former,omitempty"` // voter sets that may lack these settings
	Leased bool          `json:"leased"`           // the active needs a majority lease to serve
	Lease  time.Duration `json:"lease_ns"`         // how long the active relies on an ack

	Roster  Roster  `json:"roster,omitempty"` // all nodes, including removed ones
	Leaving Leaving `json:"leaving,omitzero"` // at most one node at a time
	Joining Joining `json:"joining,omitzero"` // at most one node at a time
	// Moved is set once any node has joined or left. The configuration then no longer determines
	// the voters.
	Moved bool `json:"moved,omitempty"`
	// Left lists the removed nodes, sorted. They never count, whatever a configuration says.
	Left []string `json:"left,omitempty"`

	// Hearsay lists the nodes whose data role only a witness has reported (see MergeFrom). It is
	// local to each node and not part of the settings.
	Hearsay []string `json:"hearsay,omitempty"`

	Incarnations map[string]Lineage `json:"incarnations,omitempty"` // by name
	Cluster      ClusterID          `json:"cluster,omitzero"`
	Intent       Intent             `json:"intent,omitzero"`
}

// Lineage records the incarnations of one node name.
type Lineage struct {
	Number  uint64 `json:"number"`  // ordinal of Present, from 1
	Present string `json:"present"` // current incarnation
	// Replaced lists the last maxReplaced earlier incarnations, oldest first. They are rejected.
	Replaced []string `json:"replaced,omitempty"`
	Votes    bool     `json:"votes,omitempty"` // enough nodes know Present for it to vote
}

// maxReplaced bounds Lineage.Replaced.
const maxReplaced = 16

// ClusterID distinguishes clusters that have the same name. The first active that knows no id
// generates one.
type ClusterID struct {
	ID    string    `json:"id"`
	Drawn wal.Epoch `json:"drawn"`           // epoch in which ID was generated
	Final bool      `json:"final,omitempty"` // the history has data, so its id cannot change
}

// Newer reports whether the settings of m are newer than those of o. A nil record has no settings.
func (m *Members) Newer(o *Members) bool {
	switch {
	case m == nil || m.Epoch == 0:
		return false
	case o == nil:
		return true
	}
	return cmp.Or(cmp.Compare(m.Epoch, o.Epoch), cmp.Compare(m.Change, o.Change), cmp.Compare(m.Holder, o.Holder)) > 0
}

// Begin returns a record with the settings of a new epoch. Voter sets that could still elect under
// the previous settings are listed in Former until they have the new ones.
func (m *Members) Begin(epoch wal.Epoch, holder string, voters []string, leased bool, lease time.Duration) *Members {
	if m.Epoch == epoch && m.Holder == holder {
		return m // repeated call
	}
	next := *m
	next.Epoch, next.Change, next.Holder, next.Leased, next.Lease = epoch, 1, holder, leased, lease
	next.Voters = slices.Sorted(slices.Values(m.Voting(voters)))
	next.Former = nil
	for _, e := range m.voterSets() {
		asked := leased && slices.Equal(e, next.Voters) // the lease always requires this set
		if !asked && !slices.Equal(e, []string{holder}) && !slices.ContainsFunc(next.Former, func(f []string) bool { return slices.Equal(f, e) }) {
			next.Former = append(next.Former, e)
		}
	}
	return &next
}

// voterSets returns all voter sets that may elect an active under these settings.
func (m *Members) voterSets() [][]string {
	all := slices.Clone(m.Former)
	if m.Leased {
		all = append(all, m.Voters)
	}
	return all
}

// Known returns the next record, without Former. Call it once a majority of each former voter set
// has these settings.
func (m *Members) Known() *Members {
	next := *m
	next.Former = nil
	next.Change++
	return &next
}

// Elects reports whether a candidate's supporters form a majority of every voter set. away lists
// the voters that an operator has declared lost.
func (m *Members) Elects(away []string, supports func(node string) bool) bool {
	if m == nil {
		return true
	}
	for _, e := range m.voterSets() {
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

// without returns the nodes that are not in exclude.
func without(nodes, exclude []string) []string {
	return slices.DeleteFunc(slices.Clone(nodes), func(n string) bool { return slices.Contains(exclude, n) })
}

// VoterSet is a set of voters of which the active needs a majority.
type VoterSet struct {
	Others []string
	Self   bool // the active itself is in the set
}

// acksNeeded returns how many of Others are needed for a majority.
func (e VoterSet) acksNeeded() int {
	if e.Self {
		return (len(e.Others) + 1) / 2
	}
	return len(e.Others)/2 + 1
}

// Asked returns the former voter sets that must receive these settings before the active serves.
func (m *Members) Asked(active string) (all []VoterSet) {
	for _, e := range m.Former {
		all = append(all, VoterSet{Others: without(e, []string{active}), Self: slices.Contains(e, active)})
	}
	return all
}

// Merge combines two records. It returns m itself if o adds nothing.
func (m *Members) Merge(o *Members) *Members {
	if !m.changedByMerge(o) {
		return m
	}
	next := *m
	if o.Newer(m) {
		next.Epoch, next.Change, next.Holder, next.Voters, next.Former, next.Leased, next.Lease = o.Epoch, o.Change, o.Holder, o.Voters, o.Former, o.Leased, o.Lease
		next.Roster, next.Leaving, next.Joining, next.Moved, next.Left = o.Roster, o.Leaving, o.Joining, o.Moved, o.Left
	}
	if o.Intent.supersedes(m.Intent) {
		next.Intent = o.Intent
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

// changedByMerge reports whether merging o would change m. It runs for every heartbeat, so it does
// not copy the record.
func (m *Members) changedByMerge(o *Members) bool {
	if o == nil {
		return false
	}
	for n, theirs := range o.Incarnations {
		if own, known := m.Incarnations[n]; !known || !own.merge(theirs).equal(own) {
			return true
		}
	}
	return o.Newer(m) || o.Intent.supersedes(m.Intent) || m.Cluster.merge(o.Cluster) != m.Cluster
}

// merge prefers a replacement, then a final id, then the most recently generated one.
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

// merge keeps the incarnation with the higher number. If two were admitted concurrently on
// different sides of a partition, one is marked as replaced.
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

// Has reports whether incarnation has the name, or had it earlier.
func (l Lineage) Has(incarnation string) bool {
	return l.Present == incarnation || slices.Contains(l.Replaced, incarnation)
}

// MayVote reports whether incarnation is allowed to vote.
func (l Lineage) MayVote(incarnation string) bool {
	return l.Number == 0 || l.Present == incarnation && (l.Number == 1 || l.Votes)
}

// Settled reports whether no membership change is in progress and no former voter set is still
// required.
func (m *Members) Settled() bool {
	return len(m.Former) == 0 && m.Leaving.Node == "" && m.Joining.Node == ""
}

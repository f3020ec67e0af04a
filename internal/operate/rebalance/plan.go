package rebalance

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"repld/internal/operate/admin"
)

// Request restricts what a plan may do.
type Request struct {
	ActivesOnly bool     // move no copy
	Exclude     []string // nodes that receive no copy and no active
	Undrain     []string // drained nodes that may be actives again
}

// Action is the kind of a [Step].
type Action string

// Actions, in the order in which they run.
const (
	ActionUndrain    Action = "undrain"    // end the drain of To
	ActionMove       Action = "move"       // move the copy on From to To
	ActionPrefer     Action = "prefer"     // make To the preferred node instead of From
	ActionSwitchover Action = "switchover" // make To the active instead of From
)

// Step is one change of one group.
type Step struct {
	Action Action `json:"action"`
	Group  string `json:"group"`
	From   string `json:"from,omitempty"`
	To     string `json:"to"`
	// KeepData is set for the rest of an interrupted move, which may have had --keep-data.
	KeepData bool `json:"keep_data,omitempty"`
}

// String describes the step.
func (s Step) String() string {
	if s.KeepData {
		return fmt.Sprintf("move %s from %s to %s, and keep the copy on %[2]s", s.Group, s.From, s.To)
	}
	return map[Action]string{
		ActionUndrain:    fmt.Sprintf("end the drain of %s in %s", s.To, s.Group),
		ActionMove:       fmt.Sprintf("move %s from %s to %s", s.Group, s.From, s.To),
		ActionPrefer:     fmt.Sprintf("let %s fail back to %s instead of %s", s.Group, s.To, s.From),
		ActionSwitchover: fmt.Sprintf("switch %s over from %s to %s", s.Group, s.From, s.To),
	}[s.Action]
}

// Load is the number of groups whose data a node has, and of those whose active it is.
type Load struct {
	Copies  int `json:"copies"`
	Actives int `json:"actives"`
}

// NodeLoad is the effect of a plan on one data node.
type NodeLoad struct {
	Node   string `json:"node"`
	Before Load   `json:"before"`
	After  Load   `json:"after"`
	// Excluded is set if the node is drained, lagged, or excluded by the request.
	Excluded bool `json:"excluded,omitempty"`
}

// Plan lists the steps after which no copy or active could go to a node that has at least two
// fewer.
type Plan struct {
	Steps []Step     `json:"steps"`
	Nodes []NodeLoad `json:"nodes"`
}

// shard is a group as the plan has left it so far.
type shard struct {
	admin.GroupPlacement
	members []string
	hot     []string // data members that are not lagged; only these move or become active
	lagged  []string
}

type planner struct {
	shards   []*shard
	nodes    []string // data nodes that answer
	excluded map[string]bool
	steps    []Step
}

func refused(format string, args ...any) error {
	return &admin.Error{Code: admin.CodeRefused, Message: fmt.Sprintf(format, args...)}
}

// NewPlan plans for a placement. It refuses a cluster that has a failure or another change.
func NewPlan(p admin.Placement, r Request) (Plan, error) {
	b, err := newPlanner(p, r)
	if err != nil {
		return Plan{}, err
	}
	var plan Plan
	for _, node := range b.nodes {
		plan.Nodes = append(plan.Nodes, NodeLoad{Node: node, Before: b.load(node), Excluded: b.excluded[node]})
	}
	for !r.ActivesOnly && b.moveOneCopy() {
	}
	b.placeActives()
	for i, node := range b.nodes {
		plan.Nodes[i].After = b.load(node)
	}
	plan.Steps = append([]Step{}, b.steps...)
	return plan, nil
}

func newPlanner(p admin.Placement, r Request) (*planner, error) {
	if len(p.Groups) < 2 {
		return nil, admin.UsageErrorf("the cluster does not have several groups with slots; use replctl switchover")
	}
	b := &planner{excluded: map[string]bool{}}
	for _, n := range p.Nodes {
		if n.Online && !n.Witness && !n.Removed {
			b.nodes, b.excluded[n.Node] = append(b.nodes, n.Node), len(n.Lagged) > 0
		}
	}
	for _, node := range slices.Concat(r.Exclude, r.Undrain) {
		if _, known := p.FindNode(node); !known {
			return nil, admin.UsageErrorf("there is no node %s; see replctl slots status", node)
		}
		b.excluded[node] = b.excluded[node] || slices.Contains(r.Exclude, node)
	}
	for _, g := range p.Groups {
		s, err := b.newShard(g)
		if err != nil {
			return nil, err
		}
		b.shards = append(b.shards, s)
		for _, node := range g.Drained {
			if slices.Contains(r.Undrain, node) {
				b.steps = append(b.steps, Step{Action: ActionUndrain, Group: g.Group, To: node})
			} else {
				b.excluded[node] = true
			}
		}
	}
	return b, nil
}

func (b *planner) newShard(g admin.GroupPlacement) (*shard, error) {
	s, members := &shard{GroupPlacement: g}, g.CurrentMembers()
	if !g.Open || g.State != admin.SlotsServing {
		return nil, &admin.Error{Code: admin.CodeNoActive, Message: fmt.Sprintf("group %s does not serve; see replctl slots status", g.Group)}
	}
	if i := slices.IndexFunc(members, func(m admin.GroupMember) bool { return m.Replaces != "" }); i >= 0 {
		if source, _ := g.FindMember(members[i].Replaces); source.Held && source.Online && source.Stage == admin.StageMember {
			return nil, refused("group %[1]s is moving from %[2]s, which is held; run replctl release %[2]s --group %[1]s, "+
				"or abandon the move with replctl node remove %[3]s --group %[1]s", g.Group, source.Node, members[i].Node)
		}
		members = b.finishMove(s, members, i)
	}
	for _, m := range members {
		switch {
		case m.Stage != admin.StageMember || len(members) > g.Size:
			return nil, refused("the members of group %s are changing; finish that with replctl group move, and see replctl slots status", g.Group)
		case !m.Online || !m.Witness && !slices.Contains(b.nodes, m.Node):
			return nil, refused("%s, a member of group %s, is unreachable; start it, or replace it with replctl group move", m.Node, g.Group)
		case m.Lagged, m.Held:
			s.lagged = append(s.lagged, m.Node)
		case !m.Witness:
			s.hot = append(s.hot, m.Node)
		}
		s.members = append(s.members, m.Node)
	}
	return s, nil
}

// finishMove plans the rest of an interrupted move to members[target], and returns the members
// after it.
func (b *planner) finishMove(s *shard, members []admin.GroupMember, target int) []admin.GroupMember {
	step := Step{Action: ActionMove, Group: s.Group, From: members[target].Replaces, To: members[target].Node, KeepData: true}
	b.steps, members[target].Stage = append(b.steps, step), admin.StageMember
	s.moveRoles(step)
	return slices.DeleteFunc(members, func(m admin.GroupMember) bool { return m.Node == step.From })
}

// moveRoles gives the target of a move the roles of its source.
func (s *shard) moveRoles(move Step) {
	if s.Active == move.From {
		s.Active = move.To
	}
	if s.Preferred == move.From {
		s.Preferred = move.To
	}
}

func (b *planner) load(node string) (l Load) {
	for _, s := range b.shards {
		if slices.Contains(s.hot, node) || slices.Contains(s.lagged, node) {
			l.Copies++
		}
		if s.Active == node {
			l.Actives++
		}
	}
	return l
}

// moveOneCopy plans the move between the two nodes that differ most, and reports whether there is
// one. Each move lowers the sum of the squared counts, so there is an end.
func (b *planner) moveOneCopy() bool {
	var best Step
	var moved *shard
	var bestGain [3]int
	loads := map[string]Load{}
	for _, node := range b.nodes {
		loads[node] = b.load(node)
	}
	for _, s := range b.shards {
		for _, from := range s.hot {
			for _, to := range b.nodes {
				gain := [3]int{loads[from].Copies - loads[to].Copies, -b.movesOf(s.Group)}
				// A move takes the active along, which saves a switchover or costs one.
				if s.Active == from {
					gain[2] = 2*(loads[from].Actives-loads[to].Actives) - 3
				}
				if gain[0] >= 2 && !b.excluded[to] && !slices.Contains(s.members, to) && slices.Compare(gain[:], bestGain[:]) > 0 {
					best, moved, bestGain = Step{Action: ActionMove, Group: s.Group, From: from, To: to}, s, gain
				}
			}
		}
	}
	if moved == nil {
		return false
	}
	moved.hot[slices.Index(moved.hot, best.From)], moved.members[slices.Index(moved.members, best.From)] = best.To, best.To
	moved.moveRoles(best)
	b.steps = append(b.steps, best)
	return true
}

func (b *planner) movesOf(group string) (n int) {
	for _, s := range b.steps {
		if s.Action == ActionMove && s.Group == group {
			n++
		}
	}
	return n
}

// placeActives keeps actives that are even. Otherwise it begins with the preferred nodes, to which
// the groups would return anyway.
func (b *planner) placeActives() {
	current, preferred := map[*shard]string{}, map[*shard]string{}
	for _, s := range b.shards {
		current[s], preferred[s] = b.candidate(s, s.Active), b.candidate(s, s.Preferred, s.Active)
	}
	chosen := maps.Clone(current)
	if b.shiftActives(chosen) {
		for chosen = preferred; b.shiftActives(chosen); {
		}
	}
	for _, s := range b.shards {
		to := chosen[s]
		// A group returns to a drained node after its maintenance.
		if s.Preferred != "" && s.Preferred != to && !slices.Contains(s.Drained, s.Preferred) || b.undrains(s, to) {
			b.steps = append(b.steps, Step{Action: ActionPrefer, Group: s.Group, From: s.Preferred, To: to})
		}
		if to != s.Active {
			b.steps = append(b.steps, Step{Action: ActionSwitchover, Group: s.Group, From: s.Active, To: to})
			s.Active = to
		}
	}
}

// undrains reports whether the plan ends the drain of the preferred node of s, and chooses another.
func (b *planner) undrains(s *shard, chosen string) bool {
	return s.Preferred != chosen && slices.Contains(b.steps, Step{Action: ActionUndrain, Group: s.Group, To: s.Preferred})
}

// candidates returns the nodes that may be the active of s.
func (b *planner) candidates(s *shard) []string {
	return slices.DeleteFunc(slices.Clone(s.hot), func(node string) bool { return b.excluded[node] })
}

// candidate returns the first of the wanted nodes that may be the active of s, or else any that
// may, or else the present one.
func (b *planner) candidate(s *shard, wanted ...string) string {
	all := b.candidates(s)
	if i := slices.IndexFunc(wanted, func(node string) bool { return slices.Contains(all, node) }); i >= 0 {
		return wanted[i]
	}
	return cmp.Or(append(all, s.Active)...)
}

// shiftActives passes one active from a node to one that has at least two fewer, and reports
// whether it could. Two nodes may share no group, so it searches for the shortest chain of
// switchovers between them.
func (b *planner) shiftActives(active map[*shard]string) bool {
	count := map[string]int{}
	for _, node := range active {
		count[node]++
	}
	busiest := slices.SortedStableFunc(slices.Values(b.nodes), func(x, y string) int { return count[y] - count[x] })
	for _, source := range busiest {
		via := map[string]*shard{source: nil} // the group that each reached node would receive
		target := source
		for queue := []string{source}; len(queue) > 0; queue = queue[1:] {
			if count[queue[0]] < count[target] {
				target = queue[0]
			}
			for _, s := range b.shards {
				for _, next := range b.candidates(s) {
					if _, reached := via[next]; !reached && active[s] == queue[0] {
						via[next], queue = s, append(queue, next)
					}
				}
			}
		}
		if count[source]-count[target] < 2 {
			continue
		}
		for s := via[target]; s != nil; s = via[target] {
			active[s], target = target, active[s]
		}
		return true
	}
	return false
}

package groupmove

import (
	"fmt"
	"slices"
	"time"

	"repld/internal/operate/admin"
)

// Request describes a move.
type Request struct {
	Group, From, To string
	KeepData        bool          // do not delete the copy on From
	Drain           time.Duration // how long From redirects clients after the switchover

	addsTarget bool // To was not a member when this run began
}

// Step is one part of a move.
type Step string

// Steps, in the order in which they run.
const (
	StepAdd        Step = "add"
	StepSwitchover Step = "switchover"
	StepRemove     Step = "remove"
	StepDelete     Step = "delete"
)

// Describe returns what a step does in this move.
func (r Request) Describe(s Step) string {
	return map[Step]string{
		StepAdd:        fmt.Sprintf("add %s to %s, and wait until it has caught up and votes", r.To, r.Group),
		StepSwitchover: fmt.Sprintf("switch over from %s to %s", r.From, r.To),
		StepRemove:     fmt.Sprintf("remove %s from %s", r.From, r.Group),
		StepDelete:     fmt.Sprintf("delete the copy of %s on %s", r.Group, r.From),
	}[s]
}

// plan is what remains of a move.
type plan struct {
	steps  []Step
	active string
	add    admin.AddNodeRequest
	remove admin.RemoveNodeRequest
}

func refused(format string, args ...any) error {
	return &admin.Error{Code: admin.CodeRefused, Message: fmt.Sprintf(format, args...)}
}

func (r Request) plan(p admin.Placement) (plan, error) {
	g, exists := p.FindGroup(r.Group)
	source, wasMember := g.FindMember(r.From)
	target, listed := g.FindMember(r.To)
	node, _ := p.FindNode(r.To)
	added, removed := listed && target.Stage != admin.StageLeft, source.Stage == admin.StageLeft
	switch {
	case !exists || len(p.Groups) < 2:
		return plan{}, admin.UsageErrorf("%s is not one of several groups with slots; see replctl slots status, or use replctl node replace", r.Group)
	case r.From == r.To:
		return plan{}, admin.UsageErrorf("--from and --to are both %s", r.To)
	case !g.Open:
		return plan{}, &admin.Error{Code: admin.CodeNoActive, Message: fmt.Sprintf("group %s has no reachable active; see replctl status %[1]s", r.Group)}
	case !wasMember, removed && !added:
		return plan{}, refused("%s is not a member of %s; see replctl slots status", r.From, r.Group)
	case added && target.Witness != source.Witness,
		!r.addsTarget && target.Stage == admin.StageMember && source.Stage == admin.StageMember && len(g.CurrentMembers()) <= g.Size:
		return plan{}, refused("%s is already a member of %s; choose another node, use replctl switchover to change the active, "+
			"or finish an interrupted move with replctl node remove %s --group %[2]s", r.To, r.Group, r.From)
	case target.Stage == admin.StageLeaving:
		return plan{}, refused("%s is still leaving %s; see replctl slots status", r.To, r.Group)
	case !node.Online:
		return plan{}, refused("node %s is not running, or is not connected to this node; start it (replctl init --add writes its files), and see replctl slots status there", r.To)
	case node.Witness && !source.Witness:
		return plan{}, refused("%s holds data of %s, but node %s has the role witness; choose a data node", r.From, r.Group, r.To)
	}
	next := plan{active: g.Active, add: admin.AddNodeRequest{Node: r.To, Witness: source.Witness}}
	// A pair may have gained failover only through the target, and becomes a pair again.
	members := g.CurrentMembers()
	offline := slices.ContainsFunc(members, func(m admin.GroupMember) bool { return !m.Online })
	next.remove = admin.RemoveNodeRequest{Node: r.From, WithoutFailover: r.addsTarget && len(members) <= 3 && !offline}
	if !added {
		next.add.Addrs = []string{node.Addr}
	}
	if !source.Online && !removed {
		next.add.Replaces = r.From // the target gets no vote while a dead member has one
	}
	if target.Stage != admin.StageMember {
		next.steps = append(next.steps, StepAdd)
	}
	if g.Active == r.From {
		next.steps = append(next.steps, StepSwitchover)
	}
	if !removed {
		next.steps = append(next.steps, StepRemove)
	}
	if !r.KeepData {
		next.steps = append(next.steps, StepDelete)
	}
	return next, nil
}

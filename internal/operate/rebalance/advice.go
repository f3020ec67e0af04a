package rebalance

import (
	"fmt"
	"slices"
	"strings"

	"repld/internal/operate/admin"
)

// Advise returns a finding of replctl doctor for each group that a rebalancing would move or switch
// over. It returns none for a cluster that has a failure or a drained node.
func Advise(p admin.Placement) map[string]admin.Finding {
	plan, err := NewPlan(p, Request{})
	if err != nil || slices.ContainsFunc(plan.Nodes, func(n NodeLoad) bool { return n.Excluded }) {
		return nil
	}
	var loads []string
	for _, n := range plan.Nodes {
		loads = append(loads, fmt.Sprintf("%s %d/%d", n.Node, n.Before.Actives, n.Before.Copies))
	}
	count := map[Action]int{}
	for _, s := range plan.Steps {
		count[s.Action]++
	}
	finding := admin.Finding{
		Subject: "uneven", Message: "the nodes have uneven numbers of actives/copies: " + strings.Join(loads, ", "),
		Fix: fmt.Sprintf("replctl rebalance --plan, then replctl rebalance (switchovers: %d, moves: %d)", count[ActionSwitchover], count[ActionMove]),
	}
	advice := map[string]admin.Finding{}
	for _, s := range plan.Steps {
		if s.Action == ActionMove || s.Action == ActionSwitchover {
			advice[s.Group] = finding
		}
	}
	return advice
}

package rules

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"repld/internal/operate/admin"
)

// PreparedLifetime is how long a state is kept for a restore that has not used it.
const PreparedLifetime = 24 * time.Hour

// KeepsPrepared reports whether a machine keeps a state that was prepared for a history, or by a
// plan if that is "". Once the restore can commit, a full disk is no reason to delete the state,
// because a seeding would need more space.
func (l Ledger) KeepsPrepared(history string, age time.Duration, diskLow bool) bool {
	switch {
	case slices.ContainsFunc(l.Seals, func(s Seal) bool { return s.History == history }):
		return true
	case age > PreparedLifetime, slices.Contains(l.Replaced, history):
		return false
	}
	return !diskLow || (l.Successor != nil && l.Successor.History == history)
}

// CheckStandbys refuses a restore whose standbys have all failed to prepare their copies, because
// their seeding is then likely to fail too.
func CheckStandbys(group string, shard bool, standbys []admin.PreparedStandby) error {
	var facts, nodes []string
	for _, s := range standbys {
		if s.From != "" || s.Unsupported {
			return nil
		}
		facts = append(facts, fmt.Sprintf("%s cannot prepare its copy (%s)", s.Node, s.Problem))
		nodes = append(nodes, s.Node)
	}
	if nodes == nil {
		return nil
	}
	return refusal(group, ReasonMembers, "it would have no standby: "+strings.Join(facts, ", and "),
		"correct that, or, "+RemedyAlone(shard, nodes), nil)
}

// RemedyAlone says how to restore a group without its standbys.
func RemedyAlone(shard bool, standbys []string) string {
	const purpose = "to serve with a single copy of writes, "
	if shard {
		return purpose + "add --alone"
	}
	return purpose + "stop repld there and add --give-up " + strings.Join(standbys, ",") + " --alone"
}

package web

import (
	"slices"

	"repld/internal/operate/admin"
)

// healthSummary returns the level, headline and explanation at the top of the page of a group.
func healthSummary(s admin.ClusterStatus, problems Problems) (HealthLevel, string, string) {
	silent, paused := 0, false
	for _, n := range s.Nodes {
		if n.Error != "" {
			silent++
		}
		paused = paused || admin.ValueOrZero(n.Failover).Paused != nil
	}
	next := problems.nextStep()
	failover := "If node " + s.Active + " failed now, " + joinWithOr(s.AtRisk.Promotable) + " would have every acknowledged write."
	switch {
	case s.LacksActive():
		return Bad, "There is no active node: writes are refused.", next
	case s.Active == "" && len(problems) > 0:
		return problems.level(), "This is a log-shipping standby. " + problems.needAttention(), next
	case s.Active == "":
		return OK, "Healthy.", "This node follows the archive of another cluster and accepts no writes."
	case slices.ContainsFunc(s.Nodes, cannotServe):
		return Bad, "The active cannot serve clients.", next
	case slices.ContainsFunc(s.Nodes, refusesWrites):
		return Bad, "The active refuses writes.", next
	case lacksSuccessor(s):
		return Bad, "Writes work. If node " + s.Active + " failed now, no node would take over.", next
	case silent > 0 && problems.level() != Bad:
		return Warn, "Writes work, but " + pluralize(silent, "node does", "nodes do") + " not answer.", failover
	case len(problems) > 0:
		return problems.level(), "Writes work. " + problems.needAttention(), next
	case paused:
		return Warn, "Writes work, but automatic failover is paused.", "Run `replctl resume` when the maintenance is over."
	case len(s.Nodes) == 1:
		return OK, "Healthy.", "This cluster has one node, so the data is not replicated."
	}
	return OK, "Healthy.", failover
}

// lacksSuccessor reports whether a group of several nodes could not replace its active.
func lacksSuccessor(s admin.ClusterStatus) bool {
	return len(s.Nodes) > 1 && (len(s.AtRisk.Promotable) == 0 || s.TakeOver.Blocked())
}

// cannotServe reports whether n is an active that lacks its lease, its standbys or its hash slots.
func cannotServe(n admin.NodeStatus) bool {
	return n.NotServing != "" || activeHasAlarm(n, "slots")
}

// refusesWrites reports whether n is an active that a migration, a full disk or the size limit
// blocks.
func refusesWrites(n admin.NodeStatus) bool {
	return activeHasAlarm(n, "import", "disk-full", "size-limit-reached")
}

func activeHasAlarm(n admin.NodeStatus, names ...string) bool {
	return n.Role == admin.RoleActive && slices.ContainsFunc(n.AlarmNames, func(name string) bool { return slices.Contains(names, name) })
}

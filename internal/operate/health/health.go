// Package health gives the verdict on a group with which replctl status and the status page open.
// A verdict quotes no text of the status but the names of nodes, because the page needs no login.
package health

import (
	"slices"
	"strings"

	"repld/internal/operate/admin"
)

// Condition is the most important fact about a group. A lower one is worse.
type Condition int

// Conditions.
const (
	NoActive      Condition = iota
	CannotServe             // the active lacks its lease, its standbys or its hash slots
	RefusesWrites           // a migration, a full disk or the size limit blocks the active
	Closed                  // a reshard has closed the group to clients
	OneCopy                 // the group has several nodes, but only the active gets new writes
	NoSuccessor             // no node would replace the active without the risk of losing writes
	SlowFailover            // a failover would wait until a standby has been seeded
	NodeDown                // or it answers, but the active does not reach it
	Paused                  // automatic failover
	Alarmed
	Healthy
)

// Verdict is the condition of a group, with a sentence in lower case and without a period.
type Verdict struct {
	Condition Condition
	Sentence  string
}

// Judge returns the verdict on the status of all nodes of a group.
func Judge(s admin.ClusterStatus) Verdict {
	const but = "serving, but "
	silent := silentNodes(s)
	active := activeOf(s)
	cutOff := cutOffStandby(s)
	unheard := admin.ValueOrZero(active.Failover).Suspects
	awaited := strings.Join(admin.ValueOrZero(s.TakeOver).Awaits, " or ")
	switch {
	case s.LacksActive() && awaited != "":
		return Verdict{NoActive, "the failover waits until " + awaited + " has caught up: writes are refused"}
	case s.LacksActive():
		return Verdict{NoActive, DescribeMissingActive(s)}
	case s.Active == "" && hasAlarm(s):
		return Verdict{Alarmed, "this log-shipping standby needs attention"}
	case s.Active == "":
		return Verdict{Healthy, "healthy"}
	case IsUnableToServe(active):
		return Verdict{CannotServe, "the active cannot serve clients"}
	case IsRefusingWrites(active):
		return Verdict{RefusesWrites, "the active refuses writes"}
	case active.Closed != "":
		return Verdict{Closed, "closed to clients by a reshard"}
	case hasOneCopy(s):
		return Verdict{OneCopy, but + "new writes have one copy"}
	case len(s.Nodes) > 1 && s.TakeOver.Blocked():
		return Verdict{NoSuccessor, but + "no node would take over if " + s.Active + " failed"}
	case lacksPromotable(s):
		return Verdict{NoSuccessor, but + "replacing " + s.Active + " could lose writes"}
	case awaited != "":
		return Verdict{SlowFailover, but + "a failover would wait until " + awaited + " has caught up"}
	case len(silent) == 1:
		return Verdict{NodeDown, but + "node " + silent[0] + " does not answer"}
	case len(silent) > 1:
		return Verdict{NodeDown, but + "nodes " + strings.Join(silent, ", ") + " do not answer"}
	case cutOff != "":
		return Verdict{NodeDown, but + "node " + cutOff + " does not replicate from " + s.Active}
	case len(unheard) > 0:
		// A witness has no stream, so only this shows that the active lacks its vote.
		names := strings.Join(unheard, ", ")
		return Verdict{NodeDown, but + s.Active + " receives no heartbeats from " + names}
	case slices.ContainsFunc(s.Nodes, isPaused):
		return Verdict{Paused, but + "automatic failover is paused"}
	case hasAlarm(s):
		return Verdict{Alarmed, but + "an alarm needs attention"}
	}
	return Verdict{Healthy, "healthy"}
}

// DescribeMissingActive allows for an active that serves, but that the reporting node cannot reach.
// An operator who took that one for dead might force a promotion.
func DescribeMissingActive(s admin.ClusterStatus) string {
	if active, standby := FindCutOffActive(s); active != "" {
		return "the active " + active + " does not answer this node, but " + standby + " replicates from it"
	}
	if slices.ContainsFunc(s.Nodes, isSilentDataNode) {
		return "no active node answers: writes are refused, unless the active is only cut off from this node"
	}
	return "there is no active node: writes are refused"
}

// FindCutOffActive returns an active that does not answer the reporting node, and another node that
// still replicates from it. Both are "" if there is no such pair.
func FindCutOffActive(s admin.ClusterStatus) (active, standby string) {
	for _, silent := range s.Nodes {
		if !isSilentDataNode(silent) {
			continue
		}
		for _, n := range s.Nodes {
			streams := n.Link == "stream" && n.Source == silent.Node && n.Holder == silent.Node
			if streams && n.Epoch == s.Epoch && n.Node != s.ReportedBy {
				return silent.Node, n.Node
			}
		}
	}
	return "", ""
}

func isSilentDataNode(n admin.NodeStatus) bool { return n.Error != "" && n.Role != admin.RoleWitness }

// IsUnableToServe reports whether n is an active in the condition [CannotServe].
func IsUnableToServe(n admin.NodeStatus) bool {
	return n.NotServing != "" || activeHasAlarm(n, "slots")
}

// IsRefusingWrites reports whether n is an active in the condition [RefusesWrites].
func IsRefusingWrites(n admin.NodeStatus) bool {
	return activeHasAlarm(n, "import", "disk-full", "size-limit-reached") || n.AwaitedSalvage != ""
}

func activeHasAlarm(n admin.NodeStatus, names ...string) bool {
	return n.Role == admin.RoleActive &&
		slices.ContainsFunc(n.AlarmNames, func(name string) bool { return slices.Contains(names, name) })
}

// activeOf returns the row of the active, if any. A former active may still claim the role.
func activeOf(s admin.ClusterStatus) admin.NodeStatus {
	for _, n := range s.Nodes {
		if n.Node == s.Active {
			return n
		}
	}
	return admin.NodeStatus{}
}

func isPaused(n admin.NodeStatus) bool { return admin.ValueOrZero(n.Failover).Paused != nil }

// hasOneCopy uses the active's view, because the reporting node may be the one that is cut off.
func hasOneCopy(s admin.ClusterStatus) bool {
	active := activeOf(s)
	if active.Node == "" || len(s.Nodes) == 1 {
		return false
	}
	if s.Sync.K == 0 && active.Degraded != "" {
		return true // it no longer waits for a standby, even if one is catching up
	}
	// An idle active reduces its sync set only at the next write.
	return !slices.ContainsFunc(active.Standbys, func(standby admin.Standby) bool {
		return standby.InSync || (s.Sync.K == 0 && standby.State == "stream")
	})
}

// lacksPromotable reports whether every promotion would need consent to data loss.
func lacksPromotable(s admin.ClusterStatus) bool {
	return len(s.Nodes) > 1 && s.TakeOver != nil && len(s.AtRisk.Promotable) == 0
}

func silentNodes(s admin.ClusterStatus) (names []string) {
	for _, n := range s.Nodes {
		if n.Error != "" {
			names = append(names, n.Node)
		}
	}
	return names
}

// cutOffStandby returns a standby that answers, but has no stream from the active, or "".
func cutOffStandby(s admin.ClusterStatus) string {
	for _, n := range s.Nodes {
		isDown := func(standby admin.Standby) bool { return standby.Node == n.Node && standby.State == "down" }
		if n.Link == "connecting" && slices.ContainsFunc(activeOf(s).Standbys, isDown) {
			return n.Node
		}
	}
	return ""
}

func hasAlarm(s admin.ClusterStatus) bool {
	return len(s.Alarms) > 0 || slices.ContainsFunc(s.Nodes, func(n admin.NodeStatus) bool {
		return len(n.Alarms) > 0 || len(n.AlarmNames) > 0 || n.Degraded != ""
	})
}

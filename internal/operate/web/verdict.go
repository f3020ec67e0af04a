package web

import (
	"strings"

	"repld/internal/operate/admin"
	"repld/internal/operate/health"
)

// healthSummary returns the level, headline and explanation at the top of the page of a group.
func healthSummary(s admin.ClusterStatus, problems Problems) (HealthLevel, string, string) {
	v := health.Judge(s)
	level := worse(levelOf(v.Condition), problems.level())
	title := strings.ToUpper(v.Sentence[:1]) + v.Sentence[1:] + "."
	switch {
	case v.Condition == health.Paused:
		return level, title, "Run `replctl resume` when the maintenance is over."
	case v.Condition == health.NoSuccessor && s.Sync.K == 0 && len(problems) == 0:
		return level, title, "Writes do not wait for a standby, because `sync.k` is 0."
	case v.Condition != health.Healthy:
		return level, title, problems.nextStep()
	case s.Active == "":
		return level, title, "This node follows the archive of another cluster and accepts no writes."
	case len(s.Nodes) == 1:
		return level, title, "This cluster has one node, so the data is not replicated."
	case len(s.AtRisk.Promotable) == 0:
		return level, title, "No alarm is raised."
	}
	return level, title, "If node " + s.Active + " failed now, " + joinWithOr(s.AtRisk.Promotable) +
		" would have every acknowledged write."
}

// limitVerdict says that the verdict concerns only subject, if the node has other groups.
func (s *Summary) limitVerdict(subject string, others []string) {
	if len(others) > 0 {
		s.Title = subject + ": " + strings.ToLower(s.Title[:1]) + s.Title[1:]
		s.Text += " This page does not cover " + strings.Join(others, ", ") + "; `replctl status` shows all groups."
	}
}

// levelOf returns the level of a condition. That of alarms depends on their kinds.
func levelOf(c health.Condition) HealthLevel {
	switch c {
	case health.Healthy, health.Alarmed:
		return OK
	case health.Closed, health.SlowFailover, health.NodeDown, health.Paused:
		return Warn
	default:
		return Bad
	}
}

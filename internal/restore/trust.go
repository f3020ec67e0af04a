package restore

import (
	"repld/internal/group/verify"
	"repld/internal/operate/admin"
)

// doubtOfCheckpoints returns why no node may begin its copy with a local state, or "". Checksums do
// not show wrong rows, so any doubt about one node counts for all.
func doubtOfCheckpoints(nodes []admin.NodeStatus) string {
	for _, n := range nodes {
		if admin.ValueOrZero(n.Archive).CheckFailed {
			return n.Node + " reports a backup whose rows have failed their check"
		}
	}
	return verify.Doubt(nodes)
}

// chooseLocalStates decides with which states the copies may begin. With --backup, all are made
// from that.
func (g *runningGroup) chooseLocalStates(nodes []admin.NodeStatus) {
	doubt := doubtOfCheckpoints(nodes)
	if doubt != "" {
		g.o.Progress("not using checkpoints, because "+doubt, 0)
	}
	g.record.NoLocal = doubt != "" || g.o.Backup != ""
	g.copy.Planned = g.dirs.Planned()
	if !g.record.NoLocal {
		g.copy.Local = g.dirs.LocalStates()
	}
	if !g.record.NoLocal && g.o.Plan {
		g.copy.Plan = g.dirs.Planning()
	}
}

package doctor

import (
	"strings"

	"repld/internal/operate/settings"
)

const (
	reloadCommand  = "systemctl reload repld"
	restartCommand = "replctl drain && systemctl restart repld"
)

// applyCommand returns the command that applies a change of a setting on a node with peers.
func applyCommand(key string) string {
	if settings.Reloadable(key) {
		return reloadCommand
	}
	return restartCommand
}

// checkPendingChanges reports valid edits that are not in force.
func (e *diagnosis) checkPendingChanges() {
	restart := restartCommand
	if len(e.st.Nodes) == 1 { // it cannot be drained
		restart = "systemctl restart repld"
	}
	for _, n := range e.st.Nodes {
		if len(n.PendingReload) > 0 {
			e.addFinding(n.Node, "reload", reloadCommand,
				"changed settings need a reload: %s", strings.Join(n.PendingReload, ", "))
		}
		if len(n.PendingRestart) > 0 {
			e.addFinding(n.Node, "restart", restart,
				"changed settings need a restart: %s", strings.Join(n.PendingRestart, ", "))
		}
	}
}

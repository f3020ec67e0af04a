package node

import (
	"fmt"
	"strings"

	"repld/internal/group/peers"
)

// alarmUncheckedScripts, followed by a standby's name, says that scripts on that node's socket are
// not held to their user's ACL rules (R21).
const alarmUncheckedScripts = "unchecked-scripts "

// warnOfOldStandby is called when a standby that does not send its users' rights opens a link.
func (n *Node) warnOfOldStandby(peer string) {
	if n.server.RestrictsScripts() {
		n.group.Alarms.Raise(alarmUncheckedScripts+peer, fmt.Sprintf(
			"standby %s runs an older version: ACL rules do not apply to the commands inside "+
				"scripts that it forwards. Upgrade %[1]s", peer))
	}
}

// clearOldStandbys ends the alarms about standbys that were upgraded or stopped, or now forward to
// another node.
func (f *forwarder) clearOldStandbys() {
	for _, name := range f.alarms.Names() {
		peer, ok := strings.CutPrefix(name, alarmUncheckedScripts)
		if ok && (!f.Active() || !peers.Connected(f.mesh, peer) || f.mesh.Speaks(peer, outcomesSince)) {
			f.alarms.Clear(name)
		}
	}
}

package node

import (
	"strings"
	"time"

	"repld/internal/group/eviction"
	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
)

// SetHooks replaces the hook programs.
func (n *Node) SetHooks(o settings.Hooks) { n.group.SetHooks(o) }

// SetHooks replaces the hook programs. A witness runs only the alarm hook.
func (w *Witness) SetHooks(o settings.Hooks) { w.hooks.SetOptions(o) }

// maxFaultBytes bounds the text of a fault, which is part of each status.
const maxFaultBytes = 1000

// SetFileFault reports why the node could not start from its files. nil ends the alarm.
func (m *member) SetFileFault(fault error) {
	if fault == nil {
		m.alarms.Clear(admin.AlarmInvalidFiles)
		return
	}
	text := strings.NewReplacer("\n  ", "; ", "\n", "; ").Replace(fault.Error())
	if len(text) > maxFaultBytes {
		text = strings.ToValidUTF8(text[:maxFaultBytes], "") + "…"
	}
	m.alarms.Raise(admin.AlarmInvalidFiles,
		"a changed file is not in force, and the next start would fail: "+text)
}

// Limits holds the limits that can be changed at run time. See Options for their meaning.
type Limits struct {
	Clients      int
	Idle, Script time.Duration
	BulkRate     int64
	Size         eviction.Limit
}

// SetLimits applies new limits. Existing connections stay open.
func (n *Node) SetLimits(l Limits) error {
	n.group.Sender.SetBulkRate(l.BulkRate)
	n.group.ReloadSizeLimit(l.Size)
	n.server.SetScriptLimit(l.Script)
	return n.server.Configure(map[string]int64{"maxclients": int64(l.Clients), "timeout": int64(l.Idle / time.Second)})
}

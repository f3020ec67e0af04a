package node

import (
	"time"

	"repld/internal/group/eviction"
	"repld/internal/operate/settings"
)

// SetHooks replaces the hook programs.
func (n *Node) SetHooks(o settings.Hooks) { n.group.SetHooks(o) }

// SetHooks replaces the hook programs. A witness runs only the alarm hook.
func (w *Witness) SetHooks(o settings.Hooks) { w.hooks.SetOptions(o) }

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

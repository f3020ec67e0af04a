package node

import (
	"time"

	"repld/internal/operate/hooks"
)

// SetHooks puts other programs in force.
func (n *Node) SetHooks(o hooks.Options) { n.group.SetHooks(o) }

// SetHooks puts other programs in force: a witness runs that for alarms alone.
func (w *Witness) SetHooks(o hooks.Options) { w.hooks.Set(o) }

// Limits are those that a running node takes; Options has what each means.
type Limits struct {
	Clients      int
	Idle, Script time.Duration
	BulkRate     int64
}

// SetLimits puts other limits in force. Connections that are there stay.
func (n *Node) SetLimits(l Limits) error {
	n.group.Sender.SetBulkRate(l.BulkRate)
	n.server.SetScriptLimit(l.Script)
	return n.server.Configure(map[string]int64{"maxclients": int64(l.Clients), "timeout": int64(l.Idle / time.Second)})
}

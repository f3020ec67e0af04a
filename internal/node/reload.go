package node

import (
	"time"

	"repld/internal/operate/hooks"
)

// SetHooks puts other programs in force.
func (n *Node) SetHooks(o hooks.Options) { n.group.SetHooks(o) }

// SetHooks puts other programs in force: a witness runs that for alarms alone.
func (w *Witness) SetHooks(o hooks.Options) { w.hooks.Set(o) }

// SetLimits puts other limits for clients in force. Connections that are there stay.
func (n *Node) SetLimits(clients int, idle time.Duration) error {
	return n.server.Configure(map[string]int64{"maxclients": int64(clients), "timeout": int64(idle / time.Second)})
}

package node

import (
	"repld/internal/operate/admin"
	"repld/internal/redis/backend"
	"repld/wal"
)

// Tests read a node's state through these accessors, so internal changes affect only this file.

func (n *Node) logEnd() wal.Position         { return n.group.Log.End() }
func (n *Node) logStart() wal.Position       { return n.group.Log.Start() }
func (n *Node) applied() wal.Position        { return n.group.State.Applied() }
func (n *Node) fenceEpoch() wal.Epoch        { return n.group.Fence.Epoch() }
func (n *Node) isVoter() bool                { return n.group.Fence.Voter() }
func (n *Node) active() bool                 { return n.group.Active() }
func (n *Node) alarm(name string) string     { return n.group.Alarms.Get(name) }
func (n *Node) alarmList() []string          { return n.group.Alarms.List() }
func (n *Node) nodeStatus() admin.NodeStatus { return n.group.NodeStatus() }
func (n *Node) stateMissingReason() string   { return n.group.State.MissingReason() }
func (n *Node) file(name string) string      { return n.group.Path(name) }
func (n *Node) inHistory(p wal.Position) (backend.ReceiptVerdict, string) {
	return n.group.History.InHistory(p)
}

package group

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"repld/internal/group/peers"
	"repld/internal/group/writes"
)

// writeGate records whether this node accepts client writes, and notifies other components when it
// stops doing so.
type writeGate struct {
	node      string
	seq       *writes.Sequencer
	notifier  *clientNotifier
	resource  *resourceState
	roles     *peers.RoleTracker
	confirmer *readConfirmer

	open        atomic.Bool
	openedEpoch atomic.Uint64 // epoch in which the gate was last opened
	// closedEpoch is the epoch in which this node was active. It is reset to 0 once its clients
	// have been disconnected.
	closedEpoch atomic.Uint64
}

// close marks this node as not accepting writes, and records that its clients must move to the next
// active.
func (g *writeGate) close() {
	g.resource.requestRelease()
	if g.open.Swap(false) {
		g.closedEpoch.Store(g.openedEpoch.Load())
		g.notifier.steppedDown()
		g.confirmer.FailAll()
	}
	g.roles.RoleChanged()
}

// reject closes the gate, rejects new writes with refusal, and reports an unknown outcome for those
// in flight (R13).
func (g *writeGate) reject(refusal error) {
	g.close()
	g.seq.Stop(refusal)
}

// DisconnectAfterFailover closes all client connections once this node has stepped down and another
// node accepts writes, because many clients look for the new active only after a disconnect.
// Connections opened after the step-down are closed too. Writes in flight already got an unknown
// outcome at the step-down (R13).
//
// It also closes them if it knows of no active after wait. A node that is cut off never hears of
// its successor, and a client that only reads would stay for as long as that lasts (R39).
func (g *writeGate) DisconnectAfterFailover(ctx context.Context, clients Server, wait time.Duration) error {
	var awaited uint64 // the closed epoch for which overdue was set
	var overdue <-chan time.Time
	for {
		news := g.roles.Changed()
		if left := g.closedEpoch.Load(); left != 0 {
			m, ok := g.roles.Active()
			switch {
			case ok && m.Node == g.node:
				// This node is active again, so clients can stay.
				g.closedEpoch.CompareAndSwap(left, 0)
			case ok && uint64(m.Epoch) > left && g.closedEpoch.CompareAndSwap(left, 0):
				clients.DisconnectClients(fmt.Sprintf("node %s is active in epoch %d", m.Node, m.Epoch))
			case awaited != left:
				awaited, overdue = left, time.After(wait)
			}
		}
		select {
		case <-news:
		case <-overdue:
			if g.closedEpoch.Load() == awaited && !g.open.Load() {
				clients.DisconnectClients("this node has stepped down, and knows of no active")
			}
		case <-ctx.Done():
			return nil
		}
	}
}

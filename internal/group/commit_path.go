package group

import (
	"repld/internal/group/clocks"
	"repld/internal/group/store"
	"repld/internal/group/writes"
	"repld/internal/operate/admin"
	"repld/replicate"
	"repld/wal"
)

// commitPath takes a record from its commit to its reply: it wakes the applier and the standbys
// when the committed LSN advances, and releases the replies once the applier has caught up (R1,
// R7). Its methods run under the locks of their callers; see the lock order in the package comment.
type commitPath struct {
	self       *nodeRole
	store      *store.Store
	seq        *writes.Sequencer
	commit     *writes.CommitTracker
	phases     *writes.Phases
	writer     *epochWriter
	notifier   *clientNotifier
	sender     *replicate.Sender
	gossip     *gossip
	pauseGuard *clocks.PauseGuard
	load       func() (clients int, load admin.NodeLoad)
}

// onCommitAdvanced is called, with the commit lock held, whenever the committed LSN advances. It
// wakes the applier and notifies the standbys.
func (cp *commitPath) onCommitAdvanced() {
	cp.phases.ObserveCommitted(cp.commit.LSN())
	cp.store.Applier.Kick()
	if cp.writer.serving.epoch() != 0 {
		cp.sender.CommittedChanged()
	}
	cp.seq.SetCommitted(cp.commit.LSN())
}

// onApplied is called by the applier after each batch. It replies to the clients whose writes are
// now applied. After a process pause, it first confirms with the peers that this node is still the
// active.
func (cp *commitPath) onApplied(at wal.Position, frames []*wal.Frame) {
	if cp.self.Active() && cp.pauseGuard.Paused() {
		cp.gossip.ConfirmStillActive()
	}
	cp.notifier.framesApplied(frames)
	cp.phases.ObserveApplied(at.LSN)
	cp.seq.ReplyUpTo(at.LSN)
}

// operationCount returns a counter of client activity: committed records plus commands executed on
// this node.
func (cp *commitPath) operationCount() uint64 {
	n := uint64(cp.commit.LSN())
	_, load := cp.load()
	return n + load.Commands
}

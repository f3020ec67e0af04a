package writes

import (
	"sync"
	"sync/atomic"

	"repld/replicate"
	"repld/wal"
)

// CommitTracker tracks the committed LSN. On the active, the commit rule determines it: a record
// must be durable locally and acknowledged in this epoch by k members of the sync set. A standby
// learns it from the active.
type CommitTracker struct {
	kick func() // wakes the applier
	// onCommit is called when the rule commits an LSN, with the lock held and before the LSN is
	// published.
	onCommit func(wal.Epoch, wal.LSN)

	committed atomic.Uint64

	mu struct {
		sync.Mutex
		rule  *replicate.CommitRule // nil unless active or about to be
		epoch wal.Epoch             // of the rule
		// changed is closed and cleared whenever the committed LSN, the acks or the rule change.
		// Wait creates it on demand, because waiters are rare (WAIT, promotion, drain).
		changed chan struct{}
	}
}

func NewCommit(kick func(), onCommit func(wal.Epoch, wal.LSN)) *CommitTracker {
	return &CommitTracker{kick: kick, onCommit: onCommit}
}

// LSN returns the highest LSN known to be committed.
func (c *CommitTracker) LSN() wal.LSN { return wal.LSN(c.committed.Load()) }

// InstallRule installs rule if ours reports that this node still holds the epoch. A higher epoch is
// persisted before Stop is called, so checking under the lock leaves no race between the two.
func (c *CommitTracker) InstallRule(rule *replicate.CommitRule, epoch wal.Epoch, ours func() bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !ours() {
		return false
	}
	c.mu.rule, c.mu.epoch = rule, epoch
	c.advanceLocked(rule.Committed())
	return true
}

// RemoveRule removes the rule. After it returns, this node commits nothing on its own authority. R3
// requires a node to persist a higher epoch, then stop, and only then respond.
func (c *CommitTracker) RemoveRule() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.rule = nil
	c.broadcastLocked()
}

// UpdateRule calls fn to modify the rule and then advances the committed LSN. It does nothing if
// there is no rule.
func (c *CommitTracker) UpdateRule(fn func(*replicate.CommitRule)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.rule == nil {
		return
	}
	fn(c.mu.rule)
	c.advanceLocked(c.mu.rule.Committed())
	c.broadcastLocked()
}

// InspectRule calls fn to read the rule. It does nothing if there is no rule.
func (c *CommitTracker) InspectRule(fn func(*replicate.CommitRule)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.rule != nil {
		fn(c.mu.rule)
	}
}

// AdvanceFromActive records on a standby that the active has reported lsn as committed.
func (c *CommitTracker) AdvanceFromActive(lsn wal.LSN) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.rule == nil {
		c.advanceLocked(lsn)
	}
}

// Rewind lowers a standby's committed LSN before its log is truncated at to.
func (c *CommitTracker) Rewind(to wal.LSN) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.LSN() > to {
		c.committed.Store(uint64(to))
	}
}

// Reset sets the committed LSN after a snapshot has replaced the state.
func (c *CommitTracker) Reset(lsn wal.LSN) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.committed.Store(uint64(lsn))
	c.broadcastLocked()
}

// Changed returns a channel that is closed at the next change.
func (c *CommitTracker) Changed() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.changed == nil {
		c.mu.changed = make(chan struct{})
	}
	return c.mu.changed
}

func (c *CommitTracker) advanceLocked(lsn wal.LSN) {
	if uint64(lsn) > c.committed.Load() {
		if c.mu.rule != nil {
			c.onCommit(c.mu.epoch, lsn)
		}
		c.committed.Store(uint64(lsn))
		c.broadcastLocked()
		c.kick()
	}
}

func (c *CommitTracker) broadcastLocked() {
	if c.mu.changed != nil {
		close(c.mu.changed)
		c.mu.changed = nil
	}
}

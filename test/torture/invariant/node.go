package invariant

import "repld/wal"

// Applied checks frames that node applied to its state at from (R7).
func (c *Checker) Applied(node string, from wal.Position, frames []Frame) {
	for _, f := range frames {
		if f.Prev != from.Hash || f.First != from.LSN+1 {
			c.Fail("R7", "%s applied LSN %d to %d to a state at %v", node, f.First, f.End.LSN, from)
		}
		from = f.End
		if yes, _ := c.has(f.End); !yes && !c.discarded[f.End.Hash] {
			c.Fail("R7", "%s applied %v, committed is %v", node, f.End, c.End())
		}
	}
}

// Answered records that an incarnation of node responded under epoch, held by holder (R3).
func (c *Checker) Answered(node string, incarnation uint64, epoch wal.Epoch, holder string) {
	if p := c.promises[node]; p.incarnation == incarnation && p.epoch > epoch {
		c.Fail("R3", "%s answered under epoch %d of %s after epoch %d of %s", node, epoch, holder, p.epoch, p.holder)
	}
	c.promises[node] = promise{incarnation, epoch, holder}
}

// Restarted checks the epoch that node recovered after a restart (R3).
func (c *Checker) Restarted(node string, incarnation uint64, epoch wal.Epoch, holder string) {
	p := c.promises[node]
	if p.incarnation != incarnation {
		return
	}
	// The holder may change if the promised candidate lost: it was this node itself, it now follows
	// the winner, or the winner has committed.
	rival := c.promises[p.holder]
	lost := p.holder == node || c.committer[epoch] == holder || rival.epoch == epoch && rival.holder == holder
	if epoch < p.epoch || epoch == p.epoch && holder != p.holder && !lost {
		c.Fail("R3", "%s obeys epoch %d of %q after a restart, and answered under epoch %d of %s before it", node, epoch, holder, p.epoch, p.holder)
	}
}

// RolledBack records that node's disk was restored from an older copy. Its earlier promises are no
// longer checked.
func (c *Checker) RolledBack(node string) { delete(c.promises, node) }

// Wiped records that node lost its disk. It must recover everything committed so far before it
// counts (R11).
func (c *Checker) Wiped(node string) { c.catchUpTargets[node] = c.End() }

// Counted checks a node whose durable log counted toward a commit or a promotion without data loss
// (R11).
func (c *Checker) Counted(node, why string, log History) {
	owed, ok := c.catchUpTargets[node]
	if !ok || c.rebasePending() {
		return // the target is unknown until the epoch with data loss has committed
	}
	at, err := log.PositionAt(owed.LSN)
	if err == nil && at != owed && !c.discarded[owed.Hash] {
		c.Fail("R11", "%s was wiped when %v was committed, and is counted for %s with %v there", node, owed, why, at)
	}
	delete(c.catchUpTargets, node)
}

// Removed checks frames that node removed from its log (R9). saved is how many of the last ones it
// quarantined. by is the position of the snapshot that replaced them, or zero for a truncation;
// only a snapshot may replace committed frames. Frames discarded with consent must be quarantined
// too, but which those are is known only once the new epoch has committed.
func (c *Checker) Removed(node string, cut []Frame, saved int, by wal.Position) {
	for i, f := range cut {
		yes, _ := c.has(f.End)
		kept, replaced := i >= len(cut)-saved, by != wal.Position{}
		switch {
		case yes && c.rebasePending():
			c.discarded[f.End.Hash] = true
			if !kept && by.Epoch > c.rebased && c.consents[by.Epoch] {
				c.unsaved = append(c.unsaved, unsavedFrame{node, f.End})
			}
		case yes && !replaced:
			c.Fail("R9", "%s cut %v, which is committed", node, f.End)
		case !yes && !kept:
			c.Fail("R9", "%s removed %v, which is not committed, without saving it", node, f.End)
		}
	}
}

// unsavedFrame is a frame that a node removed without a copy before the new history was known.
type unsavedFrame struct {
	node string
	end  wal.Position
}

// checkUnsaved checks that frames removed without a copy are in the committed history (R9).
func (c *Checker) checkUnsaved() {
	if len(c.unsaved) == 0 || c.rebasePending() {
		return
	}
	for _, u := range c.unsaved {
		if yes, _ := c.has(u.end); !yes {
			c.Fail("R9", "%s removed %v, which was given up, without saving it", u.node, u.end)
		}
	}
	c.unsaved = nil
}

// rebasePending reports whether an epoch that allows data loss has started but not yet committed.
// Nodes may already truncate the records that it discards.
func (c *Checker) rebasePending() bool {
	for e := range c.consents {
		if e > c.rebased {
			return true
		}
	}
	return false
}

// StandbyAcked checks that node acked no more than was really durable in its log (R1, R10).
func (c *Checker) StandbyAcked(node string, epoch wal.Epoch, acked, durable wal.LSN) {
	if acked > durable {
		c.Fail("R1", "%s acked LSN %d in epoch %d with its log durable up to %d", node, acked, epoch, durable)
	}
}

// NeedsCatchUp reports whether node was wiped and has not been counted since.
func (c *Checker) NeedsCatchUp(node string) bool {
	_, ok := c.catchUpTargets[node]
	return ok
}

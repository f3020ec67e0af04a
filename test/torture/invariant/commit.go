package invariant

import "repld/wal"

// Consented records that epoch started with data loss allowed.
func (c *Checker) Consented(epoch wal.Epoch) { c.consents[epoch] = true }

// Superseded reports whether a promotion with data loss has replaced epoch's history. Further
// commits in it count as discarded.
func (c *Checker) Superseded(epoch wal.Epoch) bool { return epoch < c.rebased }

// Committed records that node, the holder of epoch, has committed its log up to lsn (R1, R2, R5).
func (c *Checker) Committed(node string, epoch wal.Epoch, log History, from, lsn wal.LSN) {
	if epoch < c.rebased {
		for _, f := range log.Frames(from, lsn) {
			if yes, _ := c.has(f.End); !yes {
				c.discarded[f.End.Hash] = true
			}
		}
		return
	}
	if e := c.consentedIn(epoch, log); e > 0 {
		c.rebase(e, log, lsn)
	}
	if who, ok := c.committer[epoch]; ok && who != node {
		c.Fail("R2", "%s committed LSN %d in epoch %d, in which %s committed before", node, lsn, epoch, who)
	}
	c.committer[epoch] = node
	if epoch < c.newest && int(lsn) > len(c.committed) {
		// An old epoch may still commit records that the new history contains.
		c.Fail("R2", "%s committed LSN %d in epoch %d after a commit in epoch %d of %s", node, lsn, epoch, c.newest, c.committer[c.newest])
	}
	c.newest = max(c.newest, epoch)
	for _, f := range log.Frames(min(from, wal.LSN(len(c.committed))), lsn) {
		c.commit(node, epoch, f)
	}
	c.checkUnsaved()
}

// consentedIn returns the newest epoch, either epoch or one in log, that allowed data loss and for
// which rebase has not run. It returns 0 if there is none.
func (c *Checker) consentedIn(epoch wal.Epoch, log History) (newest wal.Epoch) {
	if !c.rebasePending() {
		return 0
	}
	if c.consents[epoch] && epoch > c.rebased {
		return epoch
	}
	for _, f := range log.Frames(0, log.End().LSN) {
		if e := f.End.Epoch; c.consents[e] && e > c.rebased && e > newest {
			newest = e
		}
	}
	return newest
}

func (c *Checker) commit(node string, epoch wal.Epoch, f Frame) {
	if int(f.End.LSN) <= len(c.committed) {
		if yes, _ := c.has(f.End); !yes {
			c.Fail("R1", "%s committed %v in epoch %d, where %v was committed before", node, f.End, epoch, c.committed[f.End.LSN-1].end)
		}
		return
	}
	if int(f.First) != len(c.committed)+1 {
		c.Fail("R1", "%s committed LSN %d to %d in epoch %d, the committed history ends at %v", node, f.First, f.End.LSN, epoch, c.End())
		return
	}
	if end := c.End(); f.Prev != end.Hash && !(end.LSN == 0 && len(c.committed) > 0) {
		c.Fail("R1", "%s committed LSN %d in epoch %d after hash %v, the committed history ends at %v", node, f.First, epoch, f.Prev, end)
	}
	for _, r := range f.Records {
		c.committed = append(c.committed, entry{end: f.End, record: r})
	}
}

// rebase rewinds the committed history to its common prefix with log, which was adopted with data
// loss allowed.
func (c *Checker) rebase(epoch wal.Epoch, log History, lsn wal.LSN) {
	c.rebased = epoch
	start := log.Start().LSN
	keep := min(wal.LSN(len(c.committed)), lsn)
	for ; keep > start; keep-- {
		p, err := log.PositionAt(keep)
		if err == nil && p.LSN == keep && c.committed[keep-1].end == p {
			break
		}
	}
	for _, e := range c.committed[keep:] {
		c.discarded[e.end.Hash] = true
	}
	c.committed = c.committed[:keep:keep]
	for wal.LSN(len(c.committed)) < start {
		c.committed = append(c.committed, entry{}) // trimmed before the checker saw it
	}
	if start > 0 && keep <= start {
		c.committed[start-1] = entry{end: log.Start()}
	}
	c.newest = 0
	for e := range c.committer {
		if e >= epoch && e > c.newest {
			c.newest = e
		}
	}
	for n, owed := range c.catchUpTargets {
		if int(owed.LSN) > len(c.committed) {
			c.catchUpTargets[n] = c.End()
		}
	}
}

// Acked checks a write that node acked to a client in epoch as lsn (R1).
func (c *Checker) Acked(node string, epoch wal.Epoch, lsn wal.LSN, record uint64) {
	c.acked++
	if epoch < c.rebased {
		c.excusedAcks++
		return
	}
	c.ackedTo = max(c.ackedTo, lsn)
	if int(lsn) > len(c.committed) {
		c.Fail("R1", "%s acked LSN %d in epoch %d, committed is %v", node, lsn, epoch, c.End())
		return
	}
	if e := c.committed[lsn-1]; e.end.LSN != 0 && e.record != 0 && e.record != record {
		c.Fail("R1", "%s acked a record as LSN %d in epoch %d, where another one is committed", node, lsn, epoch)
	}
}

// Read checks that a linearizable read from node's state at lsn includes all previously acked
// writes (R14). It checks nothing once data loss has been allowed, because a deposed active may not
// know of that.
func (c *Checker) Read(node string, epoch wal.Epoch, lsn wal.LSN) {
	if lsn < c.ackedTo && len(c.consents) == 0 {
		c.Fail("R14", "%s answers a read in epoch %d from its state at LSN %d, LSN %d was acked before", node, epoch, lsn, c.ackedTo)
	}
}

// Active checks node's log when it starts accepting writes in epoch (R1, R5).
func (c *Checker) Active(node string, epoch wal.Epoch, log History) {
	if epoch < c.rebased {
		return
	}
	if err := c.continues(log, epoch); err != nil {
		c.Fail("R5", "%s is active in epoch %d, but %v", node, epoch, err)
	}
}

// Copies checks that a commit that required asked acks is really on that many other disks; found is
// the actual number (R1).
func (c *Checker) Copies(node string, epoch wal.Epoch, lsn wal.LSN, asked, found int) {
	if found < asked && epoch >= c.rebased {
		c.Fail("R1", "%s committed LSN %d in epoch %d with %d copies besides its own, %d were asked for", node, lsn, epoch, found, asked)
	}
}

package coresim

import (
	"fmt"

	"repld/replicate"
	"repld/wal"
)

// begin makes the log end at the common position, truncating it (R9) or requesting a snapshot (R15)
// if necessary.
func (f *receiver) begin(m begin) error {
	p := f.p
	if m.revoke {
		if err := f.revoke(max(f.target, m.target)); err != nil {
			return err
		}
	}
	if !p.log().has(m.from) {
		return fmt.Errorf("%w: told to begin after %v", errProtocol, m.from)
	}
	if end := p.log().End(); end != m.from && end.Epoch == f.epoch && p.s.stats.Reverted > 0 {
		p.s.check.Fail("R9", "%s is to give up %v for %s, which wrote that itself", p.n.name, end, f.source)
	}
	if end := p.log().End(); end != m.from && f.purpose == replicate.FastForward && end.Epoch == m.from.Epoch && end.Epoch == f.until.Epoch && p.s.byName(f.source).wroteTwice(end.Epoch) {
		p.s.check.Fail("R1", "%s is to give up %v for what %s wrote in its place", p.n.name, end, f.source)
	}
	f.known = m.from.LSN
	if p.log().End() != m.from && f.truncate(m.from) {
		return nil
	}
	f.send(ready{m.from})
	f.setState(replicate.StateStream)
	return f.progress(0)
}

// truncate saves and removes the suffix that the sender's history lacks. If part of it is already
// applied, it requests a rebuild instead and returns true.
func (f *receiver) truncate(to wal.Position) (rebuilding bool) {
	p := f.p
	p.commit.lsn = min(p.commit.lsn, to.LSN)
	if p.applied.LSN > to.LSN {
		f.send(rebuild{"the state has applied more"})
		return true
	}
	gone := p.log().truncate(to.LSN)
	p.s.traceEvent(p.n, "cut", uint64(to.LSN), uint64(len(gone)))
	p.reportRemoved(gone, len(gone), wal.Position{})
	return false
}

// reportRemoved reports to the checker the removed frames, how many of the last ones were
// quarantined, and the snapshot that replaced them.
func (p *proc) reportRemoved(gone []*frame, saved int, by wal.Position) {
	if p.s.mutant(CutUnsaved) {
		saved = 0
	}
	if saved > 0 && gone[len(gone)-1].end.Ahead(p.n.disk.divergedEnd) {
		p.n.disk.divergedEnd = gone[len(gone)-1].end
	}
	p.n.disk.saved += saved
	p.s.stats.Cut += saved
	if by != (wal.Position{}) && p.s.writtenTwice(gone[:len(gone)-saved]) {
		p.s.stats.Unsaved++
		saved = len(gone)
	}
	p.s.check.Removed(p.n.name, checkerFrames(gone), saved, by)
}

func (f *receiver) revoke(target wal.LSN) error {
	f.target = target
	if !f.p.fence.Voter() {
		return nil
	}
	f.revoked = true
	if !f.p.setVoter(false) {
		return errFailed
	}
	return nil
}

// seed stages and installs a snapshot. The node may crash between the two steps.
func (f *receiver) seed(m seed) error {
	p := f.p
	if m.at.Epoch > f.epoch {
		return errProtocol
	}
	f.setState(replicate.StateSnapshot)
	f.busy = true
	p.s.after(p.s.between(5*ms, 80*ms), p, func() {
		if err := f.checkEpoch(); err != nil || f.canceled {
			if f.busy = false; err == nil {
				err = errReplaced
			}
			f.end(err)
			return
		}
		at := m.at
		if f.known > 0 && at.LSN <= f.known && p.log().has(at) {
			// Replace only the state; keep the log and the vote.
			p.n.disk.state, p.applied = at, at
			p.s.traceEvent(p.n, "state", uint64(at.LSN))
			f.resume()
			return
		}
		if err := f.revoke(max(f.target, at.LSN)); err != nil {
			f.busy = false
			f.end(err)
			return
		}
		p.n.disk.staged = &at
		p.s.after(p.s.between(ms, 10*ms), p, func() { f.install(at, m.epochs) })
	})
	return nil
}

func (f *receiver) install(at wal.Position, epochs wal.Epochs) {
	known := f.known
	if known == 0 {
		known = min(f.p.log().history().Common(epochs), at.LSN)
	}
	f.p.resetToSnapshot(at, known, epochs.List)
	f.p.commit.lsn = at.LSN
	f.known = at.LSN
	f.resume()
}

func (f *receiver) resume() {
	f.busy, f.state = false, replicate.StateProbe
	if f.canceled {
		f.end(errReplaced)
		return
	}
	f.send(resumed{f.p.log().Start(), f.p.log().End()})
	f.pump()
}

// resetToSnapshot restarts the log and state at a snapshot. Records after known that the new
// history may lack are saved (R9).
func (p *proc) resetToSnapshot(at wal.Position, known wal.LSN, epochs []wal.EpochBoundary) {
	l, d := p.log(), p.n.disk
	from := max(known, l.start.LSN)
	if l.has(at) {
		from = at.LSN
	}
	if l.Start() != at || l.End() != at {
		saved := len(l.frames) - l.upTo(from)
		p.reportRemoved(l.reset(at, epochs), saved, at)
	}
	p.s.traceEvent(p.n, "seeded", uint64(at.LSN))
	p.s.stats.Seeded++
	d.state, d.staged = at, nil
	p.applied = at
}

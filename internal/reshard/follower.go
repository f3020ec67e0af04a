package reshard

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/base/sleep"
	"repld/internal/kv"
	"repld/internal/reshard/protocol"
)

// follower copies the keys of one pair.
type follower struct {
	*term
	copy   copyID
	source protocol.Group // with the slots of the pair
	shared bool           // the target takes the shared rows from this source
	old    *lazyCaller

	comparing   atomic.Bool
	comparisons sync.WaitGroup
}

var errStalePage = errors.New("the copy has changed since the page was requested")

func (f *follower) run(ctx context.Context) {
	defer f.comparisons.Wait()
	for pause := backoff(0); ctx.Err() == nil; {
		err := f.advance(ctx)
		if err == nil || ctx.Err() != nil {
			pause = 0
			continue
		}
		f.pairs.edit(f.source.Name, func(s *pairStatus) { s.problem = err.Error() })
		_ = sleep.For(ctx, pause.next())
	}
}

// advance copies one page, or waits for the outcome of the attempt whose seal the target has.
func (f *follower) advance(ctx context.Context) error {
	var p protocol.Progress
	if err := f.withView(func(v *kv.ReadView) error { return readSetting(v, progressSetting(f.source.Name), &p) }); err != nil {
		return err
	}
	if sealHeld(f.marks.Load().target, p) != 0 {
		f.pairs.edit(f.source.Name, func(s *pairStatus) { s.sealed = true })
		defer f.pairs.edit(f.source.Name, func(s *pairStatus) { s.sealed = false })
	}
	if !f.awaitMarks(ctx, func(m *marks) bool { return f.copy.isCurrent(m.target) && sealHeld(m.target, p) == 0 }) {
		return nil
	}
	wanted := f.pairs.demand()
	pull := f.nextPull(p, wanted)
	reply, err := f.call(ctx, protocol.KindPull, pull)
	switch {
	case protocol.CodeOf(err) == protocol.CodePending: // a low rate, or not yet attached
		f.pairs.edit(f.source.Name, func(s *pairStatus) { s.problem = "" })
		return nil
	case protocol.CodeOf(err) == protocol.CodeRestart:
		return f.restart(p.Cursor, "source "+f.source.Name+": "+err.Error())
	case err != nil:
		return err
	case reply.Page == nil:
		return errors.New("the reply has no page")
	}
	if err := f.storePage(p, reply); err != nil {
		return err
	}
	f.pairs.edit(f.source.Name, func(s *pairStatus) {
		if s.behind, s.problem = reply.Page.Behind, ""; reply.Page.Exact {
			s.exactAt, s.served = time.Now(), wanted.ticket
		}
	})
	if pull.Cursor = reply.Page.Next; pull.Check && reply.Page.Exact {
		return f.startComparison(ctx, pull, wanted.round)
	}
	return nil
}

func (f *follower) nextPull(p protocol.Progress, wanted demand) protocol.Pull {
	comparing := f.comparing.Load()
	plan, status := &f.marks.Load().plan, f.pairs.get(f.source.Name)
	pull := protocol.Pull{
		For: f.o.Group, Slots: f.source.Slots, Databases: !plan.To.ClusterMode, Shared: f.shared,
		Cursor: p.Cursor, Rate: plan.Rate,
		Check: !comparing && wanted.round > max(p.Checked, status.concluded),
	}
	pull.Hurry = pull.Check || wanted.ticket > status.served
	if pull.Check {
		pull.CheckRate = f.checkRate()
	}
	return pull
}

// checkRate returns this target's share of the source's present rate.
func (f *follower) checkRate() int64 {
	plan := &f.marks.Load().plan
	targets := max(int64(len(plan.To.Overlapping(plan.From.Group(f.source.Name)))), 1)
	return (plan.Rate + targets - 1) / targets
}

func (f *follower) call(ctx context.Context, kind protocol.Kind, pull protocol.Pull) (protocol.Reply, error) {
	return f.old.call(ctx, f.source.Name, protocol.Request{Kind: kind, ID: f.copy.ID, Pull: &pull})
}

// storePage writes a page together with the cursor after it. from is the progress before the pull.
func (f *follower) storePage(from protocol.Progress, reply protocol.Reply) error {
	page := reply.Page
	if len(reply.Data) == 0 && page.Next.Equal(from.Cursor) && page.Sealed == from.Sealed {
		return nil
	}
	step := "target/page"
	if page.Sealed != 0 {
		step = "target/last-page"
	}
	return f.write(step, func(t *kv.Txn) error {
		p, err := f.progressAt(t, from.Cursor)
		if err != nil {
			return err
		}
		if err := t.ApplyCopyPage(reply.Data); err != nil {
			return err
		}
		p.Cursor, p.Bytes, p.Sealed = page.Next, p.Bytes+int64(len(reply.Data)), page.Sealed
		return storeSetting(t, progressSetting(f.source.Name), p)
	})
}

// restart discards the copy of all pairs, because the source cannot continue from a cursor.
func (f *follower) restart(from kv.CopyCursor, reason string) error {
	_, err := f.update("target/restart", func(m *marks, t *kv.Txn) error {
		_, err := f.progressAt(t, from)
		if err == nil {
			m.target = restartTarget(m.target, reason)
		}
		return err
	})
	return err
}

// progressAt returns the progress of the pair, provided that it waits for the page after a cursor.
func (f *follower) progressAt(state settings, cursor kv.CopyCursor) (protocol.Progress, error) {
	mark, p, err := f.progress(state)
	if err == nil && (!p.Cursor.Equal(cursor) || sealHeld(mark, p) != 0) {
		err = errStalePage
	}
	return p, err
}

// progress returns the mark and the progress of the pair, provided that they are of this copy.
func (f *follower) progress(state settings) (mark protocol.TargetMark, p protocol.Progress, err error) {
	err = errors.Join(readSetting(state, protocol.TargetSetting, &mark), readSetting(state, progressSetting(f.source.Name), &p))
	if err == nil && !f.copy.isCurrent(mark) {
		err = errStalePage
	}
	return mark, p, err
}

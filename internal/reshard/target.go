package reshard

import (
	"context"
	"errors"
	"sync"

	"repld/internal/kv"
	"repld/internal/reshard/protocol"
)

// tellTarget commits a message of the coordinator to a target. It repeats that whenever a pair has
// made progress, until the group has what the message waits for.
func (tm *term) tellTarget(ctx context.Context, req protocol.Request) (*protocol.GroupState, error) {
	var fulfilled condition
	for {
		progressed := tm.pairs.changed.next()
		g, err := tm.updateTarget(req)
		if err != nil {
			return g, err
		}
		if fulfilled == nil { // only an accepted message may instruct the followers
			fulfilled = tm.pursue(req)
		}
		if ok, err := fulfilled(g); ok || err != nil {
			return g, err
		}
		if !await(ctx, progressed) {
			return g, errStopped(ctx, "its sources"+pairProblems(g))
		}
	}
}

// condition reports whether a target has reached a state, or that it cannot.
type condition func(*protocol.GroupState) (bool, error)

// pursue tells the followers what req asks for, and returns the condition for its reply.
func (tm *term) pursue(req protocol.Request) condition {
	switch {
	case req.Kind == protocol.KindCheck:
		tm.pairs.requestCheck(req.Round)
		return func(g *protocol.GroupState) (bool, error) { return tm.checkOutcome(g, req.Round) }
	case req.Kind == protocol.KindAwait && req.Attempt == 0:
		ticket := tm.pairs.requestExactPages()
		served := func(p protocol.PairState) bool { return tm.pairs.get(p.Source).served >= ticket }
		return func(g *protocol.GroupState) (bool, error) { return allPairs(g, served), nil }
	case req.Kind == protocol.KindAwait:
		return func(g *protocol.GroupState) (bool, error) { return isReady(g, req.Attempt), nil }
	case req.Kind == protocol.KindOpen:
		return func(g *protocol.GroupState) (bool, error) { return g.Target.Phase == protocol.Open, nil }
	}
	return func(*protocol.GroupState) (bool, error) { return true, nil }
}

func (tm *term) updateTarget(req protocol.Request) (*protocol.GroupState, error) {
	var ofNode []string
	if req.Kind == protocol.KindBegin {
		if req.Plan.To.Name != tm.o.Cluster || len(req.Plan.From.Overlapping(req.Plan.To.Group(tm.o.Group))) == 0 {
			return nil, refusef("the plan has no source for group %s of %s", tm.o.Group, tm.o.Cluster)
		}
		ofNode = tm.o.Obstacles()
	}
	return tm.updateAndDescribe("target/"+string(req.Kind), func(m *marks, t *kv.Txn) error {
		progress, err := tm.readAllProgress(t, m)
		if err != nil {
			return err
		}
		next, err := nextTarget(m.target, req, readyFor(m.target, progress))
		if err == nil && req.Kind == protocol.KindBegin {
			err = tm.requireNoObstacle(m, t, req, ofNode)
		}
		if err != nil {
			return err
		}
		if m.target = next; req.Kind == protocol.KindBegin && next.Phase == protocol.Copying {
			m.plan = *req.Plan
		}
		return nil
	})
}

// storeTargetEffects writes what follows from a change of the target's mark.
func (tm *term) storeTargetEffects(t *kv.Txn, old, now *marks) error {
	var errs []error
	discards, wasClosed, closed := discardsCopy(old.target, now.target), isClosedTarget(old.target), isClosedTarget(now.target)
	if discards {
		errs = append(errs, t.Clear())
	}
	if old.target.Phase == protocol.Copying && (discards || !closed) {
		for _, source := range old.sourcesOf(tm.o.Group) {
			errs = append(errs, t.DropSetting(progressSetting(source.Name)))
		}
	}
	switch {
	case closed && !wasClosed:
		errs = append(errs, t.StoreSetting(kv.PartialCopySetting, "1"))
	case wasClosed && !closed:
		errs = append(errs, t.DropSetting(kv.PartialCopySetting))
	}
	return errors.Join(errs...)
}

// readAllProgress returns the progress of a copying target, in the order of its sources.
func (s *Service) readAllProgress(state settings, m *marks) ([]protocol.Progress, error) {
	if m.target.Phase != protocol.Copying {
		return nil, nil
	}
	sources := m.sourcesOf(s.o.Group)
	all := make([]protocol.Progress, len(sources))
	for i, source := range sources {
		if err := readSetting(state, progressSetting(source.Name), &all[i]); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// copyID identifies one copy: a restart begins another.
type copyID struct {
	ID         string
	Generation uint64
}

// isCurrent reports whether the pages of the copy may be written.
func (c copyID) isCurrent(m protocol.TargetMark) bool {
	return m.Phase == protocol.Copying && !m.Clearing && c == copyID{m.ID, m.Generation}
}

// targetStage is what the background work of a target depends on.
type targetStage struct {
	Copy     copyID
	Clearing bool
	From     *protocol.Cluster // nil unless the target pulls
}

func (tm *term) targetStage(m *marks) targetStage {
	stage := targetStage{Copy: copyID{m.target.ID, m.target.Generation}, Clearing: m.target.Clearing}
	if stage.Copy.isCurrent(m.target) && m.plan.To.Name == tm.o.Cluster {
		stage.From = &m.plan.From
	}
	return stage
}

func (tm *term) runTarget(ctx context.Context, stage targetStage) {
	tm.pairs.reset(stage.Copy)
	switch {
	case stage.Clearing:
		for ctx.Err() == nil && tm.marks.Load().target.Clearing {
			retry(ctx, tm.clearMore)
		}
	case stage.From != nil:
		tm.followSources(ctx, stage)
	}
}

// rowsPerClearing bounds a record that deletes what Txn.Clear leaves of a copy.
const rowsPerClearing = 4096

func (tm *term) clearMore() error {
	_, err := tm.update("target/clear", func(m *marks, t *kv.Txn) (err error) {
		if m.target.Clearing {
			m.target.Clearing, err = t.DropCopied(rowsPerClearing, tm.o.IsReplicated)
		}
		return err
	})
	return err
}

func (tm *term) followSources(ctx context.Context, stage targetStage) {
	old := lazyCaller{connect: tm.o.Connect, cluster: *stage.From}
	defer old.close()
	var followers sync.WaitGroup
	defer followers.Wait()
	for i, source := range tm.marks.Load().sourcesOf(tm.o.Group) {
		f := &follower{term: tm, copy: stage.Copy, source: source, shared: i == 0, old: &old}
		followers.Go(func() { f.run(ctx) })
	}
}

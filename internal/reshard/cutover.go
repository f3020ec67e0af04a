package reshard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"repld/internal/redis/feed"
	"repld/internal/reshard/protocol"
)

// defaultMaxPause is the default of protocol.ControlRequest.Timeout.
const defaultMaxPause = 2 * time.Second

// exclusively calls fn with the committed mark, while no other check or cut-over runs.
func (tm *term) exclusively(ctx context.Context, fn func(*peers, protocol.CoordinatorMark) error) error {
	if err := tm.operating.LockContext(ctx); err != nil {
		return err
	}
	defer tm.operating.Unlock()
	m, err := tm.currentReshard()
	if err == nil && m.Phase == protocol.Cutting { // nobody runs this attempt any longer
		m, err = tm.decide(m, protocol.Copying, nil)
	}
	if err != nil {
		return err
	}
	ps := tm.peersOf(m.Plan)
	defer ps.close()
	return fn(ps, m)
}

// closeOrphanedAttempt closes an attempt that a former active or a failed record has left.
func (tm *term) closeOrphanedAttempt(ctx context.Context) error {
	return tm.exclusively(ctx, func(*peers, protocol.CoordinatorMark) error { return nil })
}

// check compares the contents of all pairs, and tests the other conditions of a cut-over.
func (tm *term) check(ctx context.Context, progress progressFunc) error {
	m, err := tm.currentReshard()
	if err != nil {
		return err
	}
	if err := tm.awaitCheck(ctx, m, progress); err != nil {
		return err
	}
	return tm.exclusively(ctx, func(ps *peers, m protocol.CoordinatorMark) error {
		return ps.awaitReady(ctx, m)
	})
}

// cutOver makes one attempt, unless the new cluster has opened. It returns how long that took from
// the seal until all groups had the outcome. The end of ctx stops it only before the attempt.
func (tm *term) cutOver(ctx context.Context, req protocol.ControlRequest, progress progressFunc,
) (pause time.Duration, err error) {
	tm.cutOvers.Add(1)
	defer tm.cutOvers.Add(-1)
	m, err := tm.currentReshard()
	if err != nil {
		return 0, err
	}
	checked := req.Checked == protocol.CheckID{Reshard: m.ID, Round: m.Round} &&
		allChecked(tm.status(ctx, m).Targets, m.Round)
	if !checked && !hasOpened(m) {
		err := tm.awaitCheck(ctx, m, progress)
		// Another cut-over may have come first.
		if err != nil && !hasOpened(tm.coordinatorStage(tm.marks.Load())) {
			return 0, err
		}
	}
	err = tm.exclusively(ctx, func(ps *peers, m protocol.CoordinatorMark) (err error) {
		switch {
		case m.Phase == protocol.Done:
			return nil
		case m.Phase == protocol.Open:
			return ps.announce(ctx, m, nil)
		}
		if err := ps.awaitReady(ctx, m); err != nil {
			return err
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if m, err = tm.updateCoordinator("cutting", m.ID, beginAttempt); err != nil {
			return err
		}
		defer func(began time.Time) { pause = time.Since(began) }(time.Now())
		return ps.attempt(tm.ctx, m, cmp.Or(req.Timeout, defaultMaxPause))
	})
	return pause, err
}

// awaitReady waits until the copy has caught up, and tests the conditions of an attempt. That also
// opens the connections to all groups.
func (ps *peers) awaitReady(ctx context.Context, m protocol.CoordinatorMark) error {
	if m.Phase != protocol.Copying {
		return errPhase(m)
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	sources, targets, err := ps.awaitPages(ctx, protocol.Request{Kind: protocol.KindState, ID: m.ID})
	if err == nil {
		err = cmp.Or(ps.requireCopiedDatabases(sources), ps.requireEqualShared(sources, targets), ps.requireRoom(sources, targets))
	}
	if err == nil && !allChecked(targets, m.Round) {
		err = errors.New("its check no longer holds: repeat the command")
	}
	if err != nil {
		return refusef("the new cluster is not ready: %v", err)
	}
	return nil
}

// awaitPages sends toSources to the sources, and an await for the same attempt to the targets.
func (ps *peers) awaitPages(ctx context.Context, toSources protocol.Request) (sources, targets []protocol.GroupState, err error) {
	toTargets := protocol.Request{Kind: protocol.KindAwait, ID: toSources.ID, Attempt: toSources.Attempt}
	states, err := ps.insistOnAll(ctx, ps.all(), func(ctx context.Context, p peer) (protocol.Reply, error) {
		if p.target {
			return ps.send(ctx, p, toTargets)
		}
		return ps.send(ctx, p, toSources)
	})
	return states[:len(ps.sources)], states[len(ps.sources):], err
}

// attempt seals the sources, decides, and tells all groups the outcome. m is in phase Cutting.
func (ps *peers) attempt(ctx context.Context, m protocol.CoordinatorMark, maxPause time.Duration) error {
	sealing, cancel := context.WithTimeout(ctx, maxPause)
	defer cancel()
	sources, targets, failure := ps.awaitPages(sealing, protocol.Request{Kind: protocol.KindSeal, ID: m.ID, Attempt: m.Attempt})
	if failure != nil && errors.Is(sealing.Err(), context.DeadlineExceeded) {
		failure = fmt.Errorf("the groups were not ready within --max-pause %v: %w", maxPause, failure)
	} else if failure == nil {
		failure = ps.requireCompleteCopy(m, sources, targets)
	}
	outcome := protocol.Open
	if failure != nil {
		outcome, targets = protocol.Copying, nil
	}
	m, err := ps.decide(m, outcome, targets)
	if err != nil {
		return err
	}
	return ps.announce(ctx, m, failure)
}

// decide commits the deciding record of the attempt of m. targets are those that are ready.
func (tm *term) decide(m protocol.CoordinatorMark, outcome protocol.Phase, targets []protocol.GroupState,
) (protocol.CoordinatorMark, error) {
	var feeds []protocol.Group
	for _, g := range targets {
		feeds = append(feeds, protocol.Group{Name: g.Group, FeedAfter: feed.IDAfter(g.Position).String()})
	}
	return tm.updateCoordinator("decide", m.ID, func(now protocol.CoordinatorMark) (protocol.CoordinatorMark, error) {
		now, err := decideAttempt(now, m.Attempt, outcome)
		if err == nil {
			now.Plan = withFeedPositions(now.Plan, feeds)
		}
		return now, err
	})
}

// announce tells all groups the decision in m, and returns the result of the cut-over. failure is
// why the attempt was aborted, if it was.
func (ps *peers) announce(ctx context.Context, m protocol.CoordinatorMark, failure error) error {
	ctx, cancel := context.WithTimeout(ctx, unreachableTimeout)
	defer cancel()
	const repeated = "The coordinator keeps telling them; see replctl reshard status"
	if failure == nil {
		if err := ps.insistOnEach(ctx, ps.all(), ps.telling(m)); err != nil {
			return fmt.Errorf("the new cluster has replaced the old one, but some groups do not know it yet: %w. %s",
				err, repeated)
		}
		return nil
	}
	if err := ps.insistOnEach(ctx, ps.sources, ps.telling(m)); err != nil {
		return fmt.Errorf("the cut-over was aborted: %w. Some groups may still be sealed: %w. %s", failure, err, repeated)
	}
	return fmt.Errorf("the cut-over was aborted, and the old cluster serves again: %w", failure)
}

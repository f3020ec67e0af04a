package reshard

import (
	"context"
	"slices"
	"sync"
	"time"

	"repld/internal/base/sleep"
	"repld/internal/kv"
	"repld/internal/reshard/protocol"
)

// repeatInterval is the time after which the coordinator repeats a message that was accepted.
const repeatInterval = time.Second

// coordinatorStage returns the mark of this cluster's reshard, or the zero mark.
func (tm *term) coordinatorStage(m *marks) protocol.CoordinatorMark {
	if !m.coordinates(tm.o.Cluster) {
		return protocol.CoordinatorMark{}
	}
	stage := m.coordinator
	if stage.Phase == protocol.Open && isLiveSource(m.source) {
		// Only a group whose reshard is over can be attached, so a rollback has undone the retire.
		// The old cluster's name and addresses may be those of the next cluster by now.
		stage.Phase = protocol.Done
	}
	return stage
}

// runCoordinator does what a committed mark calls for, until ctx ends.
func (tm *term) runCoordinator(ctx context.Context, m protocol.CoordinatorMark) {
	tm.problems.clear()
	ps := tm.peersOf(m.Plan)
	defer ps.close()
	switch m.Phase {
	case protocol.Open:
		var relays sync.WaitGroup
		defer relays.Wait()
		for _, source := range ps.sources {
			relays.Go(func() { ps.keepRelaying(ctx, m.ID, source) })
		}
		ps.keepTelling(ctx, m)
	case protocol.Copying:
		ps.keepTelling(ctx, m)
	case protocol.Aborted:
		ps.keepTellingUntilReleased(ctx, m)
	case protocol.Cutting:
		retry(ctx, func() error { return tm.closeOrphanedAttempt(ctx) })
	case protocol.Aborting:
		retry(ctx, func() error { return ps.report("the abort is incomplete", ps.finishAbort(ctx, m)) })
	case protocol.Unsure:
		tm.problems.set(peer{}, unsureText)
		retry(ctx, func() error { return ps.report(unsureText, ps.findDecision(ctx, m, ps.all())) })
	default:
	}
}

// report raises the alarm for an error of the coordinator's own work, and returns the error.
func (ps *peers) report(what string, err error) error {
	if err != nil {
		ps.problems.set(peer{}, what+": "+err.Error())
	}
	return err
}

// transition is a pure change of the coordinator's mark.
type transition func(protocol.CoordinatorMark) (protocol.CoordinatorMark, error)

// updateCoordinator commits a transition of the reshard id, and returns the resulting mark.
func (tm *term) updateCoordinator(step, id string, next transition) (protocol.CoordinatorMark, error) {
	m, err := tm.update("coordinator/"+step, func(m *marks, _ *kv.Txn) (err error) {
		if m.coordinator.ID != id {
			return refusef("another reshard has begun meanwhile")
		}
		m.coordinator, err = next(m.coordinator)
		return err
	})
	if m == nil {
		return protocol.CoordinatorMark{}, err
	}
	return m.coordinator, err
}

// keepTelling repeats the message of m to each group, which may have lost it.
func (ps *peers) keepTelling(ctx context.Context, m protocol.CoordinatorMark) {
	var tellers sync.WaitGroup
	defer tellers.Wait()
	for _, p := range ps.all() {
		tellers.Go(func() {
			tell := func() error {
				reply, err := ps.tell(ctx, m, p)
				ps.noteReply(m, p, reply, err)
				return err
			}
			for retry(ctx, tell) && sleep.For(ctx, repeatInterval) == nil {
			}
		})
	}
}

// keepTellingUntilReleased frees a source that has missed or lost the abort. Once an operator has
// put the new cluster to another use, it no longer calls the old one.
func (ps *peers) keepTellingUntilReleased(ctx context.Context, m protocol.CoordinatorMark) {
	ctx, cancel := context.WithCancel(ctx)
	var tellers sync.WaitGroup
	tellers.Go(func() { ps.keepTelling(ctx, m) })
	ps.awaitMarks(ctx, func(m *marks) bool { return !isClosedTarget(m.target) })
	cancel()
	tellers.Wait()
	ps.problems.clear()
}

// noteReply keeps the alarm and the addresses of a group up to date.
func (ps *peers) noteReply(m protocol.CoordinatorMark, from peer, reply protocol.Reply, err error) {
	switch {
	case protocol.CodeOf(err) == protocol.CodeRefused:
		text := ps.describe(from) + " refuses the reshard: " + err.Error()
		if hasOpened(m) && !from.target {
			text += ". " + bothServeText
		}
		ps.problems.set(from, text)
		return
	case err != nil:
		return // the old cluster may have been stopped for good
	case !from.target && reply.State.Source != nil && reply.State.Source.Reopened:
		ps.problems.set(from, ps.describe(from)+": "+reopenedText(m.Plan.To.Name))
	default:
		ps.problems.set(from, "")
	}
	if len(reply.Nodes) > 0 && !slices.Equal(reply.Nodes, from.cluster(&m.Plan).Group(from.name).Nodes) {
		// The next reply repeats a record that fails.
		_, _ = ps.updateCoordinator("addresses", m.ID, func(m protocol.CoordinatorMark) (protocol.CoordinatorMark, error) {
			m.Plan = withNodes(m.Plan, from, reply.Nodes)
			return m, nil
		})
	}
}

// finishAbort ends all groups, and then commits that the reshard is aborted.
func (ps *peers) finishAbort(ctx context.Context, m protocol.CoordinatorMark) error {
	if err := ps.insistOnEach(ctx, ps.all(), ps.telling(m)); err != nil {
		return err
	}
	return ps.enterPhase(m.ID, protocol.Aborting, protocol.Aborted)
}

// enterPhase commits the last phase of a reshard, unless it has left the phase before.
func (tm *term) enterPhase(id string, before, last protocol.Phase) error {
	_, err := tm.updateCoordinator(string(last), id, func(m protocol.CoordinatorMark) (protocol.CoordinatorMark, error) {
		if m.Phase == before {
			m.Phase = last
		}
		return m, nil
	})
	return err
}

// findDecision ends the phase Unsure by asking the groups, which must include all targets.
func (ps *peers) findDecision(ctx context.Context, m protocol.CoordinatorMark, groups []peer) error {
	states, err := ps.insistOnAll(ctx, groups, func(ctx context.Context, p peer) (protocol.Reply, error) {
		return ps.send(ctx, p, inquiryFor(m, p))
	})
	if err != nil {
		return err
	}
	_, err = ps.updateCoordinator("resolve", m.ID, func(m protocol.CoordinatorMark) (protocol.CoordinatorMark, error) {
		return resolveUnsure(m, states), nil
	})
	return err
}

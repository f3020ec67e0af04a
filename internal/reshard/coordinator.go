package reshard

import (
	"context"
	"slices"
	"sync"
	"time"

	"repld/internal/kv"
	"repld/internal/reshard/protocol"
)

// The intervals at which the coordinator repeats a message that was accepted.
const (
	repeatUnfinished = time.Second
	repeatDone       = 10 * time.Second
)

// coordinatorStage returns the mark of this cluster's reshard, or the zero mark.
func (tm *term) coordinatorStage(m *marks) protocol.CoordinatorMark {
	if !m.coordinates(tm.o.Cluster) {
		return protocol.CoordinatorMark{}
	}
	return m.coordinator
}

// runCoordinator does what a committed mark calls for, until ctx ends.
func (tm *term) runCoordinator(ctx context.Context, m protocol.CoordinatorMark) {
	tm.problems.clear()
	ps := tm.peersOf(m.Plan)
	defer ps.close()
	switch m.Phase {
	case protocol.Copying, protocol.Open:
		ps.keepTelling(ctx, m, ps.all(), repeatUnfinished)
	case protocol.Done: // a target that was restored to the middle of the copy can complete it
		ps.keepTelling(ctx, m, ps.targets, repeatDone)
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
func (ps *peers) keepTelling(ctx context.Context, m protocol.CoordinatorMark, groups []peer, interval time.Duration) {
	var tellers sync.WaitGroup
	defer tellers.Wait()
	for _, p := range groups {
		tellers.Go(func() {
			for pause := backoff(0); ; {
				reply, err := ps.tell(ctx, m, p)
				wait := interval
				if err == nil {
					pause = 0
				} else if m.Phase != protocol.Done {
					wait = pause.next()
				}
				if m.Phase != protocol.Done {
					ps.noteReply(m, p, reply, err)
				}
				if !sleep(ctx, wait, nil) {
					return
				}
			}
		})
	}
}

// noteReply keeps the alarm and the addresses of a group up to date.
func (ps *peers) noteReply(m protocol.CoordinatorMark, from peer, reply protocol.Reply, err error) {
	switch {
	case protocol.CodeOf(err) == protocol.CodeRefused:
		ps.problems.set(from, ps.describe(from)+" refuses the reshard: "+err.Error())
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

// telling returns the exchange that calls tell.
func (ps *peers) telling(m protocol.CoordinatorMark) exchange {
	return func(ctx context.Context, to peer) (protocol.Reply, error) { return ps.tell(ctx, m, to) }
}

// tell brings a group in line with the committed mark m.
func (ps *peers) tell(ctx context.Context, m protocol.CoordinatorMark, to peer) (protocol.Reply, error) {
	req, ok := messageFor(m, to)
	if !ok {
		return protocol.Reply{}, errPhase(m)
	}
	reply, err := ps.send(ctx, to, req)
	switch {
	case reply.State == nil, m.Phase != protocol.Copying && m.Phase != protocol.Open:
		return reply, err
	case to.target && (m.Phase == protocol.Copying || err != nil):
		// The target has no mark, or may need the present rate and addresses.
		if begun, failed := ps.send(ctx, to, beginMessage(m)); failed != nil || m.Phase == protocol.Copying {
			return begun, failed
		}
		return ps.send(ctx, to, req)
	case to.target, m.Phase == protocol.Open:
		return reply, err
	case reply.State.Source == nil || reply.State.Source.ID != m.ID:
		return ps.attach(ctx, m, to)
	case reply.State.Source.Doubt:
		return ps.endDoubt(ctx, m.ID, to, reply.State.Origin)
	}
	return reply, err
}

func beginMessage(m protocol.CoordinatorMark) protocol.Request {
	return protocol.Request{Kind: protocol.KindBegin, ID: m.ID, Plan: &m.Plan}
}

// attach leaves the old cluster untouched unless all targets have begun.
func (ps *peers) attach(ctx context.Context, m protocol.CoordinatorMark, source peer) (protocol.Reply, error) {
	for _, target := range ps.targets {
		if _, err := ps.send(ctx, target, beginMessage(m)); err != nil {
			return protocol.Reply{}, &peerError{"wait for " + ps.describe(target), err}
		}
	}
	return ps.send(ctx, source, protocol.Request{Kind: protocol.KindAttach, ID: m.ID, To: m.Plan.Destination(source.name)})
}

// endDoubt tells a source that any seal which it lost before it got its origin is void. Only a
// record that is committed after that origin was seen proves it, so one is written in any case.
func (ps *peers) endDoubt(ctx context.Context, id string, source peer, origin protocol.Origin) (protocol.Reply, error) {
	m, err := ps.update("coordinator/confirm", func(m *marks, t *kv.Txn) error {
		if m.coordinator.ID != id || m.coordinator.Phase != protocol.Copying {
			return protocol.Errorf(protocol.CodePending, "the reshard is %s", m.coordinator.Phase)
		}
		return storeSetting(t, protocol.CoordinatorSetting, m.coordinator)
	})
	if err != nil {
		return protocol.Reply{}, err
	}
	return ps.send(ctx, source, protocol.Request{Kind: protocol.KindResume, ID: id, Attempt: m.coordinator.Attempt, Origin: origin})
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

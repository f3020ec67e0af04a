package reshard

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"repld/internal/reshard/protocol"
)

// forcedWait is how long a forced operation waits for the groups.
const forcedWait = 3 * time.Second

// patience returns a context for the wait of an operation for all groups.
func patience(ctx context.Context, force bool) (context.Context, context.CancelFunc) {
	if force {
		return context.WithTimeout(ctx, forcedWait)
	}
	return context.WithCancel(ctx)
}

// abort gives up the new cluster. With force, it does not insist that all groups hear it.
func (tm *term) abort(ctx context.Context, force bool) error {
	m, err := tm.currentReshard()
	if err != nil || m.Phase == "" {
		return cmp.Or(err, errPhase(m))
	}
	ps := tm.peersOf(m.Plan)
	defer ps.close()
	if m.Phase == protocol.Unsure && force { // the fenced targets are the proof
		if err := ps.findDecision(ctx, m, ps.targets); err != nil {
			return fmt.Errorf("%w. If that group is lost, run replctl reshard release --allow-data-loss on %s",
				err, m.Plan.From.Name)
		}
	}
	if m, err = tm.updateCoordinator("abort", m.ID, abortReshard); err != nil {
		return err
	}
	ctx, cancel := patience(ctx, force)
	defer cancel()
	switch err := ps.finishAbort(ctx, m); {
	case err == nil:
		return nil
	case force:
		return tm.enterPhase(m.ID, protocol.Aborting, protocol.Aborted)
	default:
		return fmt.Errorf("the abort is incomplete: %w", withForceAdvice(err))
	}
}

// bothServeText follows the refusal of a source after the new cluster has opened.
const bothServeText = "It may accept writes as well as the new cluster: stop one of them, and see docs/operating/reshard.md"

// retire ends the redirections of the old cluster. With force, it does without the sources that
// do not answer, and leaves their subscribers behind.
func (tm *term) retire(ctx context.Context, force bool) error {
	m, err := tm.currentReshard()
	if err != nil || !hasOpened(m) {
		return cmp.Or(err, errPhase(m))
	}
	ps := tm.peersOf(m.Plan)
	defer ps.close()
	opening, cancel := context.WithTimeout(ctx, unreachableTimeout)
	defer cancel()
	if _, err := ps.insistOnAll(opening, ps.targets, ps.telling(m)); err != nil {
		return refusef("the old cluster is still needed, because a new group is not open: %v", err)
	}
	if !force {
		if err := ps.requireNoSubscribers(ctx, m.ID); err != nil {
			return err
		}
	}
	ctx, cancel = patience(ctx, force)
	defer cancel()
	var refused atomic.Bool
	err = ps.insistOnEach(ctx, ps.sources, func(ctx context.Context, p peer) (protocol.Reply, error) {
		reply, err := ps.send(ctx, p, protocol.Request{Kind: protocol.KindRetire, ID: m.ID, Attempt: m.Attempt, To: destination(m, p)})
		if protocol.CodeOf(err) == protocol.CodeRefused {
			refused.Store(true)
		}
		return reply, err
	})
	switch {
	case refused.Load():
		return refusef("%v. %s", err, bothServeText)
	case err != nil && !force:
		return withForceAdvice(err)
	}
	return tm.enterPhase(m.ID, protocol.Open, protocol.Done)
}

func withForceAdvice(err error) error {
	return fmt.Errorf("%w. Repeat the command, with --force if that group is gone for good", err)
}

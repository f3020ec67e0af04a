package reshard

import (
	"slices"

	"repld/internal/reshard/protocol"
)

// isClosedTarget reports whether the group holds a part of a copy, or is empty after an abort.
func isClosedTarget(m protocol.TargetMark) bool {
	return m.Phase == protocol.Copying || m.Phase == protocol.Ended
}

// sealHeld returns the attempt whose seal a target has from a source, or 0 if that attempt is
// closed or there is none.
func sealHeld(m protocol.TargetMark, p protocol.Progress) protocol.Attempt {
	if p.Sealed > m.Closed {
		return p.Sealed
	}
	return 0
}

// readyFor returns the attempt whose seal the target has from all its sources, or 0.
func readyFor(m protocol.TargetMark, sources []protocol.Progress) protocol.Attempt {
	if len(sources) == 0 || slices.ContainsFunc(sources, func(p protocol.Progress) bool { return p.Sealed != sources[0].Sealed }) {
		return 0
	}
	return sealHeld(m, sources[0])
}

// nextTarget returns the mark of a target after req, given the result of readyFor. With an error,
// the mark is unchanged.
func nextTarget(m protocol.TargetMark, req protocol.Request, ready protocol.Attempt) (protocol.TargetMark, error) {
	switch {
	case req.Kind == protocol.KindEnd && m.ID == req.ID && m.Phase == protocol.Open:
		return m, refusef("the group has opened")
	case req.Kind == protocol.KindEnd:
		return endTarget(m, req.ID), nil
	case req.Kind == protocol.KindFence:
		m.Fenced = m.Fenced || m.ID == req.ID && m.Phase == protocol.Copying
		return m, nil
	case slices.Contains(m.Ended, req.ID):
		return m, errEnded
	case req.Kind == protocol.KindBegin:
		return beginTarget(m, req.ID)
	case m.ID != req.ID:
		return m, errStranger
	case req.Kind == protocol.KindOpen:
		return openTarget(m, req, ready)
	case m.Phase != protocol.Copying:
		return m, refusef("the group is %s", m.Phase)
	case req.Kind == protocol.KindResume:
		m.Closed = max(m.Closed, req.Attempt)
	case req.Kind == protocol.KindAwait && req.Attempt > 0:
		m.Closed = max(m.Closed, req.Attempt-1) // or this attempt would not have begun
	case req.Kind != protocol.KindAwait && req.Kind != protocol.KindCheck:
		return m, refusef("%s is no message for a target", req.Kind)
	}
	return m, nil
}

func beginTarget(m protocol.TargetMark, id string) (protocol.TargetMark, error) {
	switch {
	case m.ID == id:
		return m, nil
	case m.Phase == protocol.Copying || m.Phase == protocol.Open:
		return m, refusef("the group is %s as the target of another reshard", m.Phase)
	}
	return protocol.TargetMark{ID: id, Phase: protocol.Copying, Clearing: true, Ended: m.Ended}, nil
}

// openTarget leaves a target that is not ready in phase Copying.
func openTarget(m protocol.TargetMark, req protocol.Request, ready protocol.Attempt) (protocol.TargetMark, error) {
	switch {
	case m.Phase == protocol.Open:
		return m, nil
	case m.Phase != protocol.Copying:
		return m, errEnded
	case m.Fenced && !req.Force:
		return m, refusef("the group is fenced, because the coordinator may have lost records")
	case ready != req.Attempt:
		// It has lost records, and may still hold the seals of an earlier attempt.
		m.Closed = max(m.Closed, req.Attempt-1)
		return m, nil
	}
	m.Phase, m.Attempt, m.Fenced = protocol.Open, req.Attempt, false
	return m, nil
}

// endTarget clears only a copy of this reshard. Any other keys belong to clients.
func endTarget(m protocol.TargetMark, id string) protocol.TargetMark {
	m.Ended = withEnded(m.Ended, id)
	if m.ID != id || m.Phase != protocol.Copying {
		return m
	}
	return protocol.TargetMark{ID: id, Phase: protocol.Ended, Clearing: true, Ended: m.Ended}
}

// restartTarget discards the copy.
func restartTarget(m protocol.TargetMark, reason string) protocol.TargetMark {
	m.Generation, m.Clearing, m.Restarted = m.Generation+1, true, reason
	return m
}

// discardsCopy reports whether a transition must remove the keys and the cursors.
func discardsCopy(from, to protocol.TargetMark) bool {
	return to.Clearing && (from.ID != to.ID || from.Phase != to.Phase || from.Generation != to.Generation)
}

// releaseTarget lets a target that has ended and is empty serve.
func releaseTarget(m protocol.TargetMark) protocol.TargetMark {
	if m.Phase == protocol.Ended && !m.Clearing {
		m.Phase = protocol.Released
	}
	return m
}

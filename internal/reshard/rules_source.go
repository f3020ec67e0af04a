package reshard

import (
	"slices"

	"repld/internal/reshard/protocol"
)

// history is what the active knows about its log.
type history struct {
	origin protocol.Origin // the present one
	wasCut func(since protocol.Origin) bool
}

func (h history) mayLackRecords(since protocol.Origin) bool {
	return since != h.origin && h.wasCut(since)
}

// isLiveSource reports whether m belongs to a reshard that has not ended.
func isLiveSource(m protocol.SourceMark) bool { return m.Phase != "" && m.Phase != protocol.Ended }

// hasMoved reports whether the source knows that the new cluster has opened.
func hasMoved(m protocol.SourceMark) bool {
	return m.Phase == protocol.Moved || m.Phase == protocol.Retired
}

func closesForGood(k protocol.Kind) bool { return k == protocol.KindMoved || k == protocol.KindRetire }

// sealOf returns the attempt for which the source has stopped its writes, or 0.
func sealOf(m protocol.SourceMark) protocol.Attempt {
	if m.Phase == protocol.Sealed || hasMoved(m) {
		return m.Attempt
	}
	return 0
}

// sourceIn returns m as it stands in h. It precedes every transition, so that no message can renew
// the origin and thereby erase the evidence of a cut.
func sourceIn(h history, m protocol.SourceMark) protocol.SourceMark {
	if m.Phase == protocol.Attached || m.Phase == protocol.Sealed {
		m.Doubt = m.Doubt || h.mayLackRecords(m.Origin)
		m.Origin = h.origin
	}
	return m
}

// nextSource returns the mark of a source after req. With an error, the mark is unchanged.
func nextSource(m protocol.SourceMark, req protocol.Request, now protocol.Origin) (protocol.SourceMark, error) {
	switch {
	case req.Kind == protocol.KindEnd && m.ID == req.ID && m.Phase == protocol.Retired:
		return m, refusef("the group is retired")
	case req.Kind == protocol.KindEnd:
		return endSource(m, req.ID), nil
	case slices.Contains(m.Ended, req.ID):
		return m, errEnded
	case closesForGood(req.Kind) && (m.ID == req.ID || !hasMoved(m)):
		return moveSource(m, req, now), nil
	case isLiveSource(m) && m.ID != req.ID:
		return m, refusef("the group is %s in another reshard, to %s", m.Phase, m.To.Name)
	case req.Kind == protocol.KindAttach, req.Kind == protocol.KindAttached:
		return attachSource(m, req, now), nil
	case !isLiveSource(m):
		return m, errStranger
	case hasMoved(m):
		return m, refusef("the group has moved to %s", m.To.Name)
	case req.Kind == protocol.KindSeal:
		return sealSource(m, req.Attempt)
	case req.Kind == protocol.KindResume:
		return resumeSource(m, req)
	}
	return m, refusef("%s is no message for a source", req.Kind)
}

// attachSource applies attach or attached. The latter follows a committed mark, so a group that has
// none has lost records, and has served since.
func attachSource(m protocol.SourceMark, req protocol.Request, now protocol.Origin) protocol.SourceMark {
	if isLiveSource(m) {
		return m
	}
	lost := req.Kind == protocol.KindAttached
	return protocol.SourceMark{ID: req.ID, Phase: protocol.Attached, Origin: now, Doubt: lost, Reopened: lost, To: *req.To, Ended: m.Ended}
}

func sealSource(m protocol.SourceMark, n protocol.Attempt) (protocol.SourceMark, error) {
	switch {
	case m.Doubt:
		return m, refusef("the group may have lost records, and waits for the coordinator to confirm its state")
	case n <= m.Closed || n < m.Attempt:
		return m, refusef("attempt %d is over", n)
	}
	m.Phase, m.Attempt = protocol.Sealed, n
	return m, nil
}

// resumeSource applies the fact that the attempts up to req.Attempt are closed.
func resumeSource(m protocol.SourceMark, req protocol.Request) (protocol.SourceMark, error) {
	if m.Phase == protocol.Sealed && req.Attempt < m.Attempt {
		return m, refusef("the group is sealed for the later attempt %d", m.Attempt)
	}
	m.Phase, m.Closed = protocol.Attached, max(m.Closed, req.Attempt)
	// A lost seal is older than the present origin. Only a coordinator that has seen that origin
	// can know that the seal's attempt is closed.
	m.Doubt = m.Doubt && req.Origin != m.Origin
	m.Reopened = m.Reopened && m.Doubt
	return m, nil
}

// moveSource applies moved or retire. Both also close a group that has lost its mark, or has gone
// back to that of an earlier reshard.
func moveSource(m protocol.SourceMark, req protocol.Request, now protocol.Origin) protocol.SourceMark {
	if m.Phase == protocol.Retired {
		return m
	}
	next := protocol.SourceMark{ID: req.ID, Phase: protocol.Moved, Attempt: req.Attempt, Origin: now, To: *req.To, Ended: m.Ended}
	if req.Kind == protocol.KindRetire {
		next.Phase = protocol.Retired
	}
	next.Reopened = m.Reopened || !m.Doubt && (m.ID != req.ID || sealOf(m) != req.Attempt)
	return next
}

// endSource records the ID even if the group has no mark of it, so that a delayed attach is
// refused.
func endSource(m protocol.SourceMark, id string) protocol.SourceMark {
	m.Ended = withEnded(m.Ended, id)
	if m.ID != id {
		return m
	}
	return protocol.SourceMark{ID: id, Phase: protocol.Ended, Ended: m.Ended}
}

// sourceWithFile returns m after the message that the node has stored in its file, if m lacks it.
func sourceWithFile(m protocol.SourceMark, file *protocol.Request, now protocol.Origin) protocol.SourceMark {
	if file == nil || m.Phase == protocol.Moved && file.Kind == protocol.KindMoved {
		return m // the mark may have the newer addresses
	}
	m, _ = nextSource(m, *file, now) // a refusal leaves it unchanged
	return m
}

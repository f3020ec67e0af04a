package reshard

import (
	"slices"

	"repld/internal/reshard/protocol"
)

// isOver reports whether m leaves room for another reshard.
func isOver(m protocol.CoordinatorMark) bool {
	return m.Phase == "" || m.Phase == protocol.Aborted || m.Phase == protocol.Done
}

// isUndecided reports whether the new cluster may yet be opened or given up.
func isUndecided(m protocol.CoordinatorMark) bool {
	return m.Phase == protocol.Copying || m.Phase == protocol.Cutting
}

func hasOpened(m protocol.CoordinatorMark) bool {
	return m.Phase == protocol.Open || m.Phase == protocol.Done
}

// coordinatorIn is like sourceIn.
func coordinatorIn(h history, m protocol.CoordinatorMark) protocol.CoordinatorMark {
	if !isUndecided(m) {
		return m
	}
	if h.mayLackRecords(m.Origin) {
		m.Phase = protocol.Unsure
	}
	m.Origin = h.origin
	return m
}

// errPhase explains why an operation does not fit the phase of m.
func errPhase(m protocol.CoordinatorMark) error {
	switch m.Phase {
	case "":
		return refusef("this cluster has no reshard; see replctl reshard start")
	case protocol.Open, protocol.Done:
		return refusef("the new cluster has opened; to go back, see docs/operating/reshard.md")
	case protocol.Aborting:
		return refusef("the reshard is being aborted; replctl reshard abort waits for that")
	case protocol.Aborted:
		return refusef("the reshard was aborted; see replctl reshard start")
	case protocol.Unsure:
		return refusef("%s; see replctl reshard status", unsureText)
	default:
		return refusef("the new cluster has not opened; see replctl reshard cut-over")
	}
}

const unsureText = "the first group may have lost the decision to cut over, and asks all groups for it"

func beginRound(m protocol.CoordinatorMark) (protocol.CoordinatorMark, error) {
	if m.Phase != protocol.Copying {
		return m, errPhase(m)
	}
	m.Round++
	return m, nil
}

func beginAttempt(m protocol.CoordinatorMark) (protocol.CoordinatorMark, error) {
	if m.Phase != protocol.Copying {
		return m, errPhase(m)
	}
	m.Phase, m.Attempt = protocol.Cutting, m.Attempt+1
	return m, nil
}

// decideAttempt is the deciding record of attempt n. The outcome is Open or Copying.
func decideAttempt(m protocol.CoordinatorMark, n protocol.Attempt, outcome protocol.Phase) (protocol.CoordinatorMark, error) {
	if m.Phase != protocol.Cutting || m.Attempt != n {
		return m, errPhase(m)
	}
	m.Phase = outcome
	return m, nil
}

func abortReshard(m protocol.CoordinatorMark) (protocol.CoordinatorMark, error) {
	switch {
	case isUndecided(m):
		m.Phase = protocol.Aborting
	case m.Phase != protocol.Aborting && m.Phase != protocol.Aborted:
		return m, errPhase(m)
	}
	return m, nil
}

// inquiryFor returns what an unsure coordinator asks a group. The answer of a target must stay
// true, although an open from before the cut may still be on its way.
func inquiryFor(m protocol.CoordinatorMark, to peer) protocol.Request {
	if to.target {
		return protocol.Request{Kind: protocol.KindFence, ID: m.ID}
	}
	return protocol.Request{Kind: protocol.KindState, ID: m.ID}
}

// resolveUnsure finds the decision in the states of the groups. They must include the reply of
// each target to a fence.
func resolveUnsure(m protocol.CoordinatorMark, groups []protocol.GroupState) protocol.CoordinatorMark {
	if m.Phase != protocol.Unsure {
		return m
	}
	var opened, moved protocol.Attempt
	ended := false
	for _, g := range groups {
		if t := g.Target; t != nil {
			ended = ended || slices.Contains(t.Ended, m.ID)
			if t.ID == m.ID && t.Phase == protocol.Open {
				opened = t.Attempt
			}
		}
		if s := g.Source; s != nil {
			ended = ended || slices.Contains(s.Ended, m.ID)
			if s.ID == m.ID && hasMoved(*s) {
				moved, m.Plan = s.Attempt, withFeedPositions(m.Plan, s.To.Groups)
			}
		}
	}
	switch {
	case opened != 0:
		m.Phase, m.Attempt, m.Force = protocol.Open, opened, true
	case moved != 0 && !ended:
		m.Phase, m.Attempt, m.Force = protocol.Open, moved, true
	default:
		m.Phase = protocol.Aborting
	}
	return m
}

// messageFor returns what the coordinator repeats to a group in the phase of m, or false.
func messageFor(m protocol.CoordinatorMark, to peer) (protocol.Request, bool) {
	req := protocol.Request{ID: m.ID, Attempt: m.Attempt}
	switch {
	case m.Phase == protocol.Copying:
		req.Kind = protocol.KindResume
	case m.Phase == protocol.Aborting, m.Phase == protocol.Aborted:
		req.Kind = protocol.KindEnd
	case hasOpened(m) && to.target:
		req.Kind, req.Force = protocol.KindOpen, m.Force
	case m.Phase == protocol.Open:
		req.Kind, req.To = protocol.KindMoved, destination(m, to)
	default:
		return req, false
	}
	return req, true
}

// feedStart is the feed ID before all changes.
const feedStart = "0"

// destination returns the new cluster for a source that has moved. If the decision was lost with
// the feed positions, a reader must take a target's feed from its start.
func destination(m protocol.CoordinatorMark, source peer) *protocol.Cluster {
	m.Plan.To.Groups = slices.Clone(m.Plan.To.Groups)
	for i, g := range m.Plan.To.Groups {
		if g.FeedAfter == "" {
			m.Plan.To.Groups[i].FeedAfter = feedStart
		}
	}
	return m.Plan.Destination(source.name)
}

// withFeedPositions returns p with the FeedAfter of each of the targets that has one.
func withFeedPositions(p protocol.Plan, targets []protocol.Group) protocol.Plan {
	p.To.Groups = slices.Clone(p.To.Groups)
	for _, from := range targets {
		if g := p.To.Group(from.Name); g != nil && from.FeedAfter != "" {
			g.FeedAfter = from.FeedAfter
		}
	}
	return p
}

// withNodes returns p with the present nodes of a group.
func withNodes(p protocol.Plan, of peer, nodes []protocol.Node) protocol.Plan {
	c := of.cluster(&p)
	c.Groups = slices.Clone(c.Groups)
	c.Group(of.name).Nodes = nodes
	return p
}

package failover

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"repld/wal"
)

// StopInput holds everything that determines what happens if the node named by Without stops. The
// caller collects it again for each question: first the active's view, then the survey.
type StopInput struct {
	TakeoverInput
	Active     string    // the active whose view the following fields are, or ""
	Epoch      wal.Epoch // its epoch
	NotServing string    // why it cannot serve, or ""
	// Lags has an entry for each standby that streams from the active: the number of committed
	// records that it has not acknowledged.
	Lags      map[string]wal.LSN
	Suspected []string // nodes whose heartbeats the active does not receive
	// Behind has the age of the oldest record that each standby in Lags has not acknowledged.
	Behind map[string]Mono
}

// StopForecast describes what would happen if a node stopped now.
type StopForecast struct {
	// Why lists the reasons against the stop. It is empty if the group would keep its quorum and
	// commit writes, provided that an active switches over first.
	Why []string
	// Refusals has an entry for each of Why.
	Refusals []Refusal
	// Successor is the hot standby to switch over to, if the node is the active.
	Successor string
	// NeedsSwitchover is set if the node is the active and would not switch over when it stops.
	NeedsSwitchover bool
	// Unready is why the stop of another node could not rely on this one, or "".
	Unready string
}

// MayStop forecasts whether a group would keep serving if a node stopped now. It applies the rules
// of [TakeOver] (R18) to the nodes that are known to be ready; any other one counts as down.
//
// It allows one planned stop at a time. A node that sets [FailoverStatus.Stopping] before it
// collects the input excludes all others that do the same: of two such nodes, at least one sees the
// other's flag, or gets no answer from it and does not count on it.
func MayStop(p StopInput) StopForecast {
	active, why := p.confirmActive()
	if why != nil {
		return StopForecast{Why: []string{why.String()}, Refusals: []Refusal{*why}, Unready: why.String()}
	}
	o := StopForecast{Unready: p.unreadyReason(p.Without, active), NeedsSwitchover: p.Without == p.Active && !p.Meant()}
	left := p.TakeoverInput
	left.Answers = nil
	var unready []Refusal
	for _, n := range without(slices.Concat(p.Nodes, p.Witnesses), []string{p.Without}) {
		if p.Stands[n].Stopping {
			r := newRefusal(ReasonOtherStop, n+" is drained or stopping", "restart it first, or run replctl drain --cancel there")
			o.Refusals = append(o.Refusals, *r)
		}
		if why := p.unreadyReason(n, active); why != "" {
			unready = append(unready, *briefRefusal(ReasonNotReady, why, remedyAwaitNodes))
		} else {
			left.Answers = append(left.Answers, p.answer(n))
		}
	}
	if p.Members != nil && !p.Members.Settled() {
		o.Refusals = append(o.Refusals, *newRefusal(ReasonMembershipChange, "the membership is changing", "see replctl node list"))
	}
	o.Successor, why = stopBlocker(left, active)
	if why != nil {
		if len(unready) > 0 { // its remedy would be to start nodes that may be running
			fact, _, _ := strings.Cut(why.String(), "; ")
			why = briefRefusal(why.Reason, fact, remedyAwaitNodes)
		}
		o.Refusals = append(append(o.Refusals, unready...), *why)
	}
	o.Why = RefusalTexts(o.Refusals)
	return o
}

// remedyAwaitNodes is the remedy if a stop is refused because other nodes are not ready.
const remedyAwaitNodes = "start the nodes that are down, and run replctl wait on those that are not ready"

// answer returns the survey answer of node, which is not Reachable if there is none.
func (p *TakeoverInput) answer(node string) Answer {
	if i := slices.IndexFunc(p.Answers, func(a Answer) bool { return a.Node == node }); i >= 0 {
		return p.Answers[i]
	}
	return Answer{Node: node}
}

// confirmActive returns the survey answer of the active, or why its view cannot be used.
func (p *StopInput) confirmActive() (active Answer, why *Refusal) {
	active = p.answer(p.Active)
	superseded := p.Token.Epoch > p.Epoch || slices.ContainsFunc(p.Answers, func(a Answer) bool { return a.Epoch > p.Epoch })
	switch {
	case p.Active == "":
		why = newRefusal(ReasonNoActive, "this node is not connected to an active", "see replctl status")
	case !active.Reachable || active.Role != RoleActive || active.Epoch != p.Epoch || superseded:
		why = briefRefusal(ReasonNoActive, "the active is changing", "try again")
	case p.NotServing != "":
		why = briefRefusal(ReasonNoActive, fmt.Sprintf("the active %s cannot serve: %s", p.Active, p.NotServing), "see replctl status")
	}
	return active, why
}

// maxReadyAge is how far a standby that lacks committed records may be behind. Writes wait about
// that long once they depend on it. One that has them all is as fast as commits are now.
const maxReadyAge Mono = 1e9

// unreadyReason returns why the group cannot rely on node for votes and acknowledgements, or "".
func (p *StopInput) unreadyReason(node string, active Answer) string {
	a := p.answer(node)
	s, reported := p.Stands[node]
	lag, streams := p.Lags[node]
	configured := p.Stands[p.Active].Next
	switch {
	case !a.Reachable || !reported:
		return node + " does not answer"
	case !s.condition(a).CanVote():
		return node + " is " + s.Voteless
	case s.condition(a).checkDisk(node) != nil:
		return s.condition(a).checkDisk(node).Fact
	case node == p.Active:
	case slices.Contains(p.Suspected, node):
		return fmt.Sprintf("%s receives no heartbeats from %s", p.Active, node)
	case slices.Contains(p.Stands[p.Active].Unreached, node):
		return p.Active + " does not reach " + node
	case a.Epoch != p.Epoch:
		return fmt.Sprintf("%s has not reached epoch %d", node, p.Epoch)
	case p.Members != nil && (p.Members.Joins(node) || !p.Members.Incarnations[node].MayVote(a.Incarnation)):
		return node + " does not vote yet"
	case slices.Contains(p.Witnesses, node):
	case !streams || !a.Voter || a.Stateless != "":
		return node + " has not caught up"
	case lag > maxCandidateLag:
		return fmt.Sprintf("%s is %d records behind", node, lag)
	case lag > 0 && p.Behind[node] > maxReadyAge:
		return fmt.Sprintf("%s is %d ms behind", node, p.Behind[node].Milliseconds())
	case configured.K > 0 && configured.Has(node) && !active.Sync.Has(node):
		return node + " is not in the sync set yet"
	}
	return ""
}

// stopBlocker returns why the nodes that have an answer in p could not serve by themselves, or nil.
// If the active is the one that stops, it also returns its successor.
func stopBlocker(p TakeoverInput, active Answer) (successor string, why *Refusal) {
	q := newTakeoverEval(p)
	if why := q.tokenBlocker(); why != nil {
		return "", why
	}
	if p.Without != active.Node {
		return "", q.servingBlocker(active.Node, active.Sync)
	}
	o := TakeOver(p)
	candidates, refusals := o.Heirs, o.Refusals
	if !o.Meant || active.Sync.K == 0 {
		// Only a switchover keeps every write, and it needs no quorum of logs.
		candidates, refusals = nil, nil
		for _, n := range without(p.Nodes, []string{p.Without}) {
			if why := q.blocker(n, (*takeoverEval).successorBlocker); why != nil {
				refusals = append(refusals, *why)
			} else {
				candidates = append(candidates, n)
			}
		}
	}
	// Writes pause until the target of a switchover has applied its log.
	for _, n := range q.rank(candidates, func(a Answer) wal.LSN { return a.Applied }) {
		refusal := q.checkLead(n, AtShutdown)
		if refusal == nil {
			return n, nil
		}
		refusals = append(refusals, *refusal)
	}
	if len(refusals) == 0 {
		return "", briefRefusal(ReasonOnlyNode, "there is no other data node", "add a data node, or stop this one without a drain")
	}
	return "", &refusals[0]
}

// successorBlocker returns why node could not serve after a switchover to it, or nil.
func (q *takeoverEval) successorBlocker(node string) *Refusal {
	return cmp.Or(q.nodeBlocker(node), q.servingBlocker(node, q.Stands[node].Next))
}

// servingBlocker returns why node, as the active with the given sync set, would lose its lease or
// could not commit writes. It returns nil if the node would serve.
func (q *takeoverEval) servingBlocker(node string, sync wal.SyncSet) *Refusal {
	check := func(q *takeoverEval) *Refusal { return q.quorumBlocker(node, sync) }
	if !q.Meant() { // it may need no lease
		return check(q)
	}
	return q.checkInTime(node, check)
}

// quorumBlocker is like servingBlocker, but counts on every node that answers.
func (q *takeoverEval) quorumBlocker(node string, sync wal.SyncSet) *Refusal {
	present := func(n string) bool { return q.answers[n].Reachable }
	if t := q.Members.tally(node, q.voters(), q.Away, present); q.Meant() && !t.won {
		fact := fmt.Sprintf("%s would lose its lease: %d of %d voters left, %d required", node, t.support, len(t.voters)+1, t.quorum())
		return newRefusal(ReasonNoQuorum, fact, "add a voter")
	}
	left := slices.DeleteFunc(without(sync.Members, []string{node}), func(n string) bool { return !present(n) })
	if len(left) < sync.K && !q.Stands[node].Shrink {
		fact := fmt.Sprintf("%s could not commit writes: they need %d synchronous standbys, and %d would be left", node, sync.K, len(left))
		return newRefusal(ReasonTooFewStandbys, fact, q.remedyTooFewStandbys(sync.K))
	}
	return nil
}

package failover

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// remedyLateVoters is the remedy if answers take longer than the lease allows.
const remedyLateVoters = "shorten the round trip, or set failover.lease and heartbeat.suspect " +
	"to five times its length on every node"

// checkInTime applies check to all nodes that answer, and then to those whose answers reach node in
// time for an election and a lease (R34).
func (q *takeoverEval) checkInTime(node string, check func(*takeoverEval) *Refusal) *Refusal {
	if why := check(q); why != nil {
		return why
	}
	left := &takeoverEval{TakeoverInput: q.TakeoverInput, answers: maps.Clone(q.answers)}
	var late []string
	for _, n := range slices.Sorted(maps.Keys(q.Stands[node].Late)) {
		if q.answers[n].Reachable {
			delete(left.answers, n)
			late = append(late, n)
		}
	}
	if len(late) == 0 || check(left) == nil {
		return nil
	}
	return newRefusal(ReasonNoQuorum, q.describeLate(node, late), remedyLateVoters)
}

// lacksTimelyMajority reports whether node, as the active, would get no lease because voters answer
// it too late. No promotion helps then.
func (q *takeoverEval) lacksTimelyMajority(node string) bool {
	late := q.Stands[node].Late
	inTime := func(voter string) bool { return q.answers[voter].Reachable && late[voter] == 0 }
	return len(late) > 0 && q.Meant() && !q.Members.tally(node, q.voters(), q.Away, inTime).won
}

// describeLate says which of voters answer node too late, or returns "" if none does.
func (p *TakeoverInput) describeLate(node string, voters []string) string {
	var facts []string
	for _, v := range voters {
		if took, late := p.Stands[node].Late[v]; late {
			const format = "%s answers %s after %d ms, which is too late for a vote"
			facts = append(facts, fmt.Sprintf(format, v, node, took.Milliseconds()))
		}
	}
	return strings.Join(facts, ", and ")
}

// describeLateness is describeLate for the first data node that any of voters answers too late.
func (p *TakeoverInput) describeLateness(voters []string) string {
	for _, n := range p.Nodes {
		if late := p.describeLate(n, voters); late != "" {
			return late
		}
	}
	return ""
}

// isLate reports whether voter runs, but is too far from a data node. It may then miss a survey.
func (p *TakeoverInput) isLate(voter string) bool {
	return p.describeLateness([]string{voter}) != ""
}

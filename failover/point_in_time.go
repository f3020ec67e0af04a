package failover

import "fmt"

// decidePointInTime turns the plan into a point-in-time promotion to the candidate's Cut. Only the
// starting position changes. The rest of R5 still applies: the same number of nodes must fence the
// old epoch (R2), or the old active could keep acknowledging writes.
func (q *ruleEval) decidePointInTime() {
	self := q.answers[q.Candidate]
	if q.Cut == nil {
		if self.Held {
			fact := q.Candidate + " is held: an operator has paused applying"
			q.block(newRefusal(ReasonHeld, fact, "release it, or promote it to a point in time"))
		}
		return
	}
	c, p := *q.Cut, &q.plan
	if self.Position.Epoch < p.Target.Epoch {
		// Consent overrides this: a held node may be unable to follow without losing its state.
		fact := fmt.Sprintf("the log of %s ends in epoch %d and the log of %s in epoch %d: their common prefix is not known until %[1]s "+
			"follows the newer log", q.Candidate, self.Position.Epoch, p.Source, p.Target.Epoch)
		r := newRefusal(ReasonUnproven, fact, "wait until "+q.Candidate+" follows the newer log")
		r.text = fact + "; if it cannot, repeat the command with --allow-data-loss"
		q.requireConsent(r)
	}
	switch {
	case self.Position.LSN < c.LSN || c.LSN < c.At.LSN:
		fact := fmt.Sprintf("the log of %s ends at LSN %d, before LSN %d", q.Candidate, self.Position.LSN, c.LSN)
		q.block(briefRefusal(ReasonTargetNotReached, fact, "choose an earlier target, or use a node that has those records"))
	case self.Applied > c.At.LSN:
		fact := fmt.Sprintf("%s has already applied LSN %d, which is after the target LSN %d, and effects are never undone",
			q.Candidate, self.Applied, c.LSN)
		q.block(newRefusal(ReasonTargetApplied, fact, "use a node that is further behind, or restore a backup"))
	}
	p.Cut = &c
}

// concludePointInTime completes an allowed point-in-time plan. The loss includes the records that
// other nodes have after the cut. Each node quarantines its own.
func (q *ruleEval) concludePointInTime() {
	p := &q.plan
	end := p.Target.LSN
	for _, a := range q.Answers {
		if a.Reachable {
			end = max(end, a.Position.LSN)
		}
	}
	unknown := p.Loss.Unknown
	p.Source, p.Target = q.Candidate, p.Cut.At
	p.Loss = Loss{From: p.Cut.LSN + 1, To: end, Unknown: unknown}
	p.Consented = true
	if end <= p.Cut.LSN {
		p.Loss = Loss{Unknown: unknown}
		if unknown {
			p.Loss.From = p.Cut.LSN + 1
		}
	}
	p.Reasons = append(p.Reasons, fmt.Sprintf("the history ends at LSN %d (%s); quarantined: %s", p.Cut.LSN, p.Cut.Why, p.Loss))
}

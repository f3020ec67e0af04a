package failover

import (
	"fmt"

	"repld/wal"
)

// stepCandidate runs the stages of R5: survey, token, fence, fast-forward, epoch start and replay.
// Clients are admitted only at the end, when the epoch-start record is committed and everything
// before it is applied (R7).
func (m *Machine) stepCandidate(ev Event) {
	switch ev := ev.(type) {
	case SurveyDone:
		m.onSurveyDone(ev)
	case TokenWon:
		m.onTokenWon(ev)
	case TokenLost:
		if m.acceptCompletion(m.wait, stageToken, ev.Attempt, ev) {
			m.setPendingStage(stageSurvey) // nothing was granted, so fail without side effects
			m.failPromotion(fmt.Errorf("could not acquire the token for epoch %d: %w", m.promotion.plan.Epoch, ev.Err))
		}
	case FenceDone:
		m.onFenceDone(ev)
	case FastForwardDone:
		m.fastForwardDone(ev)
	case EpochStarted:
		m.onEpochStarted(ev)
	case ReplayDone:
		m.onReplayDone(ev)
	case PromoteRequested:
		m.emit(Report{ID: ev.ID, Err: fmt.Errorf("promotion: %w: another promotion is in stage %s", ErrBusy, m.wait.stage)})
	case SwitchoverRequested:
		m.emit(Report{ID: ev.ID, Err: ErrNotActive})
	case DemoteRequested:
		m.abortPromotion(fmt.Errorf("%w: demoted: %s", ErrFenced, ev.Reason), stepDownPlan{epoch: m.epoch, reports: []Report{{ID: ev.ID}}})
	case HigherEpochSeen:
		m.higherEpochAsCandidate(ev)
	case StoreFailed:
		m.becomeFailed(ev.Err, Report{ID: m.promotion.id})
	default:
		m.ignore(ev, "this node is a candidate")
	}
}

func (m *Machine) onSurveyDone(ev SurveyDone) {
	if !m.acceptCompletion(m.wait, stageSurvey, ev.Attempt, ev) {
		return
	}
	if ev.Err != nil {
		m.failPromotion(fmt.Errorf("survey: %w", ev.Err))
		return
	}
	p := &m.promotion
	p.token = ev.Token
	p.plan = Decide(m.decisionInput(ev.Answers, 0, p.next))
	if !p.plan.Allowed {
		m.failPromotion(&RefusedError{Plan: p.plan, Phase: string(stageSurvey)})
		return
	}
	m.setPendingStage(stageToken)
	m.reportProgress("epoch %d: taking the token", p.plan.Epoch)
	m.emit(AcquireToken{Attempt: m.attempt, Rev: ev.Token.Rev,
		First: p.plan.Bootstrap && p.plan.Loss == (Loss{}),
		Record: Record{Epoch: p.plan.Epoch, Holder: m.o.Node, Sync: p.plan.Next, Reason: p.options.Reason,
			History: p.plan.History, Forgotten: p.plan.Forgotten}})
}

func (m *Machine) decisionInput(answers []Answer, fenced wal.Epoch, next wal.SyncSet) DecisionInput {
	o := m.promotion.options
	return DecisionInput{Candidate: m.o.Node, Nodes: m.promotion.nodes, Answers: answers, Token: m.promotion.token, Shared: m.o.Shared,
		Next: next, Vacant: o.Vacant, Shrink: o.Shrink, Fenced: fenced, AllowDataLoss: o.AllowDataLoss, Unproven: o.Unproven, Above: o.Above,
		Bootstrap: o.Bootstrap, Cut: o.Cut}
}

func (m *Machine) onTokenWon(ev TokenWon) {
	if !m.acceptCompletion(m.wait, stageToken, ev.Attempt, ev) {
		return
	}
	p := &m.promotion
	m.epoch = p.plan.Epoch
	m.setPendingStage(stageFence)
	m.reportProgress("epoch %d: fencing the other nodes", m.epoch)
	m.emit(FencePeers{Attempt: m.attempt, Epoch: m.epoch, Next: p.plan.Next})
}

func (m *Machine) onFenceDone(ev FenceDone) {
	if m.wait.stage != stageFence || m.wait.attempt != ev.Attempt {
		m.staleFenceDone(ev)
		return
	}
	if ev.Err != nil {
		m.failPromotion(fmt.Errorf("fence: %w", ev.Err))
		return
	}
	p := &m.promotion
	surveyed := p.plan
	p.plan = Decide(m.decisionInput(ev.Answers, m.epoch, p.plan.Next))
	if p.plan.Bootstrap && p.plan.Loss == (Loss{}) {
		p.plan.Loss = surveyed.Loss // only the survey shows what the archive and the token knew
	}
	if !p.plan.Allowed {
		m.failPromotion(&RefusedError{Plan: p.plan, Phase: string(stageFence)})
		return
	}
	if p.plan.Source == m.o.Node {
		m.startEpoch()
		return
	}
	m.setPendingStage(stageFastForward)
	m.reportProgress("epoch %d: copying the log of %s up to LSN %d", m.epoch, p.plan.Source, p.plan.Target.LSN)
	m.emit(FastForward{Attempt: m.attempt, From: p.plan.Source, To: p.plan.Target})
}

// staleFenceDone handles the FenceDone of an attempt that has ended. A canceled job still runs, so
// it may have stopped replication after the machine asked to resume it. The machine therefore
// repeats its last FollowActive, unless the current attempt has stopped replication on purpose.
func (m *Machine) staleFenceDone(ev FenceDone) {
	m.ignore(ev, fmt.Sprintf("attempt %d is over", ev.Attempt))
	if m.role == RoleStandby || m.wait.stage == stageSurvey || m.wait.stage == stageToken {
		m.emit(m.lastFollow)
	}
}

func (m *Machine) fastForwardDone(ev FastForwardDone) {
	if !m.acceptCompletion(m.wait, stageFastForward, ev.Attempt, ev) {
		return
	}
	if ev.Err != nil {
		m.failPromotion(fmt.Errorf("fast-forward from %s: %w", m.promotion.plan.Source, ev.Err))
		return
	}
	m.startEpoch()
}

func (m *Machine) startEpoch() {
	p := &m.promotion
	m.setPendingStage(stageEpochStart)
	m.reportProgress("epoch %d: committing its first record", m.epoch)
	start := wal.EpochStart{Epoch: m.epoch, Holder: m.o.Node, Sync: p.plan.Next,
		Reason: p.options.Reason, Previous: p.plan.Target, LostFrom: p.plan.Loss.From, LostTo: p.plan.Loss.To}
	if c := p.plan.Cut; c != nil {
		start.CutAt, start.Cut = c.LSN, c.Why
	}
	m.emit(StartEpoch{Attempt: m.attempt, Start: start})
}

func (m *Machine) onEpochStarted(ev EpochStarted) {
	if !m.acceptCompletion(m.wait, stageEpochStart, ev.Attempt, ev) {
		return
	}
	if ev.Err != nil {
		m.failPromotion(fmt.Errorf("start of epoch %d: %w", m.epoch, ev.Err))
		return
	}
	m.promotion.start = ev.LSN
	m.setPendingStage(stageReplay)
	m.reportProgress("epoch %d: replaying up to LSN %d", m.epoch, ev.LSN)
	m.emit(Replay{Attempt: m.attempt})
}

func (m *Machine) onReplayDone(ev ReplayDone) {
	if !m.acceptCompletion(m.wait, stageReplay, ev.Attempt, ev) {
		return
	}
	if ev.Err != nil {
		m.failPromotion(fmt.Errorf("replay: %w", ev.Err))
		return
	}
	m.becomeActive()
}

func (m *Machine) higherEpochAsCandidate(ev HigherEpochSeen) {
	// This node's own grant may be reported before TokenWon arrives. A later epoch in its own name
	// belongs to a run that the node has no memory of.
	if ev.Epoch <= m.epoch || ev.Holder == m.o.Node && m.epoch == 0 {
		m.ignore(ev, "not above the epoch of this candidate")
		return
	}
	err := fmt.Errorf("%w: epoch %d was given to %s meanwhile", ErrFenced, ev.Epoch, ev.Holder)
	m.abortPromotion(err, stepDownPlan{follow: ev.Holder, epoch: ev.Epoch})
}

func (m *Machine) failPromotion(err error) { m.abortPromotion(err, stepDownPlan{epoch: m.epoch}) }

// abortPromotion fails the promotion with err and makes the node a standby again. It passes through
// the fenced role if a writer may be running. Before winning the token the node has not stopped
// following, so replication is left alone unless d names a node to follow.
func (m *Machine) abortPromotion(err error, d stepDownPlan) {
	report := Report{ID: m.promotion.id, Result: Result{Epoch: m.epoch, Plan: m.promotion.plan}, Err: err}
	if m.wait.stage == stageEpochStart || m.wait.stage == stageReplay {
		d.reports = append([]Report{report}, d.reports...)
		m.becomeFenced("promotion failed: "+err.Error(), d)
		return
	}
	// An interrupted token stage may have granted the epoch, which also ends the old active's
	// stream.
	undisturbed := m.wait.stage == stageSurvey && d.follow == ""
	m.becomeStandby("promotion failed: " + err.Error())
	if !undisturbed {
		m.follow(d.follow, d.epoch)
	}
	m.emit(report)
	for _, r := range d.reports {
		m.emit(r)
	}
}

func (m *Machine) reportProgress(format string, args ...any) {
	m.emit(Tell{ID: m.promotion.id, Text: fmt.Sprintf(format, args...)})
}

package failover

import (
	"fmt"
	"slices"
)

// A switchover pauses writes and waits until all records are committed and durable on the target.
// The target then promotes itself with this node's grant. Until it has granted the higher epoch,
// this node can resume writes, and does so on any failure.

func (m *Machine) beginSwitchover(ev SwitchoverRequested) {
	s := &m.switchover
	if ev.Nodes == nil {
		ev.Nodes = m.o.Nodes
	}
	switch {
	case s.wait.stage != stageNone:
		m.emit(Report{ID: ev.ID, Err: fmt.Errorf("switchover to %s: %w", s.to, ErrBusy)})
		return
	case ev.To == m.o.Node || !slices.Contains(ev.Nodes, ev.To):
		m.emit(Report{ID: ev.ID, Err: fmt.Errorf("switchover to %q: %w: not another data node", ev.To, ErrInvalid)})
		return
	}
	m.attempt++
	*s = switchover{id: ev.ID, to: ev.To, reason: ev.Reason, wait: pendingStage{stage: stageDrain, attempt: m.attempt}}
	m.emit(PauseWrites{}, Tell{ID: s.id, Text: "writes are paused"}, Drain{Attempt: m.attempt, To: s.to})
}

func (m *Machine) onDrained(ev Drained) {
	s := &m.switchover
	if !m.acceptCompletion(s.wait, stageDrain, ev.Attempt, ev) {
		return
	}
	if ev.Err != nil {
		m.failSwitchover(fmt.Errorf("drain: %w", ev.Err))
		return
	}
	s.wait = pendingStage{stage: stageHandOver, attempt: ev.Attempt}
	m.emit(Tell{ID: s.id, Text: fmt.Sprintf("%s has everything up to LSN %d", s.to, ev.Position.LSN)},
		HandOver{Attempt: ev.Attempt, To: s.to, At: ev.Position, Reason: s.reason})
}

// onHandedOver completes a switchover. It may run in any role, because the higher epoch may have
// been seen first.
func (m *Machine) onHandedOver(ev HandedOver) {
	s := m.switchover
	if !m.acceptCompletion(s.wait, stageHandOver, ev.Attempt, ev) {
		return
	}
	if ev.Err != nil {
		m.failSwitchover(fmt.Errorf("hand-over to %s: %w", s.to, ev.Err))
		return
	}
	m.switchover = switchover{}
	r := Report{ID: s.id, Result: Result{Epoch: ev.Epoch}}
	switch {
	case m.role == RoleActive:
		m.becomeFenced(fmt.Sprintf("switchover to %s in epoch %d", s.to, ev.Epoch), stepDownPlan{follow: s.to, epoch: ev.Epoch, reports: []Report{r}})
	case m.role == RoleFenced && m.stepDown.failed == nil:
		m.stepDown.reports = append(m.stepDown.reports, r)
	default:
		m.emit(r)
	}
}

// failSwitchover resumes writes if this node still holds its epoch. The target may still be
// promoting itself. Like any promotion, that fences this node if it succeeds (R4).
func (m *Machine) failSwitchover(err error) {
	s := m.switchover
	m.switchover = switchover{}
	m.emit(Cancel{Attempt: s.wait.attempt})
	if m.role == RoleActive {
		m.emit(ResumeWrites{})
	} else {
		err = fmt.Errorf("%w: this node has already stepped down: %w", ErrFenced, err)
	}
	if s.wait.stage == stageHandOver {
		err = &HandOverError{Err: err}
	}
	m.emit(Report{ID: s.id, Err: err})
}

// cancelSwitchover cancels any switchover in progress and returns its report for the caller to fill
// in.
func (m *Machine) cancelSwitchover() []Report {
	s := m.switchover
	if s.wait.stage == stageNone {
		return nil
	}
	m.switchover = switchover{}
	m.emit(Cancel{Attempt: s.wait.attempt})
	return []Report{{ID: s.id}}
}

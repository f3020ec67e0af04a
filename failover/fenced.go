package failover

import "fmt"

// becomeFenced stops the writer; d describes what to do afterwards. Clients are closed first, so
// that no write is accepted while the writer drains.
func (m *Machine) becomeFenced(reason string, d stepDownPlan) {
	m.become(RoleFenced, reason)
	m.stepDown = d
	m.attempt++
	m.setPendingStage(stageStopWriter)
	m.emit(CloseClients{Reason: reason}, StopWriter{Attempt: m.attempt})
}

// becomeFailed steps down and exits the process. After a failed sync, nothing may be acknowledged
// or retried (R10).
func (m *Machine) becomeFailed(err error, reports ...Report) {
	for i := range reports {
		reports[i].Err = fmt.Errorf("%w: %w", ErrFailed, err)
	}
	m.becomeFenced("storage failed: "+err.Error(), stepDownPlan{failed: err})
	for _, r := range reports {
		m.emit(r)
	}
	m.emit(Exit{Err: err})
}

func (m *Machine) stepFenced(ev Event) {
	switch ev := ev.(type) {
	case WriterStopped:
		m.onWriterStopped(ev)
	case PromoteRequested:
		m.emit(Report{ID: ev.ID, Err: m.fencedError()})
	case SwitchoverRequested:
		m.emit(Report{ID: ev.ID, Err: m.fencedError()})
	case DemoteRequested:
		if m.stepDown.failed != nil {
			m.emit(Report{ID: ev.ID, Err: m.fencedError()})
			return
		}
		m.stepDown.reports = append(m.stepDown.reports, Report{ID: ev.ID})
	case HigherEpochSeen:
		if ev.Epoch >= m.stepDown.epoch && ev.Holder != m.o.Node {
			m.stepDown.follow, m.stepDown.epoch = ev.Holder, ev.Epoch
		}
	case StoreFailed:
		if m.stepDown.failed != nil {
			m.ignore(ev, "storage failed before")
			return
		}
		m.becomeFailed(ev.Err, append(m.stepDown.reports, m.cancelSwitchover()...)...)
	default:
		m.ignore(ev, "this node is fenced")
	}
}

func (m *Machine) fencedError() error {
	if m.stepDown.failed != nil {
		return fmt.Errorf("%w: %w", ErrFailed, m.stepDown.failed)
	}
	return fmt.Errorf("stepping down: %w", ErrBusy)
}

func (m *Machine) onWriterStopped(ev WriterStopped) {
	if !m.acceptCompletion(m.wait, stageStopWriter, ev.Attempt, ev) {
		return
	}
	m.wait = pendingStage{}
	if m.stepDown.failed != nil {
		return
	}
	if ev.Err != nil {
		m.onWriterStopFailed(fmt.Errorf("stop writer: %w", ev.Err))
		return
	}
	d := m.stepDown
	m.becomeStandby("the writer has stopped")
	m.follow(d.follow, d.epoch)
	for _, r := range d.reports {
		m.emit(r)
	}
}

// onWriterStopFailed exits the process, which is the only sure way to end a writer that could not
// be stopped and may still write.
func (m *Machine) onWriterStopFailed(err error) {
	if m.stepDown.failed != nil {
		return // already exiting
	}
	reports := append(m.stepDown.reports, m.cancelSwitchover()...)
	m.stepDown = stepDownPlan{failed: err}
	for _, r := range reports {
		r.Err = fmt.Errorf("%w: %w", ErrFailed, err)
		m.emit(r)
	}
	m.emit(Exit{Err: err})
}

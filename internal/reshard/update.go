package reshard

import (
	"errors"
	"time"

	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/internal/reshard/protocol"
)

// complete adds to stored marks what this active knows besides: a cut of the history, and its file.
func (tm *term) complete(m *marks) {
	reopened := m.source.Reopened
	m.source = sourceWithFile(sourceIn(tm.history, m.source), tm.file.Load().message, tm.history.origin)
	if tm.guarded {
		m.source.Reopened = reopened
	}
	m.coordinator = coordinatorIn(tm.history, m.coordinator)
}

// change edits the marks within a record, and may run several times. If it returns a
// *protocol.Error, it must have changed neither m nor t.
type change func(m *marks, t *kv.Txn) error

func unchanged(*marks, *kv.Txn) error { return nil }

// update commits a change of the marks, publishes them and returns them. It writes no record if
// nothing changes, but waits until what it has read is committed. That also holds for a refusal,
// which is the only error that comes with marks.
func (tm *term) update(step string, edit change) (*marks, error) {
	tm.o.Step(step + "/before")
	m, err := tm.updateInTurn(edit)
	if m != nil {
		tm.o.Step(step + "/after")
	}
	return m, err
}

// updateInTurn holds tm.updating throughout, so that a late thaw cannot follow a newer freeze.
func (tm *term) updateInTurn(edit change) (*marks, error) {
	if tm.updating.LockContext(tm.ctx) != nil {
		return nil, errRoleChanged
	}
	defer tm.updating.Unlock()
	var m marks
	var refusal error
	err := tm.submit(func(seq backend.Sequence) error {
		err := record(seq, func(t *kv.Txn) (err error) {
			m, refusal, err = tm.evaluate(t, edit)
			if gate := m.gate(); err == nil && gate != nil {
				// Before the append, so that no standby gets a lease once it is applied (R32).
				tm.gate.CompareAndSwap(nil, gate)
			}
			return err
		})
		if err == nil && m.gate() != nil {
			// The sequencer is still locked, so no write and no later read follows the record.
			seq.(backend.Freezer).Freeze()
		}
		return err
	})
	if err != nil {
		tm.requestSettle() // the group stays as closed as it is until the outcome is known
		return nil, err
	}
	tm.publish(&m)
	return &m, refusal
}

// evaluate applies edit to the marks in t.
func (tm *term) evaluate(t *kv.Txn, edit change) (m marks, refusal, err error) {
	stored, err := readMarks(t)
	if err != nil {
		return m, nil, err
	}
	m = stored
	tm.complete(&m)
	if refusal = edit(&m, t); refusal != nil && protocol.CodeOf(refusal) == "" {
		return m, nil, refusal
	}
	t.CountAsDeletion() // a full disk must not keep a source sealed
	return m, refusal, errors.Join(tm.storeTargetEffects(t, &stored, &m), m.store(t, &stored))
}

func (tm *term) publish(m *marks) {
	tm.mu.Lock()
	defer tm.mu.Unlock()
	if tm.term.Load() != tm {
		return
	}
	logChanges(tm.o.Logger, tm.marks.Load(), m)
	tm.publishLocked(m)
}

func (tm *term) requestSettle() {
	select {
	case tm.unsettled <- struct{}{}:
	default:
	}
}

// settle commits and publishes the marks as they are. It returns false if the term ends first.
func (tm *term) settle() bool {
	return retry(tm.ctx, func() error {
		_, err := tm.update("group/settle", unchanged)
		return err
	})
}

// write commits a record that leaves the marks unchanged.
func (tm *term) write(step string, fn func(*kv.Txn) error) error {
	tm.o.Step(step + "/before")
	err := tm.submit(func(seq backend.Sequence) error { return record(seq, fn) })
	if err == nil {
		tm.o.Step(step + "/after")
	}
	return err
}

// submit runs fn in the sequencer, unless the term has ended. It takes no context, because a caller
// that left early would make the outcome unknown.
func (tm *term) submit(fn func(backend.Sequence) error) error {
	err := tm.o.Run(tm.ctx, func(seq backend.Sequence) error {
		if tm.ctx.Err() != nil {
			return errRoleChanged
		}
		return fn(seq)
	})
	if err != nil && !tm.o.Active() {
		return errRoleChanged
	}
	return err
}

// record evaluates fn at a time at which no key has expired: only a source expires keys.
func record(seq backend.Sequence, fn func(*kv.Txn) error) error {
	return seq.Record(time.UnixMilli(1), func(t *kv.Txn) error {
		t.AllowWhileFrozen()
		return fn(t)
	})
}

package writes

import (
	"time"

	"repld/internal/kv"
)

// RaiseOlderState appends a record that raises the state to [kv.MinWriteVersion], if an earlier
// release has left it below. It is called like [Sequencer.WriteFirst], and before that.
func (s *Sequencer) RaiseOlderState(now time.Time) error {
	return s.WriteFirst(now, func(t *kv.Txn) error {
		if !s.mu.overlay.NeedsRaise() {
			return nil
		}
		return t.RaiseFormatTo(kv.MinWriteVersion)
	})
}

// WriteFirst appends the record of fn, if it has effects. It must be called between
// [Sequencer.StartEpoch] and [Sequencer.AdmitWrites], so that the record precedes every write of
// the epoch.
//
// It does not wait for the commit. Like the start of the epoch, the record must change no key and
// be small, because it is also written if the sequencer is frozen, or the disk or the size limit is
// full.
func (s *Sequencer) WriteFirst(now time.Time, fn func(*kv.Txn) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.gate == gateClosed {
		return nil
	}
	t := s.mu.overlay.Begin(now)
	defer t.Abort()
	if err := fn(t); err != nil || !t.Changed() {
		return err
	}
	if err := t.CountBytes(); err != nil {
		return err
	}
	effects := t.EffectParts()
	lsn, err := s.mu.batch.append(t.RecordKind(), effects)
	if err != nil {
		return err
	}
	t.Commit(lsn)
	s.quiescence.Wake()
	return nil
}

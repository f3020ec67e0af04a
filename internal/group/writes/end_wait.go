package writes

import (
	"repld/internal/redis/backend"
	"repld/wal"
)

// EndWait implements backend.Backend.
//
// A timeout says that the keys had no data. That is true only if the records that the command saw
// when it blocked commit, and if no other active has filled the keys (R14). It is therefore
// reported like the result of a submission. A cancellation says nothing, and overtakes that.
func (s *Sequencer) EndWait(w *backend.Waiter, why error) bool {
	s.mu.Lock()
	blocked := s.mu.waits.Remove(w)
	var ready []waiter
	if blocked {
		s.endingWaits.Store(w, nil)
	}
	if blocked && why != backend.ErrWaitCanceled {
		report := func(_ wal.LSN, err error) { s.reportEnd(w, err) }
		ended := waiter{lsn: w.Seen, done: report, epoch: s.mu.epoch, ended: why, client: true}
		ready = s.replies.enqueue(inflightWrite{}, []waiter{ended})
	}
	s.mu.Unlock()
	if why == backend.ErrWaitCanceled {
		return s.reportEnd(w, why)
	}
	s.replies.answer(ready)
	return blocked
}

// reportEnd calls w.Done and returns true, unless that was done already.
func (s *Sequencer) reportEnd(w *backend.Waiter, err error) bool {
	_, due := s.endingWaits.LoadAndDelete(w)
	if due {
		w.Done(0, err)
	}
	return due
}

package writes

import (
	"repld/internal/redis/backend"
	"repld/wal"
)

// Confirmer shows that no other node had become the active when a client's request arrived (R14).
// A commit alone does not: the request may have written nothing, or k may be too small.
type Confirmer interface {
	// HasAcked reports whether a request that has appended the record lsn needs no confirmation.
	HasAcked(lsn wal.LSN) bool
	// Needed reports whether any request does.
	Needed() bool
	// Confirm calls done once, possibly before it returns. Neither of them blocks.
	Confirm(epoch wal.Epoch, done func(confirmed bool))
}

// SetConfirmer makes the submissions of clients wait for c. Call it before the first of them.
func (s *Sequencer) SetConfirmer(c Confirmer) { s.replies.confirmer = c }

// answer completes waiters whose records are applied, once they are confirmed. It clears the list.
// The caller must hold no lock.
func (a *replyQueue) answer(list []waiter) {
	for i := range list {
		if w := &list[i]; a.needsConfirmation(w) {
			a.answerWhenConfirmed(*w)
		} else {
			w.done(w.lsn, w.ended)
			a.unanswered.Add(-1)
		}
	}
	clear(list)
}

func (a *replyQueue) needsConfirmation(w *waiter) bool {
	if !w.client || a.confirmer == nil || !a.confirmer.Needed() {
		return false
	}
	// Another's record may have been acknowledged before this request arrived.
	return !w.wrote || !a.confirmer.HasAcked(w.lsn)
}

func (a *replyQueue) answerWhenConfirmed(w waiter) {
	a.confirmer.Confirm(w.epoch, func(confirmed bool) {
		if !confirmed {
			a.fail([]waiter{w})
			return
		}
		w.done(w.lsn, w.ended)
		a.unanswered.Add(-1)
	})
}

// fail completes waiters that were not committed or not confirmed, and clears the list. The caller
// must hold no lock.
func (a *replyQueue) fail(list []waiter) {
	for _, w := range list {
		err := backend.ErrUnknown
		if w.ended != nil {
			err = backend.ErrWaitUnconfirmed
		}
		w.done(w.lsn, err)
		a.unanswered.Add(-1)
	}
	clear(list)
}

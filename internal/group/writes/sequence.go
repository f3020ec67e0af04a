package writes

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"repld/internal/base/writelimit"
	"repld/internal/kv"
	"repld/internal/redis/backend"
	"repld/wal"
)

// sequence is the backend.Sequence of the evaluation that holds the sequencer's lock.
type sequence struct {
	s       *Sequencer
	client  bool     // the submission comes from a client
	wrote   bool     // a record of this submission is in the log
	bytes   int64    // of its records
	err     error    // first failure to append; nothing more is written after it
	blocked bool     // the submission blocks, and is answered through its waiter
	serving bool     // blocked commands are being served
	replies []waiter // the served commands, followed by the submission itself

	canceled []*backend.Waiter // by Freeze; they are told once the lock is released
}

// Record implements backend.Sequence: one atomic record.
func (b *sequence) Record(now time.Time, fn func(*kv.Txn) error) error {
	if b.err != nil {
		return b.err
	}
	t := b.s.mu.overlay.Begin(now)
	if b.client || b.serving {
		t.GuardData(b.s.CheckDataWrite)
	}
	err := evaluate(t, fn)
	if err == nil && t.ChangesData() { // a command has asked already, but restore --keys has not
		err = t.CheckDataWrite()
	}
	if err == nil {
		err = b.checkSizeLimit(t)
	}
	if err == nil && b.s.CheckRecord != nil {
		err = b.s.CheckRecord(t)
	}
	var effects wal.Parts
	if err == nil {
		effects = t.EffectParts()
	}
	if err = cmp.Or(t.Missed(), err); err != nil || effects == nil {
		t.Abort()
		return err
	}
	if err := b.checkFrozen(t); err != nil {
		t.Abort()
		return err
	}
	if err := b.s.disk.admit(t, effects.Len()); err != nil {
		t.Abort()
		return err // nothing of this record is written
	}
	lsn, err := b.append(t.RecordKind(), effects)
	if err != nil {
		t.Abort()
		return err
	}
	t.Commit(lsn)
	b.signalIfNearlyFull()
	b.retryBlockedCommands()
	return nil
}

// retryBlockedCommands retries the commands that are blocked on the keys just written. Each writes
// its own record before any other command runs.
func (b *sequence) retryBlockedCommands() {
	if b.serving || !b.s.mu.waits.Ready() {
		return
	}
	b.serving = true
	b.s.mu.waits.ServeReady(b, func(w *backend.Waiter) {
		// The record that has served it was appended after it arrived, so it counts as its own.
		served := waiter{lsn: b.s.mu.last, done: w.Done, epoch: b.s.mu.epoch, client: true, wrote: true}
		b.replies = append(b.replies, served)
	})
	b.serving = false
}

func (b *sequence) append(kind wal.Kind, payload wal.Parts) (wal.LSN, error) {
	lsn, err := b.s.writer.Load().AppendParts(kind, payload)
	switch {
	case errors.Is(err, wal.ErrTooLarge):
		return 0, writelimit.RecordBytes.Mark(backend.Errorf("ERR", "%v", err))
	case err != nil:
		b.err = backend.Errorf("MASTERDOWN", "the log is not accepting writes: %v", err)
		return 0, b.err
	case lsn != b.s.mu.last+1:
		panic(fmt.Sprintf("node: record got lsn %d after %d", lsn, b.s.mu.last))
	}
	b.s.mu.last, b.wrote = lsn, true
	b.bytes += int64(payload.Len())
	return lsn, nil
}

// Epoch implements backend.Sequence.
func (b *sequence) Epoch() wal.Epoch { return b.s.mu.epoch }

// Watch implements backend.Sequence.
func (b *sequence) Watch(db int, keys [][]byte, w *backend.Watcher) { b.s.watches.Add(db, keys, w) }

// Wait implements backend.Sequence.
func (b *sequence) Wait(db int, keys [][]byte, w *backend.Waiter) {
	w.Seen = b.s.mu.last
	b.s.mu.waits.Add(w, db, keys)
	b.blocked = !b.serving || b.blocked
}

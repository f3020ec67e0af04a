package wal

import "time"

// groupCommitState is the state of the group-commit delay (WriterOptions.Gather). The writer
// goroutine owns it.
type groupCommitState struct {
	count  uint32 // number of records in the previous frame
	misses int    // consecutive waits that timed out
	skip   int    // number of upcoming frames that skip the wait
	timer  *time.Timer
}

// maxMisses caps the backoff of the group-commit delay. When waiting does not help, only one frame
// in 1<<maxMisses still waits.
const maxMisses = 6

// waitForBatch waits until as many records are queued as the previous frame had, or until
// WriterOptions.Gather has elapsed.
func (w *Writer) waitForBatch() {
	if w.o.Gather <= 0 || w.count < 2 {
		return
	}
	if w.skip > 0 {
		w.skip--
		return
	}
	if !w.notifyAtCount(w.count) {
		w.misses = 0
		return
	}
	if w.timer == nil {
		w.timer = time.NewTimer(w.o.Gather)
	} else {
		w.timer.Reset(w.o.Gather)
	}
	defer w.timer.Stop()
	for w.notifyAtCount(w.count) {
		select {
		case <-w.pace:
		case <-w.timer.C:
			w.notifyAtCount(0)
			w.misses = min(w.misses+1, maxMisses)
			w.skip = 1 << w.misses
			return
		}
	}
	w.misses = 0
}

// notifyAtCount requests a signal on w.pace once n records are queued; 0 cancels the request. It
// reports whether the caller should wait: fewer records are queued, no frame is full, and the
// writer is not stopping.
func (w *Writer) notifyAtCount(n uint32) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.notifyAtCount = n
	if len(w.mu.queue) != 1 || w.mu.err != nil || w.mu.queue[0].count >= n {
		w.mu.notifyAtCount = 0
		return false
	}
	return true
}

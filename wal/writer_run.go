package wal

import (
	"runtime"
	"time"

	"repld/internal/base/largevalue"
)

// run is the writer goroutine.
func (w *Writer) run() {
	defer close(w.done)
	for {
		if w.hasQueued() {
			w.waitForProgress()
			w.waitForBatch()
		}
		c, end := w.dequeue()
		if c != nil {
			if !w.commit(c) {
				return
			}
		} else if end {
			return
		} else {
			<-w.wake
		}
	}
}

func (w *Writer) hasQueued() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.mu.queue) > 0
}

// waitForProgress waits until the previous frame is committed, a full frame is queued, or Pace has
// elapsed since the previous frame was started.
func (w *Writer) waitForProgress() {
	if w.o.Pace <= 0 || LSN(w.progress.Load()) >= w.last {
		return
	}
	left := w.o.Pace - time.Since(w.began)
	if left <= 0 {
		return
	}
	t := time.NewTimer(left)
	defer t.Stop()
	for LSN(w.progress.Load()) < w.last && !w.mustFlushNow() {
		select {
		case <-w.pace:
		case <-t.C:
			return
		}
	}
}

// mustFlushNow reports whether the writer must not wait, because a frame is full or the writer is
// stopping.
func (w *Writer) mustFlushNow() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.mu.queue) > 1 || w.mu.err != nil
}

// dequeue removes and returns the oldest chunk. end is true if the queue is empty and the writer is
// stopping.
func (w *Writer) dequeue() (c *pendingFrame, end bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.mu.queue) == 0 {
		return nil, w.mu.err != nil
	}
	c = w.mu.queue[0]
	w.mu.guess = min(len(c.buf)+HeaderSize, w.o.FrameBytes)
	n := copy(w.mu.queue, w.mu.queue[1:])
	w.mu.queue[n] = nil
	w.mu.queue = w.mu.queue[:n]
	return c, false
}

// commit makes one frame durable. It reports whether the writer can continue.
func (w *Writer) commit(c *pendingFrame) bool {
	taken, end := time.Now(), w.l.End()
	defer largevalue.BeginProcessing(len(c.buf))()
	f, kept := buildFrame(Header{Count: c.count, Epoch: w.o.Epoch, First: c.first, Committed: w.o.Committed(), Time: w.o.Now(), Prev: end.Hash}, c.buf, w.comp)
	f.dec = &w.l.dec
	w.last, w.began, w.count = f.Last(), time.Now(), f.Count
	pos, err := w.l.commit(f)
	if err != nil {
		w.stop(err)
		return false
	}
	w.o.OnFrame(FrameTimes{Last: w.last, Queued: taken.Sub(c.since), Encoded: w.began.Sub(taken), Synced: time.Since(w.began)})
	w.o.OnDurable(pos)
	w.recycle(c, kept)
	return true
}

// maxYieldRecords is the largest frame, in records, for which the writer yields before the local
// sync. Yielding sends the frame to the standbys first, so that their disks start sooner. With many
// clients, it would delay the sync until all their replies had been processed.
const maxYieldRecords = 16

// commit appends and syncs the frame of the open Writer.
func (l *Log) commit(f *Frame) (Position, error) {
	l.app.Lock()
	defer l.app.Unlock()
	if err := l.checkWritable(true); err != nil {
		return Position{}, err
	}
	one := [1]*Frame{f}
	if err := l.writeFrames(one[:]); err != nil {
		return Position{}, err
	}
	if f.Count <= maxYieldRecords && l.hasReaders() {
		runtime.Gosched()
	}
	return l.sync()
}

// recycle wakes callers that wait for queue space, and puts c on the free list unless a frame now
// owns its buffer.
func (w *Writer) recycle(c *pendingFrame, kept bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mu.queued -= c.queueBytes; w.mu.room != nil && w.mu.queued <= w.o.QueueBytes {
		close(w.mu.room)
		w.mu.room = nil
	}
	w.fullOrStopped.Store(w.mu.err != nil || w.mu.queued > w.o.QueueBytes)
	if !kept && len(w.mu.free) < 4 && cap(c.buf) <= 2*w.o.FrameBytes {
		c.buf = c.buf[:HeaderSize]
		w.mu.free = append(w.mu.free, c)
	}
}

package server

import (
	"sync"
	"time"

	"repld/internal/base/maxprocs"
	"repld/internal/base/sockio"
)

// A read that misses the block cache takes ten times the CPU time of a cached one, even if the
// block is in the page cache. A connection with many such reads is cold. Its event loop passes its
// requests to workers on all processors, and stays free for the clients that read cached keys.
//
// Connections that write much are not cold. Their workers would only compete for the sequencer
// lock, and commit smaller frames.

const (
	coldQueueLen = 1024
	// coldReplyDelay replaces maxIOBatchDelay, within which a worker executes only a few requests.
	coldReplyDelay = time.Millisecond
	// minColdBatch is the number of simultaneous requests for which it pays to wake the workers.
	minColdBatch = 6
	// minRetryBacklog is the number of queued requests that take about as long as a read of an SSD.
	minRetryBacklog = 4
)

// missScore summarizes the recent commands of a connection. It rises if more than a fifth of the
// reads miss the block cache, and falls with every write.
type missScore int

const (
	coldScore    missScore = 64
	maxMissScore missScore = 96
)

func (m *missScore) add(n missScore) { *m = min(max(*m+n, 0), maxMissScore) }

func (m *missScore) recordWrite() { m.add(-16) }

func (m *missScore) recordRead(missed bool) {
	if missed {
		m.add(4)
	} else {
		m.add(-1)
	}
}

// coldQueue holds the connections that wait for a worker. Their phase is phaseBatched.
type coldQueue struct {
	drivers chan *driver
	start   sync.Once // the workers start when they are first needed
}

// offer adds d unless the queue is full. The caller must hold d.mu and own the connection.
func (q *coldQueue) offer(d *driver) bool {
	select {
	case q.drivers <- d:
		d.phase = phaseBatched
		return true
	default:
		return false
	}
}

// queueIfCold passes a cold connection to the workers after a batched read, and reports whether it
// did. arrived is the size of that batch. The caller must hold d.mu and must have called
// finishRead, which would otherwise overwrite the poller events that arrive meanwhile.
func (d *driver) queueIfCold(arrived int) bool {
	s := d.srv
	if d.session.misses < coldScore || arrived < minColdBatch && len(s.cold.drivers) == 0 {
		return false
	}
	s.cold.start.Do(func() {
		for range maxprocs.Workers() {
			s.loopsDone.Go(s.serveColdQueue)
		}
	})
	return s.cold.offer(d)
}

// retryInColdQueue queues a single read that has needed the disk for the first time, and reports
// whether it did. The kernel has begun to read the block, and will probably finish before the
// backlog does. That saves a dedicated goroutine. The caller must hold d.mu and own the connection.
func (d *driver) retryInColdQueue() bool {
	s, q := d.session, &d.srv.cold
	if s.miss == nil || s.needsSequencer || len(s.batch) != 1 || s.batch[0].restarts != 1 {
		return false
	}
	if len(s.Output()) > 0 {
		return false // afterColdQueue may close the connection without sending these replies
	}
	if len(q.drivers) < minRetryBacklog || !q.offer(d) {
		return false
	}
	s.miss, s.batch[0].requeued = nil, true
	return true
}

// serveColdQueue is the goroutine of a worker.
func (s *Server) serveColdQueue() {
	calls := sockio.NewBatch()
	defer calls.Close()
	out := newIOBatch(calls)
	for {
		select {
		case d := <-s.cold.drivers:
			s.cold.drain(d, out)
		case <-s.loopsEnd:
			return
		}
	}
}

// drain serves d, and then other connections until the queue is empty.
func (q *coldQueue) drain(d *driver, out *ioBatch) {
	defer maxprocs.BeginBusy()()
	for {
		if d.afterColdQueue(out); out.due(coldReplyDelay) {
			out.run((*driver).afterWrite)
		}
		select {
		case d = <-q.drivers:
		default:
			out.run((*driver).afterWrite)
			return
		}
	}
}

func (d *driver) afterColdQueue(out *ioBatch) {
	d.mu.Lock()
	defer d.mu.Unlock()
	defer d.recoverPanic()
	if d.session.info.CloseRequested.Load() {
		d.closeConnAndSession() // its requests must not run after those that followed CLIENT KILL
		return
	}
	d.session.leftInQueue = d.hangup
	d.runUntilWait(false, out)
	d.finishDeferredClose()
}

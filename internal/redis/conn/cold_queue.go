package conn

import (
	"sync"
	"time"

	"repld/internal/base/maxprocs"
	"repld/internal/base/sockio"
	"repld/internal/redis/ending"
)

// A read that misses the caches takes several times the CPU time of a cached one, even if its
// block is in the page cache. A connection with many such reads is cold. Its event loop passes its
// requests to workers on all processors, and stays free for the clients that read cached keys.

const (
	coldQueueLen = 1024
	// coldReplyDelay replaces maxIOBatchDelay, within which a worker executes only a few requests.
	coldReplyDelay = time.Millisecond
	// minColdBatch is the number of simultaneous requests for which it pays to wake the workers.
	minColdBatch = 6
	// minRetryBacklog is the number of queued requests that take about as long as a read of an SSD.
	minRetryBacklog = 4
)

// coldQueue holds the connections that wait for a worker. Their phase is phaseBatched.
type coldQueue struct {
	conns chan *Conn
	start sync.Once // the workers start when they are first needed
}

// offer adds c unless the queue is full. The caller must hold c.mu and own the connection.
func (q *coldQueue) offer(c *Conn) bool {
	select {
	case q.conns <- c:
		c.phase = phaseBatched
		return true
	default:
		return false
	}
}

// queueIfCold passes a cold connection to the workers after a batched read or a confirmation, and
// reports whether it did. arrived is the size of that batch. The caller must hold c.mu. After a
// read it must have called finishRead, which would otherwise overwrite the poller events that
// arrive meanwhile.
func (c *Conn) queueIfCold(arrived int) bool {
	s := c.sched
	if !c.session.IsCold() || arrived < minColdBatch && len(s.cold.conns) == 0 {
		return false
	}
	s.cold.start.Do(func() {
		for range maxprocs.Workers() {
			s.loopsDone.Go(s.serveColdQueue)
		}
	})
	return s.cold.offer(c)
}

// retryInColdQueue queues a single read that has needed the disk for the first time, and reports
// whether it did. The kernel has begun to read the block, and will probably finish before the
// backlog does. That saves a dedicated goroutine. The caller must hold c.mu and own the connection.
func (c *Conn) retryInColdQueue() bool {
	q := &c.sched.cold
	if len(c.session.Output()) > 0 {
		return false // afterColdQueue may close the connection without sending these replies
	}
	return len(q.conns) >= minRetryBacklog && c.session.RetryWithoutFetch(func() bool { return q.offer(c) })
}

// serveColdQueue is the goroutine of a worker.
func (s *Scheduler) serveColdQueue() {
	calls := sockio.NewBatch()
	defer calls.Close()
	out := newIOBatch(calls)
	for {
		select {
		case c := <-s.cold.conns:
			s.cold.drain(c, out)
		case <-s.loopsEnd:
			return
		}
	}
}

// drain serves c, and then other connections until the queue is empty.
func (q *coldQueue) drain(c *Conn, out *ioBatch) {
	defer maxprocs.BeginBusy()()
	for {
		if c.afterColdQueue(out); out.due(coldReplyDelay) {
			out.run((*Conn).afterWrite)
		}
		select {
		case c = <-q.conns:
		default:
			out.run((*Conn).afterWrite)
			return
		}
	}
}

func (c *Conn) afterColdQueue(out *ioBatch) {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer c.recoverPanic()
	if !c.end.Allows(ending.Start) {
		c.closeConnAndSession()
		return
	}
	c.runUntilWait(out)
	c.finishDeferredClose()
}

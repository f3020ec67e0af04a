package conn

import (
	"time"

	"repld/internal/base/sockio"
	"repld/internal/redis/ending"
)

// ioBatch is a set of connections that are read or written with a single system call (see
// sockio.Batch for the benefit). The batch has exclusive use of them until then, and their
// phase is phaseBatched.
type ioBatch struct {
	calls *sockio.Batch
	conns []*Conn
	bytes int
	since time.Time // when its first reply was ready
}

const (
	maxIOBatchBytes = 64 << 10
	// maxIOBatchDelay is how long a reply waits for later replies to join its batch. The execution
	// time of the last of them adds to this.
	maxIOBatchDelay = 200 * time.Microsecond
)

func newIOBatch(calls *sockio.Batch) *ioBatch {
	return &ioBatch{calls: calls, conns: make([]*Conn, 0, sockio.MaxBatch)}
}

// addRead adds a read for c. The caller must hold c.mu.
func (b *ioBatch) addRead(c *Conn) {
	c.phase = phaseBatched
	b.conns = append(b.conns, c)
	c.buf = c.readSpace()
	b.calls.Recv(c.fd, c.buf)
}

// addWrite adds a write of c's output. It returns false if there is no output or it must be sent
// separately. The caller must hold c.mu.
func (b *ioBatch) addWrite(c *Conn) bool {
	if b == nil || c.forceClosed { // a closed descriptor may have been reused
		return false
	}
	if !c.end.Allows(ending.Reply) {
		return false
	}
	if n := len(c.session.Output()) - c.sent; n == 0 || n > maxIOBatchBytes || b.full() {
		return false
	}
	out, err := c.unsentBytes()
	if err != nil {
		return false // the separate write fails in the same way
	}
	if len(b.conns) == 0 {
		b.since = time.Now()
	}
	c.phase = phaseBatched
	b.conns = append(b.conns, c)
	b.bytes += len(out)
	b.calls.Send(c.fd, out)
	return true
}

func (b *ioBatch) full() bool { return len(b.conns) == sockio.MaxBatch || b.bytes > maxIOBatchBytes }

// due reports whether the batch should be sent, because it is full or has waited for delay.
func (b *ioBatch) due(delay time.Duration) bool {
	return b.full() || len(b.conns) > 0 && time.Since(b.since) > delay
}

// run performs the reads or writes, and then calls next for each connection.
func (b *ioBatch) run(next func(c *Conn)) {
	if len(b.conns) == 0 {
		return
	}
	b.calls.Do(func(i, n int, err error) { b.conns[i].n, b.conns[i].err = n, err })
	now := time.Now()
	for i, c := range b.conns {
		c.batchRanAt = now
		next(c)
		b.conns[i] = nil
	}
	b.conns, b.bytes = b.conns[:0], 0
}

// afterRead resumes a connection after a batch of n reads. Its replies are added to out.
func (c *Conn) afterRead(out *ioBatch, n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer c.recoverPanic()
	if c.finishRead() && !c.queueIfCold(n) {
		c.runUntilWait(out)
	}
	c.finishDeferredClose()
}

// afterWrite resumes a connection after a batched write. Any remaining output is sent separately.
func (c *Conn) afterWrite() {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer c.recoverPanic()
	if c.err == nil {
		c.recordWrite()
	}
	if c.sent < len(c.session.Output()) {
		c.batchRanAt = time.Time{} // the rest leaves later
	}
	if c.send() {
		c.runUntilWait(nil)
	}
	c.finishDeferredClose()
}

// finishDeferredClose does the work that closeOnShutdown and ForceClose had to skip during
// phaseBatched.
func (c *Conn) finishDeferredClose() {
	if c.sched.ctx.Err() != nil {
		c.closeOnShutdownLocked()
	}
	if c.forceClosed {
		_ = c.conn.Close()
	}
}

package server

import (
	"time"

	"repld/internal/base/sockio"
)

// ioBatch is a set of connections that are read or written with a single system call (see
// sockio.Batch for the benefit). The batch has exclusive use of them until then, and their
// phase is phaseBatched.
type ioBatch struct {
	calls   *sockio.Batch
	drivers []*driver
	bytes   int
	since   time.Time // when its first reply was ready
}

const (
	maxIOBatchBytes = 64 << 10
	// maxIOBatchDelay is how long a reply waits for later replies to join its batch. The execution
	// time of the last of them adds to this.
	maxIOBatchDelay = 200 * time.Microsecond
)

func newIOBatch(calls *sockio.Batch) *ioBatch {
	return &ioBatch{calls: calls, drivers: make([]*driver, 0, sockio.MaxBatch)}
}

// addRead adds a read for d. The caller must hold d.mu.
func (c *ioBatch) addRead(d *driver) {
	d.phase = phaseBatched
	c.drivers = append(c.drivers, d)
	d.buf = d.session.Input().Space()
	c.calls.Recv(d.fd, d.buf)
}

// addWrite adds a write of d's output. It returns false if there is no output or it must be sent
// separately. The caller must hold d.mu.
func (c *ioBatch) addWrite(d *driver) bool {
	if c == nil || d.forceClosed { // a closed descriptor may have been reused
		return false
	}
	out := d.session.Output()[d.sent:]
	if len(out) == 0 || len(out) > maxIOBatchBytes || c.full() {
		return false
	}
	if len(c.drivers) == 0 {
		c.since = time.Now()
	}
	d.phase = phaseBatched
	c.drivers = append(c.drivers, d)
	c.bytes += len(out)
	c.calls.Send(d.fd, out)
	return true
}

func (c *ioBatch) full() bool { return len(c.drivers) == sockio.MaxBatch || c.bytes > maxIOBatchBytes }

// due reports whether the batch should be sent, because it is full or has waited for delay.
func (c *ioBatch) due(delay time.Duration) bool {
	return c.full() || len(c.drivers) > 0 && time.Since(c.since) > delay
}

// run performs the reads or writes, and then calls next for each connection.
func (c *ioBatch) run(next func(d *driver)) {
	c.calls.Do(func(i, n int, err error) { c.drivers[i].n, c.drivers[i].err = n, err })
	for i, d := range c.drivers {
		next(d)
		c.drivers[i] = nil
	}
	c.drivers, c.bytes = c.drivers[:0], 0
}

// afterRead resumes a connection after a batch of n reads. Its replies are added to out.
func (d *driver) afterRead(out *ioBatch, n int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	defer d.recoverPanic()
	if d.finishRead() && !d.queueIfCold(n) {
		d.runUntilWait(false, out)
	}
	d.finishDeferredClose()
}

// afterWrite resumes a connection after a batched write. Any remaining output is sent separately.
func (d *driver) afterWrite() {
	d.mu.Lock()
	defer d.mu.Unlock()
	defer d.recoverPanic()
	if d.err == nil {
		d.recordWrite()
	}
	if d.send() {
		d.runUntilWait(false, nil)
	}
	d.finishDeferredClose()
}

// finishDeferredClose does the work that abandon and forceClose had to skip during phaseBatched.
func (d *driver) finishDeferredClose() {
	if d.srv.ctx.Err() != nil {
		d.closeOnShutdownLocked()
	}
	if d.forceClosed {
		_ = d.conn.Close()
	}
}

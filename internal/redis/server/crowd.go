package server

import (
	"time"

	"repld/internal/base/sockio"
)

// ioBatch is a set of connections of one event loop that are read or written with a single system
// call (see sockio.Batch for the benefit). The batch has exclusive use of them until then, and
// their phase is phaseBatched.
type crowd struct {
	calls   *sockio.Batch
	drivers []*driver
	bytes   int
	since   time.Time // when its first reply was ready
}

const (
	crowdBytes = 64 << 10
	// maxIOBatchDelay is how long a reply waits for later replies to join its batch. The execution
	// time of the last of them adds to this.
	crowdWait = 200 * time.Microsecond
)

func newCrowd(calls *sockio.Batch) *crowd {
	return &crowd{calls: calls, drivers: make([]*driver, 0, sockio.MaxBatch)}
}

// addRead adds a read for d. The caller must hold d.mu.
func (c *crowd) receive(d *driver) {
	d.phase = crowded
	c.drivers = append(c.drivers, d)
	d.buf = d.session.Input().Space()
	c.calls.Recv(d.fd, d.buf)
}

// addWrite adds a write of d's output. It returns false if there is no output or it must be sent
// separately. The caller must hold d.mu.
func (c *crowd) send(d *driver) bool {
	if c == nil || d.isCut { // a closed descriptor may have been reused
		return false
	}
	out := d.session.Output()[d.sent:]
	if len(out) == 0 || len(out) > crowdBytes || c.full() {
		return false
	}
	if len(c.drivers) == 0 {
		c.since = time.Now()
	}
	d.phase = crowded
	c.drivers = append(c.drivers, d)
	c.bytes += len(out)
	c.calls.Send(d.fd, out)
	return true
}

func (c *crowd) full() bool { return len(c.drivers) == sockio.MaxBatch || c.bytes > crowdBytes }

// due reports whether the batch should be sent, because it is full or has waited long enough.
func (c *crowd) due() bool {
	return c.full() || len(c.drivers) > 0 && time.Since(c.since) > crowdWait
}

// run performs the reads or writes, and then calls next for each connection.
func (c *crowd) move(next func(d *driver)) {
	c.calls.Do(func(i, n int, err error) { c.drivers[i].n, c.drivers[i].err = n, err })
	for i, d := range c.drivers {
		next(d)
		c.drivers[i] = nil
	}
	c.drivers, c.bytes = c.drivers[:0], 0
}

// afterRead resumes a connection after a batched read. Its replies are added to out.
func (d *driver) arrived(out *crowd) {
	d.turn.Lock()
	defer d.turn.Unlock()
	defer d.contain()
	if d.took() {
		d.proceed(false, out)
	}
	d.missed()
}

// afterWrite resumes a connection after a batched write. Any remaining output is sent separately.
func (d *driver) answered() {
	d.turn.Lock()
	defer d.turn.Unlock()
	defer d.contain()
	if d.err == nil {
		d.wrote()
	}
	if d.send() {
		d.proceed(false, nil)
	}
	d.missed()
}

// finishDeferredClose does the work that abandon and forceClose had to skip during phaseBatched.
func (d *driver) missed() {
	if d.srv.ctx.Err() != nil {
		d.stop()
	}
	if d.isCut {
		_ = d.conn.Close()
	}
}

package server

import (
	"time"

	"repld/internal/base/sockio"
)

// crowd are connections of a loop whose requests are read, or whose replies are sent, with one system call (sockio.Batch says what that saves). They are in nobody else's hands meanwhile: their phase is crowded.
type crowd struct {
	calls   *sockio.Batch
	drivers []*driver
	bytes   int
	since   time.Time // when its first reply was ready
}

const (
	crowdBytes = 64 << 10
	// crowdWait is how long a reply waits for those that are evaluated after it, and for the last of them.
	crowdWait = 200 * time.Microsecond
)

func newCrowd(calls *sockio.Batch) *crowd {
	return &crowd{calls: calls, drivers: make([]*driver, 0, sockio.MaxBatch)}
}

// receive adds d, whose turn is held.
func (c *crowd) receive(d *driver) {
	d.phase = crowded
	c.drivers = append(c.drivers, d)
	d.buf = d.session.Input().Space()
	c.calls.Recv(d.fd, d.buf)
}

// send adds d, whose turn is held; false if there is nothing to send, or it has to be sent without others.
func (c *crowd) send(d *driver) bool {
	if c == nil || d.isCut { // its descriptor may be another file's by now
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

// due reports whether it is time to send: there are many replies, or they have waited for long.
func (c *crowd) due() bool {
	return c.full() || len(c.drivers) > 0 && time.Since(c.since) > crowdWait
}

// move reads or sends, and goes on with each connection.
func (c *crowd) move(next func(d *driver)) {
	c.calls.Do(func(i, n int, err error) { c.drivers[i].n, c.drivers[i].err = n, err })
	for i, d := range c.drivers {
		next(d)
		c.drivers[i] = nil
	}
	c.drivers, c.bytes = c.drivers[:0], 0
}

// arrived goes on with a connection that was read. Replies are sent with out.
func (d *driver) arrived(out *crowd) {
	d.turn.Lock()
	defer d.turn.Unlock()
	defer d.contain()
	if d.took() {
		d.proceed(false, out)
	}
	d.missed()
}

// answered goes on with a connection to which replies were sent; what is left is sent by itself.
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

// missed does what abandon and cut could not do while the phase was crowded.
func (d *driver) missed() {
	if d.srv.ctx.Err() != nil {
		d.stop()
	}
	if d.isCut {
		_ = d.conn.Close()
	}
}

package server

import (
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"repld/internal/base/sockio"
	"repld/internal/redis/commands"
)

// phase says who has a connection of a loop. It is read and changed only with driver.turn held.
type phase uint8

const (
	idle    phase = iota // nobody: it waits for input
	waiting              // the Backend: a batch is on its way
	visited              // a goroutine of its own, see visit
	crowded              // a crowd
	ended
)

// shared is what a driver needs in a loop.
type shared struct {
	loop *loop
	raw  syscall.RawConn
	fd   uintptr // for a crowd: nobody closes it while phase is crowded

	turn      sync.Mutex // held by who moves the connection on
	phase     phase
	ready     bool          // there may be something to read
	hangup    bool          // and its end after it
	pardoning time.Duration // see pardonIn; 0: nobody looks
	isCut     bool          // closed, or to be closed by the crowd that has it: see cut

	// The read or write in progress; the functions are made once, so that none allocates.
	buf           []byte
	n             int
	err           error
	input, output func(fd uintptr) bool
}

// maxReads is after how many reads in a row a connection makes way for the others.
const maxReads = 32

// join prepares d for l. It fails only if the connection is closed.
func (d *driver) join(l *loop, raw syscall.RawConn) error {
	if err := raw.Control(func(fd uintptr) { d.fd = fd }); err != nil {
		return err
	}
	d.loop, d.raw = l, raw
	d.input = func(fd uintptr) bool {
		d.n, d.err = sockio.Recv(fd, d.buf)
		return true // whatever came of it: the poller tells when to try again
	}
	d.output = func(fd uintptr) bool {
		d.n, d.err = sockio.Send(fd, d.buf)
		return true
	}
	d.session.share(func() { l.post(d) })
	return nil
}

// readable is told by the poller. What has arrived is read with in.
func (d *driver) readable(hangup bool, in *crowd) {
	d.turn.Lock()
	defer d.turn.Unlock()
	d.ready = true
	d.hangup = d.hangup || hangup
	if hangup && d.phase != idle {
		d.session.leave()
	}
	if d.phase == idle && d.expects() {
		in.receive(d)
	}
}

// posted is called after the Backend has answered, and after somebody wants the connection closed. Replies are sent with out.
func (d *driver) posted(out *crowd) {
	d.turn.Lock()
	defer d.turn.Unlock()
	switch d.phase {
	case waiting:
		select {
		case <-d.session.Done():
			d.proceed(true, out)
		default:
			if d.session.info.Kick.Load() {
				d.session.leave()
			}
		}
	case idle:
		if d.session.info.Kick.Load() {
			d.end()
			return
		}
		if d.session.summonedNow() {
			d.proceed(false, out)
			return
		}
		d.pardon()
	}
}

// overdue ends the connection if its input is due since before now.
func (d *driver) overdue(now time.Time) {
	if !d.turn.TryLock() {
		return // busy
	}
	defer d.turn.Unlock()
	if d.phase != idle {
		return
	}
	due := d.partialDue()
	if limit := time.Duration(d.srv.idleTimeout.Load()); d.begun.IsZero() {
		if limit == 0 {
			return
		}
		due = time.Unix(0, d.session.info.LastActive.Load()).Add(limit)
	}
	if now.After(due) {
		d.timedOut()
		d.end()
	}
}

// abandon ends the connection when the server closes, without waiting for the Backend.
func (d *driver) abandon() {
	d.turn.Lock()
	defer d.turn.Unlock()
	d.stop()
}

func (d *driver) stop() {
	switch d.phase {
	case waiting:
		select {
		case <-d.session.Done():
			d.proceed(true, nil)
		default:
			d.session.Abandon()
			d.proceed(false, nil)
		}
	case idle:
		d.end()
	}
}

// proceed moves the connection on until it has to wait for something. The caller holds turn, and the connection is in nobody else's hands. With settle
// the Backend has answered. Replies are sent with out, or at once if that is nil. A panic ends this connection only.
func (d *driver) proceed(settle bool, out *crowd) {
	defer d.contain()
	if settle && !d.session.settleNow() {
		d.leave(true)
		return
	}
	for reads := 0; ; {
		st := d.session.Step(d.srv.ctx)
		if st != NeedInput {
			d.completed()
		}
		switch st {
		case Waiting:
			if d.phase = waiting; d.hangup || d.session.info.Kick.Load() {
				d.session.leave()
			}
			return
		case Blocking:
			d.leave(false)
			return
		case Flush:
			if len(d.session.Output()) > commands.PieceBytes && !d.send() {
				return
			}
		case Deliver:
			if !d.send() {
				return
			}
		case Closing:
			if d.send() {
				d.end()
			}
			return
		case NeedInput:
			if d.session.listens() {
				d.leave(false) // others may send to it from now on
				return
			}
			if out.send(d) || !d.send() {
				return
			}
			if d.session.Input().Buffered() > largeRequest {
				d.leave(false) // it is copied as it grows
				return
			}
			if reads++; reads > maxReads {
				d.leave(false) // Go's scheduler is fair
				return
			}
			if !d.receive() {
				return
			}
		}
	}
}

// contain is deferred where a connection of a loop is moved on.
func (d *driver) contain() {
	if v := recover(); v != nil {
		d.panicked(v)
		d.end()
	}
}

// send writes the session's output; false when the connection is not in our hands any more.
func (d *driver) send() bool {
	switch d.offer() {
	case nil:
		d.clearOutput()
		return true
	case unix.EAGAIN:
		d.leave(false) // the rest is kept, and its requests are read on, by a goroutine
	default:
		d.end()
	}
	return false
}

// offer writes as much of the session's output as the socket takes now. unix.EAGAIN tells that something is left.
func (d *driver) offer() error {
	for d.sent < len(d.session.Output()) {
		d.buf = d.session.Output()[d.sent:]
		if err := d.raw.Write(d.output); err != nil {
			return err
		}
		if d.err != nil {
			return d.err
		}
		d.wrote()
	}
	return nil
}

func (d *driver) wrote() {
	d.sent += d.n
	d.srv.stats.NetOutput.Add(uint64(d.n))
}

// expects reports whether there may be something to read; if not, the connection waits for it, or has ended.
func (d *driver) expects() bool {
	if d.session.info.Kick.Load() {
		d.end()
		return false
	}
	in := d.session.Input()
	switch {
	case !in.Partial():
		d.begun, d.received = time.Time{}, 0
	case d.begun.IsZero():
		d.begun = time.Now()
	}
	if !d.ready {
		d.phase = idle
		if d.session.barred != nil {
			d.pardonIn(firstPardon)
		}
	}
	return d.ready
}

// receive reads what is there; false when that is nothing, or the connection has ended.
func (d *driver) receive() bool {
	if !d.expects() {
		return false
	}
	d.buf = d.session.Input().Space()
	if err := d.raw.Read(d.input); err != nil {
		d.err = err
	}
	return d.took()
}

// took takes what a read brought; false as receive.
func (d *driver) took() bool {
	switch {
	case d.err == unix.EAGAIN:
		d.ready = false
		return d.expects()
	case d.err != nil || d.n == 0:
		d.end()
		return false
	}
	// A read that did not fill the buffer took all there was; what comes after it is told anew. The end may have been told with the data.
	d.ready = d.n == len(d.buf) || d.hangup
	d.session.Input().Advance(d.n)
	d.received += d.n
	d.srv.stats.NetInput.Add(uint64(d.n))
	return true
}

// leave gives the connection a goroutine, which brings it back as soon as it does not have to wait.
func (d *driver) leave(settle bool) {
	d.phase = visited
	go d.visit(settle)
}

func (d *driver) visit(settle bool) {
	d.session.alone(true)
	over := d.serve(d.srv.ctx, settle)
	if over {
		d.session.unlistenAll() // nothing more is sent
	}
	d.kept.Drain()
	d.turn.Lock()
	defer d.turn.Unlock()
	if over || !d.clearDeadlines() {
		d.end()
		return
	}
	d.session.alone(false)
	d.ready = true
	d.proceed(false, nil)
}

// clearDeadlines: in a loop time is looked after by overdue.
func (d *driver) clearDeadlines() bool {
	if d.readSet.IsZero() && d.begun.IsZero() {
		return true
	}
	d.readSet, d.begun, d.received = time.Time{}, time.Time{}, 0
	return d.conn.SetReadDeadline(time.Time{}) == nil
}

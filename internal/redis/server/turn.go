package server

import (
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"repld/internal/base/sockio"
	"repld/internal/redis/commands"
)

// phase identifies the current owner of a connection on an event loop. It is guarded by driver.mu.
type phase uint8

const (
	idle    phase = iota // no owner; waiting for input
	waiting              // the Backend, which is processing a batch
	visited              // a dedicated goroutine; see serveDedicated
	crowded              // an ioBatch
	ended
)

// loopState is the part of a driver that is used on an event loop.
type shared struct {
	loop *loop
	raw  syscall.RawConn
	fd   uintptr // for an ioBatch; never closed during phaseBatched

	turn      sync.Mutex // held while the loop advances the connection
	phase     phase
	ready     bool          // there may be something to read
	hangup    bool          // EOF follows the readable data
	pardoning time.Duration // see scheduleUnblock; 0 if no check is scheduled
	isCut     bool          // closed, or to be closed by its ioBatch; see forceClose

	// The read or write in progress. The functions are created once, so that I/O does not allocate.
	buf           []byte
	n             int
	err           error
	input, output func(fd uintptr) bool
}

// maxReads is the number of consecutive reads after which a connection yields the event loop.
const maxReads = 32

// join prepares d for l. It fails only if the connection is closed.
func (d *driver) join(l *loop, raw syscall.RawConn) error {
	if err := raw.Control(func(fd uintptr) { d.fd = fd }); err != nil {
		return err
	}
	d.loop, d.raw = l, raw
	d.input = func(fd uintptr) bool {
		d.n, d.err = sockio.Recv(fd, d.buf)
		return true // never wait here; the poller reports when to try again
	}
	d.output = func(fd uintptr) bool {
		d.n, d.err = sockio.Send(fd, d.buf)
		return true
	}
	d.session.share(func() { l.post(d) })
	return nil
}

// onReadable is called for a poller event. If the connection is idle, it adds a read to the batch
// in.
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

// onPosted handles a connection that was posted to the loop, for example for a Backend result or a
// close request. Its replies are added to out.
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

// checkTimeouts closes the connection if its idle or partial-request deadline has passed.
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

// proceed advances the connection until it must wait. The caller must hold d.mu and own the
// connection. If settle is true, a result from the Backend is ready. Replies are added to out, or
// sent immediately if out is nil. A panic closes only this connection.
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
				d.leave(false) // other goroutines may now push messages
				return
			}
			if out.send(d) || !d.send() {
				return
			}
			if d.session.Input().Buffered() > largeRequest {
				d.leave(false) // a large buffer is copied as it grows
				return
			}
			if reads++; reads > maxReads {
				d.leave(false) // leave fairness to the Go scheduler
				return
			}
			if !d.receive() {
				return
			}
		}
	}
}

// recoverPanic closes the connection after a panic. Functions that advance a connection on an event
// loop defer it.
func (d *driver) contain() {
	if v := recover(); v != nil {
		d.panicked(v)
		d.end()
	}
}

// send writes the session's output. It returns false if the connection was detached or closed.
func (d *driver) send() bool {
	switch d.offer() {
	case nil:
		d.clearOutput()
		return true
	case unix.EAGAIN:
		d.leave(false) // a goroutine queues the rest and keeps reading requests
	default:
		d.end()
	}
	return false
}

// tryWrite writes as much of the session's output as the socket accepts without blocking. It
// returns unix.EAGAIN if output remains.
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

// prepareRead reports whether input may be available. If not, the connection is now idle or closed.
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

// receive reads the available input. It returns false if there is none or the connection has
// closed.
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

// finishRead processes the result of a read. Its result has the same meaning as that of receive.
func (d *driver) took() bool {
	switch {
	case d.err == unix.EAGAIN:
		d.ready = false
		return d.expects()
	case d.err != nil || d.n == 0:
		d.end()
		return false
	}
	// A short read has drained the socket, and later data triggers a new event. A hangup may have
	// been reported together with the data.
	d.ready = d.n == len(d.buf) || d.hangup
	d.session.Input().Advance(d.n)
	d.received += d.n
	d.srv.stats.NetInput.Add(uint64(d.n))
	return true
}

// detach moves the connection to a dedicated goroutine, which returns it to the event loop once it
// no longer needs to block.
func (d *driver) leave(settle bool) {
	d.phase = visited
	go d.visit(settle)
}

// serveDedicated serves a detached connection until it closes or can return to the event loop.
func (d *driver) visit(settle bool) {
	d.session.alone(true)
	over := d.serve(d.srv.ctx, settle)
	if over {
		d.session.unlistenAll() // stop push messages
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

// clearDeadlines clears the read deadline, because checkTimeouts enforces timeouts on an event
// loop.
func (d *driver) clearDeadlines() bool {
	if d.readSet.IsZero() && d.begun.IsZero() {
		return true
	}
	d.readSet, d.begun, d.received = time.Time{}, time.Time{}, 0
	return d.conn.SetReadDeadline(time.Time{}) == nil
}

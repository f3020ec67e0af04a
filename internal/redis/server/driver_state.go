package server

import (
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"repld/internal/base/sockio"
	"repld/internal/redis/commands"
)

// connPhase identifies the current owner of a connection on an event loop. It is guarded by
// driver.mu.
type connPhase uint8

const (
	phaseIdle     connPhase = iota // no owner; waiting for input
	phaseWaiting                   // the Backend, which is processing a batch
	phaseDetached                  // a dedicated goroutine; see serveDedicated
	phaseBatched                   // an ioBatch, or the cold queue
	phaseClosed
)

// loopState is the part of a driver that is used on an event loop.
type loopState struct {
	loop *eventLoop
	raw  syscall.RawConn
	fd   uintptr // for an ioBatch; never closed during phaseBatched

	mu           sync.Mutex // held while the loop advances the connection
	phase        connPhase
	ready        bool          // there may be something to read
	hangup       bool          // EOF follows the readable data
	unblockDelay time.Duration // see scheduleUnblock; 0 if no check is scheduled
	forceClosed  bool          // closed, or to be closed by its ioBatch; see forceClose

	// The read or write in progress. The functions are created once, so that I/O does not allocate.
	buf           []byte
	n             int
	err           error
	input, output func(fd uintptr) bool
}

// maxReads is the number of consecutive reads after which a connection yields the event loop.
const maxReads = 32

// attachToLoop prepares d for l. It fails only if the connection is closed.
func (d *driver) attachToLoop(l *eventLoop, raw syscall.RawConn) error {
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
	d.session.attachToLoop(func() { l.post(d) })
	return nil
}

// onReadable is called for a poller event. If the connection is idle, it adds a read to the batch
// in.
func (d *driver) onReadable(hangup bool, in *ioBatch) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.ready = true
	d.hangup = d.hangup || hangup
	if hangup && d.phase != phaseIdle {
		d.session.cancelBlocked()
	}
	if d.phase == phaseIdle && d.prepareRead() {
		in.addRead(d)
	}
}

// hasHungUp reports whether the event loop has seen a hangup, which the poller reports only once.
func (d *driver) hasHungUp() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.hangup
}

// onPosted handles a connection that was posted to the loop, for example for a Backend result or a
// close request. Its replies are added to out.
func (d *driver) onPosted(out *ioBatch) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.phase != phaseIdle {
		d.unblockDelay = 0 // this may be the scheduled check; prepareRead schedules another
	}
	switch d.phase {
	case phaseWaiting:
		select {
		case <-d.session.ResultReady():
			d.runUntilWait(true, out)
		default:
			if d.session.info.CloseRequested.Load() {
				d.session.cancelBlocked()
			}
		}
	case phaseIdle:
		if d.session.info.CloseRequested.Load() {
			d.closeConnAndSession()
			return
		}
		if d.session.hasPushRequest() {
			d.runUntilWait(false, out)
			return
		}
		d.unblockWrites()
	default:
	}
}

// checkTimeouts closes the connection if its idle or partial-request deadline has passed.
func (d *driver) checkTimeouts(now time.Time) {
	if !d.mu.TryLock() {
		return // busy
	}
	defer d.mu.Unlock()
	if d.phase != phaseIdle {
		return
	}
	due := d.partialRequestDeadline()
	if limit := time.Duration(d.srv.idleTimeout.Load()); d.partialSince.IsZero() {
		if limit == 0 {
			return
		}
		due = time.Unix(0, d.session.info.LastActive.Load()).Add(limit)
	}
	if now.After(due) {
		d.reportTimeout()
		d.closeConnAndSession()
	}
}

// closeOnShutdown ends the connection when the server closes, without waiting for the Backend.
func (d *driver) closeOnShutdown() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.closeOnShutdownLocked()
}

func (d *driver) closeOnShutdownLocked() {
	switch d.phase {
	case phaseWaiting:
		select {
		case <-d.session.ResultReady():
			d.runUntilWait(true, nil)
		default:
			d.session.AbandonSubmission()
			d.runUntilWait(false, nil)
		}
	case phaseIdle:
		d.closeConnAndSession()
	default:
	}
}

// runUntilWait advances the connection until it must wait. The caller must hold d.mu and own the
// connection. If settle is true, a result from the Backend is ready. Replies are added to out, or
// sent immediately if out is nil. A panic closes only this connection.
func (d *driver) runUntilWait(settle bool, out *ioBatch) {
	defer d.recoverPanic()
	if settle && !d.session.trySettleBatch() {
		d.detachFromLoop(true)
		return
	}
	for reads := 0; ; {
		st := d.session.Step(d.srv.ctx)
		if st != NeedInput {
			d.restartPartialTimer()
		}
		switch st {
		case Waiting:
			if d.phase = phaseWaiting; d.hangup || d.session.info.CloseRequested.Load() {
				d.session.cancelBlocked()
			}
			return
		case Blocking:
			if !d.retryInColdQueue() {
				d.detachFromLoop(false)
			}
			return
		case Flush:
			if len(d.session.Output()) > commands.ChunkBytes && !d.send() {
				return
			}
		case Deliver:
			if !d.send() {
				return
			}
		case Closing:
			if d.send() {
				d.closeConnAndSession()
			}
			return
		case NeedInput:
			if d.session.acceptsPush() {
				d.detachFromLoop(false) // other goroutines may now push messages
				return
			}
			if out.addWrite(d) || !d.send() {
				return
			}
			if d.session.Input().Buffered() > largeRequest {
				d.detachFromLoop(false) // a large buffer is copied as it grows
				return
			}
			if reads++; reads > maxReads {
				d.detachFromLoop(false) // leave fairness to the Go scheduler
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
func (d *driver) recoverPanic() {
	if v := recover(); v != nil {
		d.reportPanic(v)
		d.closeConnAndSession()
	}
}

// send writes the session's output. It returns false if the connection was detached or closed.
func (d *driver) send() bool {
	switch d.tryWrite() {
	case nil:
		d.clearOutput()
		return true
	case unix.EAGAIN:
		d.detachFromLoop(false) // a goroutine queues the rest and keeps reading requests
	default:
		d.closeConnAndSession()
	}
	return false
}

// tryWrite writes as much of the session's output as the socket accepts without blocking. It
// returns unix.EAGAIN if output remains.
func (d *driver) tryWrite() error {
	for d.sent < len(d.session.Output()) {
		d.buf = d.session.Output()[d.sent:]
		if err := d.raw.Write(d.output); err != nil {
			return err
		}
		if d.err != nil {
			return d.err
		}
		d.recordWrite()
	}
	return nil
}

func (d *driver) recordWrite() {
	d.sent += d.n
	d.srv.stats.NetOutput.Add(uint64(d.n))
}

// prepareRead reports whether input may be available. If not, the connection is now idle or closed.
func (d *driver) prepareRead() bool {
	if d.session.info.CloseRequested.Load() {
		d.closeConnAndSession()
		return false
	}
	in := d.session.Input()
	switch {
	case !in.HasPartialRequest():
		d.partialSince, d.received = time.Time{}, 0
	case d.partialSince.IsZero():
		d.partialSince = time.Now()
	}
	if !d.ready {
		d.phase = phaseIdle
		if d.session.writeBlock != nil {
			d.scheduleUnblock(minUnblockDelay)
		}
	}
	return d.ready
}

// receive reads the available input. It returns false if there is none or the connection has
// closed.
func (d *driver) receive() bool {
	if !d.prepareRead() {
		return false
	}
	d.buf = d.session.Input().Space()
	if err := d.raw.Read(d.input); err != nil {
		d.err = err
	}
	return d.finishRead()
}

// finishRead processes the result of a read. Its result has the same meaning as that of receive.
func (d *driver) finishRead() bool {
	switch {
	case d.err == unix.EAGAIN:
		d.ready = false
		return d.prepareRead()
	case d.err != nil || d.n == 0:
		d.closeConnAndSession()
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

// mayStallLoop reports whether the batch may block or run long enough to delay other connections.
func (s *Session) mayStallLoop() bool {
	switch first := &s.batch[0]; {
	case len(s.batch) == 1 && first.cmd != nil && first.cmd.Has(commands.Unbatched):
		return true
	case first.restarts > 0 && !first.requeued, s.srv.large.anyInBatch(s.batch):
		return true
	case s.onlyReadsData():
		return !s.srv.opts.Backend.ReadyToRead()
	}
	return !s.srv.opts.Backend.Ready()
}

// onlyReadsData reports whether the batch needs nothing but a view. Commands such as CLIENT UNBLOCK
// take the sequencer lock although they do not write.
func (s *Session) onlyReadsData() bool {
	for i := range s.batch {
		if cmd := s.batch[i].cmd; cmd == nil || !cmd.Has(commands.Read) {
			return false
		}
	}
	return !s.needsSequencer
}

// detachFromLoop moves the connection to a dedicated goroutine, which returns it to the event loop
// once it no longer needs to block.
func (d *driver) detachFromLoop(settle bool) {
	d.phase = phaseDetached
	d.srv.dedicated.Go(func() { d.serveDedicated(settle) })
}

// serveDedicated serves a detached connection until it closes or can return to the event loop.
func (d *driver) serveDedicated(settle bool) {
	d.session.setDedicated(true)
	over := d.serve(d.srv.ctx, settle)
	if over {
		d.session.stopPushes() // stop push messages
	}
	d.outQueue.Drain()
	d.mu.Lock()
	defer d.mu.Unlock()
	if over || !d.clearDeadlines() {
		d.closeConnAndSession()
		return
	}
	d.session.setDedicated(false)
	d.ready = true
	d.runUntilWait(false, nil)
}

// clearDeadlines clears the read deadline, because checkTimeouts enforces timeouts on an event
// loop.
func (d *driver) clearDeadlines() bool {
	if d.idleDeadlineSetAt.IsZero() && d.partialSince.IsZero() {
		return true
	}
	d.idleDeadlineSetAt, d.partialSince, d.received = time.Time{}, time.Time{}, 0
	return d.conn.SetReadDeadline(time.Time{}) == nil
}

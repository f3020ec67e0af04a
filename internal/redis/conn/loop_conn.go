package conn

import (
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"repld/internal/base/sockio"
	"repld/internal/base/tlsio"
	"repld/internal/redis/ending"
)

// connPhase identifies the current owner of a connection on an event loop. It is guarded by
// Conn.mu.
type connPhase uint8

const (
	phaseNew      connPhase = iota // the caller of Conn.Start
	phaseIdle                      // no owner; waiting for input
	phaseWaiting                   // the Backend, which is processing a batch
	phaseDetached                  // a dedicated goroutine; see serveDedicated
	phaseBatched                   // an ioBatch, or the cold queue
	phaseClosed
)

// loopState is the part of a [Conn] that is used on an event loop.
type loopState struct {
	loop *eventLoop
	raw  syscall.RawConn
	fd   uintptr     // for an ioBatch; never closed during phaseBatched
	tls  *tlsio.Conn // nil for a plain connection

	mu           sync.Mutex // held while the loop advances the connection
	phase        connPhase
	ready        bool // there may be something to read
	hangup       bool // EOF follows the readable data
	unblockDue   bool // see scheduleUnblock
	watchesReads bool // see watchPeerReads
	forceClosed  bool // closed, or to be closed by its ioBatch; see ForceClose

	// The read or write in progress. The functions are created once, so that I/O does not allocate.
	buf           []byte
	n             int
	err           error
	input, output func(fd uintptr) bool
}

const (
	// maxReads is the number of consecutive reads after which a connection yields the event loop.
	maxReads = 32
	// largeRequest is the size above which a dedicated goroutine receives a request. Copying many
	// megabytes would delay the other connections of an event loop.
	largeRequest = 1 << 20
)

// attachToLoop prepares c for l. It does nothing if the connection is closed.
func (c *Conn) attachToLoop(l *eventLoop, raw syscall.RawConn) {
	if err := raw.Control(func(fd uintptr) { c.fd = fd }); err != nil {
		return
	}
	c.loop, c.raw = l, raw
	c.tls, _ = c.conn.(*tlsio.Conn)
	c.input = func(fd uintptr) bool {
		c.n, c.err = sockio.Recv(fd, c.buf)
		return true // never wait here; the poller reports when to try again
	}
	c.output = func(fd uintptr) bool {
		c.n, c.err = sockio.Send(fd, c.buf)
		return true
	}
	c.presence.polled = true
	c.session.SetOnLoop(true)
}

// onReadable is called for a poller event. If the connection is idle, it adds a read to the batch
// in.
func (c *Conn) onReadable(hangup bool, in *ioBatch) {
	if hangup {
		c.end.Record(ending.InputClosed)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ready = true
	c.hangup = c.hangup || hangup
	if c.phase != phaseIdle && c.unreadSince.Load() == 0 {
		c.unreadSince.Store(int64(time.Since(c.sched.started)))
	}
	if c.phase == phaseIdle && c.prepareRead() {
		in.addRead(c)
	} else if c.phase == phaseWaiting {
		defer c.recoverPanic()
		c.useWait()
	}
}

// onPosted handles a connection that was posted to the loop, for example for a Backend result or a
// close request, as one of n. Its replies are added to out.
func (c *Conn) onPosted(out *ioBatch, n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	unblockDue := c.unblockDue
	c.unblockDue = false // if the connection is busy, prepareRead schedules another check
	switch c.phase {
	case phaseWaiting:
		select {
		case <-c.session.ResultReady():
			// afterColdQueue may close the connection without sending earlier replies.
			if c.settle() && (len(c.session.Output()) > 0 || !c.queueIfCold(n)) {
				c.runUntilWait(out)
			}
		default:
		}
	case phaseIdle:
		if !c.end.Allows(ending.Start) {
			c.closeConnAndSession()
			return
		}
		if c.session.HasPushRequest() || c.ready {
			c.runUntilWait(out)
			return
		}
		if unblockDue {
			c.unblockWrites()
		}
	default:
	}
}

// checkTimeouts closes the connection if its idle or partial-request deadline has passed. It also
// frees the buffers of an idle connection.
func (c *Conn) checkTimeouts(now time.Time) {
	if !c.mu.TryLock() {
		return // busy
	}
	defer c.mu.Unlock()
	if c.phase != phaseIdle {
		return
	}
	lastActive := time.Unix(0, c.client.LastActive.Load())
	if now.Sub(lastActive) >= releaseDelay && c.hasSpareBuffers() {
		c.releaseBuffers()
	}
	due := c.partialRequestDeadline()
	if limit := c.sched.idleLimit(); c.partialSince.IsZero() {
		if limit == 0 {
			return
		}
		due = lastActive.Add(limit)
	}
	if now.After(due) {
		c.reportTimeout()
		c.closeConnAndSession()
	}
}

// closeOnShutdown ends the connection when the server closes, without waiting for the Backend.
func (c *Conn) closeOnShutdown() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closeOnShutdownLocked()
}

func (c *Conn) closeOnShutdownLocked() {
	for c.phase == phaseWaiting {
		select {
		case <-c.session.ResultReady():
			if c.settle() {
				c.runUntilWait(nil)
			}
		default:
			c.session.AbandonSubmission()
			c.runUntilWait(nil)
		}
	}
	if c.phase == phaseIdle {
		c.closeConnAndSession()
	}
}

// settle passes a result from the Backend to the session. It returns false if that may block, and a
// dedicated goroutine has taken the connection instead, or if the connection has closed.
func (c *Conn) settle() bool {
	defer c.recoverPanic()
	if !c.session.TrySettleBatch() {
		c.detachFromLoop(true)
		return false
	}
	c.restartPartialTimer() // the batch may have been blocked for long
	return true
}

// runUntilWait advances the connection until it must wait. The caller must hold c.mu and own the
// connection. Replies are added to out, or sent immediately if out is nil. A panic closes only this
// connection.
func (c *Conn) runUntilWait(out *ioBatch) {
	defer c.recoverPanic()
	for reads := 0; ; {
		st := c.session.Step(c.sched.ctx)
		if st != NeedInput {
			c.restartPartialTimer()
		}
		switch st {
		case Waiting:
			c.phase = phaseWaiting
			c.useWait()
			return
		case Blocking:
			if !c.retryInColdQueue() {
				c.detachFromLoop(false)
			}
			return
		case Flush:
			if c.outputDue() && !c.send() {
				return
			}
		case Deliver:
			if err := c.tryWrite(); err != nil && err != unix.EAGAIN {
				c.dropOutput()
			} else if !c.afterTryWrite(err) {
				return
			}
		case Closing:
			if c.send() {
				c.closeConnAndSession()
			}
			return
		case NeedInput:
			if c.session.AcceptsPush() {
				c.detachFromLoop(false) // other goroutines may now push messages
				return
			}
			if out.addWrite(c) || !c.send() {
				return
			}
			if c.session.Input().Buffered() > largeRequest {
				c.detachFromLoop(false) // a large buffer is copied as it grows
				return
			}
			if reads++; reads > maxReads {
				c.detachFromLoop(false) // leave fairness to the Go scheduler
				return
			}
			if !c.receive() {
				return
			}
		}
	}
}

// useWait takes the input that arrives while the session waits for the Backend. If the session can,
// it evaluates the next batch meanwhile.
func (c *Conn) useWait() {
	in := c.session.Input()
	if (c.ready || in.HasPartialRequest()) && in.Buffered() <= largeRequest && c.session.HoldBatch() {
		if c.ready {
			c.readSocket()
			c.takeInput()
		}
		c.restartPartialTimer()
		c.session.SubmitAhead(c.sched.ctx)
	}
	c.readAhead()
}

// recoverPanic closes the connection after a panic. Functions that advance a connection on an event
// loop defer it.
func (c *Conn) recoverPanic() {
	if v := recover(); v != nil {
		c.sched.opts.OnPanic(c.client.ID, v)
		c.closeConnAndSession()
	}
}

// send writes the session's output. It returns false if the connection was detached or closed.
func (c *Conn) send() bool { return c.afterTryWrite(c.tryWrite()) }

func (c *Conn) afterTryWrite(err error) bool {
	switch err {
	case nil:
		c.clearOutput()
		return true
	case unix.EAGAIN:
		c.detachFromLoop(false) // a goroutine queues the rest and keeps reading requests
	default:
		c.closeConnAndSession()
	}
	return false
}

// tryWrite writes as much of the session's output as the socket accepts without blocking. It
// returns unix.EAGAIN if output remains. Output that the client can no longer get counts as sent.
func (c *Conn) tryWrite() error {
	if c.end.Allows(ending.Reply) {
		if err := c.writeSocket(); err == nil || err == unix.EAGAIN || !c.loseOutput(err) {
			return err
		}
	}
	c.sent = len(c.session.Output())
	return nil
}

func (c *Conn) writeSocket() error {
	for c.sent < len(c.session.Output()) {
		var err error
		if c.buf, err = c.unsentBytes(); err != nil {
			return err
		}
		err = c.raw.Write(c.output)
		c.buf = nil // it would keep a large reply alive after the queue has sent the rest
		if err != nil {
			return err
		}
		if c.err != nil {
			return c.err
		}
		c.recordWrite()
	}
	return nil
}

func (c *Conn) recordWrite() {
	n := c.n
	if c.tls != nil {
		n = c.tls.Sent(n)
	}
	c.sent += n
	c.sched.opts.Stats.NetOutput.Add(uint64(n))
}

// prepareRead reports whether input may be available. If not, the connection is now idle or closed.
func (c *Conn) prepareRead() bool {
	if !c.end.Allows(ending.Start) {
		c.closeConnAndSession()
		return false
	}
	in := c.session.Input()
	switch {
	case !in.HasPartialRequest():
		c.partialSince, c.received = time.Time{}, 0
	case c.partialSince.IsZero():
		c.partialSince = time.Now()
	}
	if !c.ready {
		c.phase = phaseIdle
		c.buf = nil // the session may have dropped that buffer
		if c.session.WritesBlocked() {
			c.scheduleUnblock()
		}
	}
	return c.ready
}

// receive reads the available input. It returns false if there is none or the connection has
// closed.
func (c *Conn) receive() bool {
	if !c.prepareRead() {
		return false
	}
	c.readSocket()
	return c.finishRead()
}

// readSocket reads from the socket without blocking.
func (c *Conn) readSocket() {
	c.buf = c.readSpace()
	if err := c.raw.Read(c.input); err != nil {
		c.err = err
	}
}

// finishRead processes the result of a read. Its result has the same meaning as that of receive.
func (c *Conn) finishRead() bool {
	n, ended := c.takeInput()
	if n == 0 && ended {
		c.closeConnAndSession()
		return false
	}
	return n > 0 || c.prepareRead()
}

// takeInput gives the session the result of a read, and returns the number of bytes. If the input
// has ended, the next read finds the same end.
func (c *Conn) takeInput() (n int, ended bool) {
	in := c.session.Input()
	if c.tls != nil {
		ahead := c.presence.moveAhead(in)
		n, ended = c.decrypt(in)
		n += ahead
	} else {
		n, ended = c.inspectRead()
		in.Advance(n)
	}
	c.recordRead(n)
	return n, ended
}

// inspectRead returns the length of the last read, and whether it found the end of the input.
func (c *Conn) inspectRead() (n int, ended bool) {
	if c.err == nil {
		n = c.n
	}
	ended = n == 0 && c.err != unix.EAGAIN
	// A short read has drained the socket, and later data triggers a new event. A hangup may have
	// been reported together with the data.
	c.ready = ended || n == len(c.buf) || n > 0 && c.hangup
	return n, ended
}

// detachFromLoop moves the connection to a dedicated goroutine, which returns it to the event loop
// once it no longer needs to block.
func (c *Conn) detachFromLoop(settle bool) {
	c.phase = phaseDetached
	c.sched.dedicated.Go(func() { c.serveDedicated(settle) })
}

// serveDedicated serves a detached connection until it closes or can return to the event loop.
func (c *Conn) serveDedicated(settle bool) {
	c.session.SetOnLoop(false)
	c.presence.polled = c.tls == nil // the loop reads ahead only for the connections that it owns
	over := c.serve(c.sched.ctx, settle)
	c.presence.StopWatching()
	c.presence.polled = true
	if over {
		c.session.StopPushes()
	}
	c.outQueue.Drain()
	c.mu.Lock()
	defer c.mu.Unlock()
	if over || !c.clearDeadlines() {
		c.closeConnAndSession()
		return
	}
	c.session.SetOnLoop(true)
	c.ready = true
	c.runUntilWait(nil)
}

// clearDeadlines clears the read deadline, because checkTimeouts enforces timeouts on an event
// loop.
func (c *Conn) clearDeadlines() bool {
	if c.idleDeadlineSetAt.IsZero() && c.partialSince.IsZero() {
		return true
	}
	c.idleDeadlineSetAt, c.partialSince, c.received = time.Time{}, time.Time{}, 0
	return c.conn.SetReadDeadline(time.Time{}) == nil
}

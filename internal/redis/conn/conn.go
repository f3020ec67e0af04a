package conn

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"repld/internal/base/connlimit"
	"repld/internal/redis/commands"
	"repld/internal/redis/ending"
	"repld/internal/redis/info"
	"repld/internal/redis/outbox"
)

// Conn moves bytes between a connection and its session.
//
// Setting a deadline costs about as much as a small command, so it is done rarely. The idle
// deadline is renewed after an eighth of it has passed, and the partial-request deadline is set
// only while a request is incomplete.
type Conn struct {
	sched     *Scheduler
	session   Session
	client    *info.Client
	conn      net.Conn
	end       *ending.State
	presence  *Presence
	onClose   func()      // called once, when the connection has ended
	kept      atomic.Bool // see [Conn.Keep]
	loopState             // used if the connection is on an event loop

	sent              int           // bytes of the session's output that were sent
	outQueue          *outbox.Queue // output that the client has not read; nil until needed
	idleDeadlineSetAt time.Time     // zero if no idle deadline is set
	releasing         bool          // that deadline frees buffers instead of closing
	released          bool          // it has just done so
	partialSince      time.Time     // start of the incomplete request; zero if none
	received          int           // bytes received since partialSince
	// When the [ioBatch] that resumes the connection has run; zero once that has been used.
	batchRanAt time.Time
	// unreadSince is when the poller has reported input that had to wait for an earlier request,
	// counted from the start of the scheduler. It is 0 if there is none.
	unreadSince atomic.Int64
}

// Start serves the connection, and calls onClose when it and its session have been closed.
func (c *Conn) Start(onClose func()) {
	if c.loop == nil {
		c.onClose = onClose
		go c.run(c.sched.ctx)
		return
	}
	c.loop.add(c, onClose)
}

// Presence returns what watches the connection's client.
func (c *Conn) Presence() *Presence { return c.presence }

// ResultArrived tells an event loop that [Session.ResultReady] has been signaled. It does not
// block.
func (c *Conn) ResultArrived() {
	if c.loop != nil {
		c.loop.post(c)
	}
}

// notify makes the connection check for a close request or a push request.
func (c *Conn) notify() {
	if c.loop != nil {
		c.loop.post(c)
		return
	}
	c.interruptRead()
}

// interrupt wakes a connection that waits for input, because it is to be closed.
func (c *Conn) interrupt() {
	if c.loop != nil {
		c.interruptRead() // it may be on a dedicated goroutine
	}
	c.notify()
}

func (c *Conn) interruptRead() {
	_ = c.conn.SetReadDeadline(expiredDeadline) // fails only if closed, which also wakes the reader
}

// run serves the connection until it ends.
func (c *Conn) run(ctx context.Context) {
	c.serve(ctx, false)
	c.session.StopPushes()
	c.outQueue.Drain()
	c.closeConnAndSession()
}

// closeConnAndSession closes the connection and its session. On an event loop, the caller must hold
// c.mu.
func (c *Conn) closeConnAndSession() {
	if c.phase == phaseClosed {
		return
	}
	c.phase = phaseClosed
	if c.mustLinger() {
		go func() {
			c.linger()
			c.release()
		}()
		return
	}
	c.release()
}

func (c *Conn) release() {
	c.session.Close() // not before lingering, because this returns the memory of its buffers
	if !c.kept.Load() {
		_ = c.conn.Close()
	}
	c.presence.StopWatching()
	if c.loop != nil {
		c.loop.remove(c.client.ID)
	}
	c.onClose()
}

// ForceClose closes the connection even if it is in use, so that pending I/O fails. If the
// connection is in an ioBatch, it is closed when the batch is done.
func (c *Conn) ForceClose() {
	if c.kept.Load() {
		return
	}
	if c.loop == nil {
		_ = c.conn.Close()
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.forceClosed = true; c.phase != phaseBatched {
		_ = c.conn.Close()
	}
}

// serve drives the connection and returns true when it ends. For a connection of an event loop, it
// returns false as soon as it would only wait for a new request. If settle is true, a result from
// the Backend is ready. A panic closes only this connection.
func (c *Conn) serve(ctx context.Context, settle bool) (over bool) {
	defer func() {
		if v := recover(); v != nil {
			c.sched.opts.OnPanic(c.client.ID, v)
			over = true
		}
	}()
	if settle {
		c.session.SettleBatch()
	}
	for worked := settle; ; {
		st := c.session.Step(ctx)
		worked = worked || st != NeedInput
		switch st {
		case Waiting:
			if !c.awaitBackend(ctx) { // the server is closing without draining
				c.session.AbandonSubmission()
				c.flush()
				return true
			}
		case Blocking:
			if !c.flush() {
				c.dropOutput()
			}
			c.session.RunBlocking(ctx)
		case Flush:
			if c.outputDue() && !c.flush() {
				return true
			}
		case Deliver:
			if !c.flush() {
				c.dropOutput()
			}
		case NeedInput:
			if c.end.Reason() == ending.NoActive {
				// The connection is about to be closed, and its last replies go with the close. A
				// client that got them earlier would use up its retries on this node.
				if c.read() {
					continue
				}
				c.flush()
				return true
			}
			if !c.flush() {
				return true
			}
			if c.loop != nil && !c.session.Input().HasPartialRequest() && c.outQueue.Empty() && !c.session.AcceptsPush() {
				return false
			}
			if worked { // the time for which commands ran or were blocked is not the client's
				c.restartPartialTimer()
				worked = false
			}
			if !c.read() {
				return true
			}
		case Closing:
			c.flush()
			return true
		default:
			panic(fmt.Sprintf("session state %d", st))
		}
	}
}

// awaitBackend waits for the Backend's result and passes it to the session. It returns false if ctx
// is done first.
func (c *Conn) awaitBackend(ctx context.Context) bool {
	select {
	case <-c.session.ResultReady():
		c.session.SettleBatch()
		return true
	case <-ctx.Done():
		return false
	}
}

// flush sends as much of the session's output as the socket accepts, and queues the rest. It blocks
// only if too much is queued. It returns false if the server has closed the connection.
func (c *Conn) flush() bool {
	if c.loop != nil && c.outQueue.Empty() && !c.session.AcceptsPush() {
		if err := c.tryWrite(); err != nil && err != unix.EAGAIN {
			return false
		}
	}
	if c.sent < len(c.session.Output()) {
		c.queueOutput()
	}
	c.clearOutput()
	until := c.session.OutputQueued()
	switch {
	case c.outQueue == nil:
		return true
	case !c.session.Input().Authenticated():
		return c.outQueue.WaitUntilSent()
	}
	if !c.partialSince.IsZero() {
		defer c.extendPartialTimer(time.Now())
	}
	return c.outQueue.WaitForCapacity(until)
}

// extendPartialTimer gives an incomplete request back the time in which the server did not read.
func (c *Conn) extendPartialTimer(stoppedAt time.Time) {
	c.partialSince = c.partialSince.Add(time.Since(stoppedAt))
}

// maxOutputBeforeLogin is the length of unsent replies at which a connection without a login stops
// executing commands until its socket has taken them.
const maxOutputBeforeLogin = 16 << 10

// outputDue reports whether the output is too long to wait for the replies of the next batch.
func (c *Conn) outputDue() bool {
	n := len(c.session.Output())
	return n > commands.ChunkBytes || (n > maxOutputBeforeLogin && !c.session.Input().Authenticated())
}

// Pusher returns the function with which other goroutines send push messages to the client. From
// now on, these share the output queue with replies.
func (c *Conn) Pusher() func(b []byte) {
	c.ensureOutQueue()
	return c.outQueue.Push
}

// Hijack waits until all replies are sent and returns the connection for direct use.
func (c *Conn) Hijack() net.Conn {
	c.outQueue.Drain()
	c.presence.StopWatching()
	return c.conn
}

// Keep is like [Conn.Hijack], but the connection outlives its session. The caller closes it.
func (c *Conn) Keep() net.Conn {
	nc := c.Hijack()
	c.kept.Store(true)
	return nc
}

func (c *Conn) ensureOutQueue() {
	if c.outQueue == nil {
		o := &c.sched.opts
		onSent := func(n int) {
			if c.end.Allows(ending.Reply) {
				o.Stats.NetOutput.Add(uint64(n))
			}
		}
		onDrop := func(unsent int) {
			o.Stats.WriteTimeouts.Add(1)
			o.Logger.Warn("client disconnected: it is not reading its replies",
				"client", c.client.ID, "unsent", unsent, "limit", o.MaxOutputBytes)
		}
		var flusher *outbox.Flusher
		if c.loop != nil {
			flusher = &c.loop.flusher
		}
		account := c.session.OutputCharge().Account()
		c.outQueue = outbox.New(
			newQueueTarget(c), flusher, account, o.MaxOutputBytes, o.WriteTimeout, onSent, onDrop)
		c.client.SetOutputQueue(c.outQueue)
	}
}

// queueOutput queues the unsent output for sending in the background.
func (c *Conn) queueOutput() {
	c.ensureOutQueue()
	if out := c.session.Output()[c.sent:]; len(out) < outbox.NoCopyThreshold {
		c.outQueue.Add(out)
	} else {
		c.outQueue.Adopt(c.session.TakeOutput(), c.sent, c.session.OutputCharge())
	}
	c.sent = 1 // makes clearOutput reset the session's output
}

// dropOutput discards the output of a connection that the server has closed. The session goes on,
// because it must settle its submissions.
func (c *Conn) dropOutput() {
	c.end.Record(ending.SocketClosed)
	c.session.ClearOutput()
	c.sent = 0
}

// clearOutput forgets output that was sent.
func (c *Conn) clearOutput() {
	if c.sent > 0 {
		c.session.OutputSent(c.takeIOTime())
		c.session.ClearOutput()
		c.sent = 0
	}
}

// read waits for more bytes. It returns false if the connection must be closed.
func (c *Conn) read() bool {
	in := c.session.Input()
	space := in.Space()
	if c.presence.StopWatching() {
		c.idleDeadlineSetAt = time.Time{}
	}
	if !c.setReadDeadline() {
		return false
	}
	// Check after setting the deadline, which may have overwritten the one that ends the wait.
	if !c.end.Allows(ending.Start) {
		return false
	}
	if c.session.HasPushRequest() {
		return c.clearWakeDeadline()
	}
	n, err := c.presence.Read(space)
	if n > 0 {
		if c.outQueue != nil {
			c.outQueue.LastInput.Store(time.Now().UnixNano())
		}
		in.Advance(n)
		c.unreadSince.Store(0) // the poller may have reported the input of an earlier read
		c.recordRead(n)
	}
	if err == nil || (n > 0 && c.end.Allows(ending.Start)) {
		return true
	}
	if errors.Is(err, os.ErrDeadlineExceeded) && c.end.Allows(ending.Start) {
		if c.session.HasPushRequest() {
			return c.clearWakeDeadline()
		}
		if c.releasing {
			c.releaseBuffers()
			c.released = true
			return true
		}
		if c.partialSince.IsZero() && !c.outQueue.Empty() {
			return true // not idle: the client is still reading replies
		}
		c.reportTimeout()
	}
	return false
}

func (c *Conn) recordRead(n int) {
	unread := c.unreadSince.Load()
	if unread != 0 {
		c.unreadSince.Store(0)
	}
	if n == 0 {
		c.batchRanAt = time.Time{}
		return
	}
	at := c.takeIOTime()
	if unread != 0 {
		at = c.sched.started.Add(time.Duration(unread))
	}
	c.session.InputArrived(at)
	c.received += n
	c.sched.opts.Stats.NetInput.Add(uint64(n))
}

// takeIOTime returns the time of the read or write that has just ended. Those of a batch share one
// reading of the clock.
func (c *Conn) takeIOTime() time.Time {
	at := c.batchRanAt
	if at.IsZero() {
		return time.Now()
	}
	c.batchRanAt = time.Time{}
	return at
}

// clearWakeDeadline clears the deadline that was set to wake the Conn.
func (c *Conn) clearWakeDeadline() bool {
	c.idleDeadlineSetAt = time.Time{}
	return c.conn.SetReadDeadline(time.Time{}) == nil
}

// restartPartialTimer is called when a request is complete, so that a partly received next request
// gets its own timeout.
func (c *Conn) restartPartialTimer() {
	if !c.partialSince.IsZero() {
		c.partialSince, c.received = time.Now(), 0
	}
}

// setReadDeadline chooses how long to wait for the next bytes.
func (c *Conn) setReadDeadline() bool {
	idle := c.sched.idleLimit()
	if c.session.AwaitsPush() {
		idle = 0 // a client that waits for push messages need not send anything
	}
	wasReleasing, released := c.releasing, c.released
	c.released = false
	c.releasing = (idle == 0 || (idle > releaseDelay && !released)) && c.hasSpareBuffers()
	if c.releasing != wasReleasing && !c.clearWakeDeadline() {
		return false
	}
	if c.releasing {
		idle = releaseDelay
	}
	if !c.session.Input().HasPartialRequest() {
		wasPartial := !c.partialSince.IsZero()
		c.partialSince, c.received = time.Time{}, 0
		if idle == 0 {
			if !wasPartial && c.idleDeadlineSetAt.IsZero() {
				return true
			}
			c.idleDeadlineSetAt = time.Time{}
			return c.conn.SetReadDeadline(time.Time{}) == nil
		}
		now := time.Now()
		if released && !c.releasing {
			now = now.Add(-releaseDelay) // the idle time began before the release
		}
		if !wasPartial && now.Sub(c.idleDeadlineSetAt) < idle/8 {
			return true
		}
		c.idleDeadlineSetAt = now
		return c.conn.SetReadDeadline(now.Add(idle)) == nil
	}
	if c.partialSince.IsZero() {
		c.partialSince = time.Now()
	}
	return c.conn.SetReadDeadline(c.partialRequestDeadline()) == nil
}

// partialRequestDeadline returns when the incomplete request must be complete. It is allowed
// PartialTimeout, plus the time that the bytes received so far take at MinBytesPerSecond.
func (c *Conn) partialRequestDeadline() time.Time {
	transferTime := time.Duration(float64(c.received) / float64(c.sched.opts.MinBytesPerSecond) * float64(time.Second))
	return c.partialSince.Add(c.sched.opts.PartialTimeout + transferTime)
}

func (c *Conn) reportTimeout() {
	c.end.Record(ending.OverLimit)
	if c.partialSince.IsZero() {
		c.sched.opts.Stats.Idle.Add(1)
		c.sched.opts.Logger.Debug("client disconnected: idle timeout", "client", c.client.ID)
		return
	}
	c.sched.opts.Stats.Partial.Add(1)
	c.sched.opts.LogLimiter.Log(connlimit.RemoteHost(c.conn),
		"client disconnected: timed out waiting for the rest of a request",
		slog.Int64("client", c.client.ID), slog.Int("received", c.received))
}

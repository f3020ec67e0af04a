package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"runtime/debug"
	"time"

	"golang.org/x/sys/unix"

	"repld/internal/base/connlimit"
	"repld/internal/redis/commands"
	"repld/internal/redis/outbox"
)

// driver moves bytes between a connection and its session. It is the only part that handles sockets
// and deadlines. A plain TCP or unix connection runs on an event loop and gets its own goroutine
// only while it must block (see driver_state.go). Other connections always have their own
// goroutine.
//
// Setting a deadline costs about as much as a small command, so it is done rarely. The idle
// deadline is renewed after an eighth of it has passed, and the partial-request deadline is set
// only while a request is incomplete.
type driver struct {
	srv       *Server
	session   *Session
	conn      net.Conn
	onClose   func() // called once, when the connection has ended
	loopState        // used if the connection is on an event loop

	sent              int           // bytes of the session's output that were sent
	outQueue          *outbox.Queue // output that the client has not read; nil until needed
	idleDeadlineSetAt time.Time     // zero if no idle deadline is set
	partialSince      time.Time     // start of the incomplete request; zero if none
	received          int           // bytes received since partialSince
}

func newDriver(srv *Server, session *Session, conn net.Conn) *driver {
	d := &driver{srv: srv, session: session, conn: conn}
	session.pusher, session.hijack = d.pusher, d.hijack
	return d
}

// run serves the connection until it ends.
func (d *driver) run(ctx context.Context) {
	d.serve(ctx, false)
	d.session.stopPushes() // stop push messages
	d.outQueue.Drain()
	d.closeConnAndSession()
}

// closeConnAndSession closes the connection and its session. On an event loop, the caller must hold
// d.mu.
func (d *driver) closeConnAndSession() {
	if d.phase == phaseClosed {
		return
	}
	d.phase = phaseClosed
	d.session.Close()
	_ = d.conn.Close()
	if d.loop != nil {
		d.loop.remove(d.session.info.ID)
	}
	d.onClose()
}

// forceClose closes the connection even if it is in use, so that pending I/O fails. If the
// connection is in an ioBatch, it is closed when the batch is done.
func (d *driver) forceClose() {
	if d.loop == nil {
		_ = d.conn.Close()
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.forceClosed = true; d.phase != phaseBatched {
		_ = d.conn.Close()
	}
}

// serve drives the connection and returns true when it ends. For a connection of an event loop, it
// returns false as soon as it would only wait for a new request. If settle is true, a result from
// the Backend is ready. A panic closes only this connection.
func (d *driver) serve(ctx context.Context, settle bool) (over bool) {
	defer func() {
		if v := recover(); v != nil {
			d.reportPanic(v)
			over = true
		}
	}()
	if settle {
		d.session.SettleBatch()
	}
	for {
		st := d.session.Step(ctx)
		if st != NeedInput {
			d.restartPartialTimer()
		}
		switch st {
		case Waiting:
			if !d.awaitBackend(ctx) { // the server is closing without draining
				d.session.AbandonSubmission()
				d.flush()
				return true
			}
		case Blocking:
			if !d.flush() {
				return true
			}
			d.runBlocking(ctx)
		case Flush:
			// Short replies wait for those of the next batch, if there is one.
			if len(d.session.Output()) > commands.ChunkBytes && !d.flush() {
				return true
			}
		case Deliver:
			if !d.flush() {
				return true
			}
		case NeedInput:
			if !d.flush() {
				return true
			}
			if d.loop != nil && !d.session.Input().HasPartialRequest() && d.outQueue.Empty() && !d.session.acceptsPush() {
				return false
			}
			if !d.read() {
				return true
			}
		case Closing:
			d.flush()
			return true
		default:
			panic(fmt.Sprintf("session state %d", st))
		}
	}
}

// runBlocking executes a command that may block. A change feed read can block forever, so it is
// canceled if the client disconnects. So is a held command, which the client may send again.
func (d *driver) runBlocking(ctx context.Context) {
	if d.session.isFeedRead() || d.session.mayBeHeld() {
		defer outbox.WatchHangup(d.conn, func() { d.session.info.Close() })()
	}
	d.session.RunBlocking(ctx)
}

// awaitBackend waits for the Backend's result and passes it to the session. It returns false if ctx
// is done first.
func (d *driver) awaitBackend(ctx context.Context) bool {
	kicked := d.session.info.CloseCtx.Done()
	if !d.session.blockState.waiting.Load() {
		kicked = nil
	} else if d.loop == nil { // an event loop detects hangups itself
		defer outbox.WatchHangup(d.conn, d.session.cancelBlocked)()
	} else if d.hasHungUp() { // before the command blocked, when there was nothing to cancel
		d.session.cancelBlocked()
	}
	for {
		select {
		case <-d.session.ResultReady():
			d.session.SettleBatch()
			return true
		case <-kicked:
			d.session.cancelBlocked()
			kicked = nil
		case <-ctx.Done():
			return false
		}
	}
}

func (d *driver) reportPanic(v any) {
	d.srv.stats.Panics.Add(1)
	d.srv.opts.Logger.Error("session panicked", "client", d.session.info.ID, "panic", fmt.Sprint(v), "stack", string(debug.Stack()))
	if f := d.srv.opts.OnPanic; f != nil {
		f(v)
	}
}

// flush sends as much of the session's output as the socket accepts, and queues the rest. It blocks
// only if too much is queued. It returns false if the connection is broken.
func (d *driver) flush() bool {
	if d.loop != nil && d.outQueue.Empty() && !d.session.acceptsPush() {
		if err := d.tryWrite(); err != nil && err != unix.EAGAIN {
			return false
		}
	}
	if d.sent < len(d.session.Output()) {
		d.queueOutput()
	}
	d.clearOutput()
	if d.session.streamed == nil { // otherwise a push message would land inside the reply
		d.session.pushes.release()
	}
	return d.outQueue == nil || d.outQueue.WaitForCapacity(d.session.streamDeadline())
}

// pusher returns the function with which other goroutines send push messages to the client. From
// now on, these share the output queue with replies.
func (d *driver) pusher() func(b []byte) {
	d.ensureOutQueue()
	return d.outQueue.Push
}

// hijack waits until all replies are sent and returns the connection for direct use.
func (d *driver) hijack() net.Conn {
	d.outQueue.Drain()
	return d.conn
}

func (d *driver) ensureOutQueue() {
	if d.outQueue == nil {
		d.outQueue = outbox.New(d.conn, d.srv.opts.MaxOutputBytes, d.srv.opts.WriteTimeout, func(n int) { d.srv.stats.NetOutput.Add(uint64(n)) }, func(left int) {
			d.srv.stats.WriteTimeouts.Add(1)
			d.srv.opts.Logger.Warn("client disconnected: it is not reading its replies", "client", d.session.info.ID, "unsent", left, "limit", d.srv.opts.MaxOutputBytes)
		})
	}
}

// queueOutput queues the unsent output for sending in the background.
func (d *driver) queueOutput() {
	d.ensureOutQueue()
	if out := d.session.Output()[d.sent:]; len(out) < outbox.NoCopyThreshold {
		d.outQueue.Add(out, false)
	} else {
		d.outQueue.Add(d.session.takeOutput()[d.sent:], true)
	}
	d.sent = 1 // makes clearOutput reset the session's output
}

// clearOutput forgets output that was sent.
func (d *driver) clearOutput() {
	if d.sent > 0 {
		d.session.ClearOutput()
		d.sent = 0
	}
}

// read waits for more bytes. It returns false if the connection must be closed.
func (d *driver) read() bool {
	in := d.session.Input()
	space := in.Space()
	if !d.setReadDeadline() {
		return false
	}
	// Check after setting the deadline, which may have overwritten the one that Close set to wake
	// us.
	if d.session.info.CloseRequested.Load() {
		return false
	}
	if d.session.hasPushRequest() {
		return d.clearWakeDeadline()
	}
	n, err := d.conn.Read(space)
	if n > 0 {
		if d.outQueue != nil {
			d.outQueue.LastInput.Store(time.Now().UnixNano())
		}
		in.Advance(n)
		d.received += n
		d.srv.stats.NetInput.Add(uint64(n))
	}
	if err == nil || n > 0 && !d.session.info.CloseRequested.Load() {
		return true
	}
	if errors.Is(err, os.ErrDeadlineExceeded) && !d.session.info.CloseRequested.Load() {
		if d.session.hasPushRequest() {
			return d.clearWakeDeadline()
		}
		if d.partialSince.IsZero() && !d.outQueue.Empty() {
			return true // not idle: the client is still reading replies
		}
		d.reportTimeout()
	}
	return false
}

// clearWakeDeadline clears the deadline that was set to wake the driver.
func (d *driver) clearWakeDeadline() bool {
	d.idleDeadlineSetAt = time.Time{}
	return d.conn.SetReadDeadline(time.Time{}) == nil
}

// restartPartialTimer is called when a request is complete, so that a partly received next request
// gets its own timeout.
func (d *driver) restartPartialTimer() {
	if !d.partialSince.IsZero() {
		d.partialSince, d.received = time.Now(), 0
	}
}

// setReadDeadline chooses how long to wait for the next bytes.
func (d *driver) setReadDeadline() bool {
	idle := time.Duration(d.srv.idleTimeout.Load())
	if d.session.acceptsPush() {
		idle = 0 // a client that waits for push messages need not send anything
	}
	if !d.session.Input().HasPartialRequest() {
		wasPartial := !d.partialSince.IsZero()
		d.partialSince, d.received = time.Time{}, 0
		if idle == 0 {
			if !wasPartial && d.idleDeadlineSetAt.IsZero() {
				return true
			}
			d.idleDeadlineSetAt = time.Time{}
			return d.conn.SetReadDeadline(time.Time{}) == nil
		}
		now := time.Now()
		if !wasPartial && now.Sub(d.idleDeadlineSetAt) < idle/8 {
			return true
		}
		d.idleDeadlineSetAt = now
		return d.conn.SetReadDeadline(now.Add(idle)) == nil
	}
	if d.partialSince.IsZero() {
		d.partialSince = time.Now()
	}
	return d.conn.SetReadDeadline(d.partialRequestDeadline()) == nil
}

// partialRequestDeadline returns when the incomplete request must be complete. It is allowed
// PartialTimeout, plus the time that the bytes received so far take at MinBytesPerSecond.
func (d *driver) partialRequestDeadline() time.Time {
	transferTime := time.Duration(float64(d.received) / float64(d.srv.opts.MinBytesPerSecond) * float64(time.Second))
	return d.partialSince.Add(d.srv.opts.PartialTimeout + transferTime)
}

func (d *driver) reportTimeout() {
	if d.partialSince.IsZero() {
		d.srv.stats.Idle.Add(1)
		d.srv.opts.Logger.Debug("client disconnected: idle timeout", "client", d.session.info.ID)
		return
	}
	d.srv.stats.Partial.Add(1)
	d.srv.opts.LogLimiter.Log(connlimit.RemoteHost(d.conn), "client disconnected: timed out waiting for the rest of a request", slog.Int64("client", d.session.info.ID), slog.Int("received", d.received))
}

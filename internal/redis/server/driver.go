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

	"repld/internal/base/admit"
	"repld/internal/redis/commands"
	"repld/internal/redis/outbox"
)

// driver moves bytes between one connection and its session. It is the only part that knows sockets and deadlines. A plain connection is
// driven by a loop, and by a goroutine of its own only while it has to wait (turn.go); any other one by a goroutine all its life.
//
// Deadlines are set seldom, because each costs about as much as a small command: the idle deadline is renewed when an eighth of it has passed, the
// partial-request deadline only while a request is incomplete.
type driver struct {
	srv     *Server
	session *Session
	conn    net.Conn
	left    func() // called once, when the connection has ended
	shared         // with the other connections of a loop

	sent     int           // bytes of the session's output that were sent
	kept     *outbox.Queue // what its client has not taken; nil until there is some
	readSet  time.Time     // when the idle deadline was set; zero: no read deadline is set
	begun    time.Time     // of the incomplete request; zero: none
	received int           // bytes since begun
}

func newDriver(srv *Server, session *Session, conn net.Conn) *driver {
	d := &driver{srv: srv, session: session, conn: conn}
	session.pusher, session.surrender = d.pusher, d.surrender
	return d
}

// run serves the connection until it ends.
func (d *driver) run(ctx context.Context) {
	d.serve(ctx, false)
	d.session.unlistenAll() // nothing more is sent
	d.kept.Drain()
	d.end()
}

// end closes the connection. In a loop the caller holds turn.
func (d *driver) end() {
	if d.phase == ended {
		return
	}
	d.phase = ended
	d.session.Close()
	_ = d.conn.Close()
	if d.loop != nil {
		d.loop.forget(d.session.info.ID)
	}
	d.left()
}

// cut closes the connection under whoever uses it, which is an error to him; under a crowd as soon as that is done.
func (d *driver) cut() {
	if d.loop == nil {
		_ = d.conn.Close()
		return
	}
	d.turn.Lock()
	defer d.turn.Unlock()
	if d.isCut = true; d.phase != crowded {
		_ = d.conn.Close()
	}
}

// serve drives the connection until it ends; one of a loop until it has nothing to wait for but a new request, then it returns false. With settle the
// Backend has answered. A panic ends this connection only.
func (d *driver) serve(ctx context.Context, settle bool) (over bool) {
	defer func() {
		if v := recover(); v != nil {
			d.panicked(v)
			over = true
		}
	}()
	if settle {
		d.session.Settle()
	}
	for {
		st := d.session.Step(ctx)
		if st != NeedInput {
			d.completed()
		}
		switch st {
		case Waiting:
			if !d.await(ctx) { // the server closes at once
				d.session.Abandon()
				d.flush()
				return true
			}
		case Blocking:
			if !d.flush() {
				return true
			}
			d.block(ctx)
		case Flush:
			// Short replies wait for those of the next batch, if there is one.
			if len(d.session.Output()) > commands.PieceBytes && !d.flush() {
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
			if d.loop != nil && !d.session.Input().Partial() && d.kept.None() && !d.session.listens() {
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

// block has a command executed that may wait. One that follows the log may do so for ever, so it ends with its client.
func (d *driver) block(ctx context.Context) {
	if d.session.follows() {
		defer outbox.WatchHangup(d.conn, func() { d.session.info.Close() })()
	}
	d.session.Block(ctx)
}

// await waits for the Backend's answer and takes it; false if ctx ends before.
func (d *driver) await(ctx context.Context) bool {
	kicked := d.session.info.Kicked.Done()
	if !d.session.parked.waits.Load() {
		kicked = nil
	} else if d.loop == nil { // a loop hears of hang-ups by itself
		defer outbox.WatchHangup(d.conn, d.session.leave)()
	}
	for {
		select {
		case <-d.session.Done():
			d.session.Settle()
			return true
		case <-kicked:
			d.session.leave()
			kicked = nil
		case <-ctx.Done():
			return false
		}
	}
}

func (d *driver) panicked(v any) {
	d.srv.stats.Panics.Add(1)
	d.srv.opts.Logger.Error("session panicked", "client", d.session.info.ID, "panic", fmt.Sprint(v), "stack", string(debug.Stack()))
	if f := d.srv.opts.OnPanic; f != nil {
		f(v)
	}
}

// flush sends the session's output, as much as the client takes at once, and keeps the rest. It waits only if too much is kept; false if the connection is broken.
func (d *driver) flush() bool {
	if d.loop != nil && d.kept.None() && !d.session.listens() {
		if err := d.offer(); err != nil && err != unix.EAGAIN {
			return false
		}
	}
	if d.sent < len(d.session.Output()) {
		d.keep()
	}
	d.clearOutput()
	if d.session.listing == nil { // else a message would land inside the reply
		d.session.listening.release()
	}
	return d.kept == nil || d.kept.Pace(d.session.patience())
}

// pusher returns how messages are sent that the client listens to, by whoever publishes them. They go the way of replies from now on.
func (d *driver) pusher() func(b []byte) {
	d.makeKept()
	return d.kept.Push
}

// surrender returns the connection when all replies are sent.
func (d *driver) surrender() net.Conn {
	d.kept.Drain()
	return d.conn
}

func (d *driver) makeKept() {
	if d.kept == nil {
		d.kept = outbox.New(d.conn, d.srv.opts.MaxOutputBytes, d.srv.opts.WriteTimeout, func(n int) { d.srv.stats.NetOutput.Add(uint64(n)) }, func(left int) {
			d.srv.stats.WriteTimeouts.Add(1)
			d.srv.opts.Logger.Warn("client disconnected: it is not reading its replies", "client", d.session.info.ID, "unsent", left, "limit", d.srv.opts.MaxOutputBytes)
		})
	}
}

// keep has the rest of the output sent in the background.
func (d *driver) keep() {
	d.makeKept()
	if out := d.session.Output()[d.sent:]; len(out) < outbox.OwnPiece {
		d.kept.Add(out, false)
	} else {
		d.kept.Add(d.session.takeOutput()[d.sent:], true)
	}
	d.sent = 1 // so that clearOutput tells the session
}

// clearOutput forgets output that was sent.
func (d *driver) clearOutput() {
	if d.sent > 0 {
		d.session.Sent()
		d.sent = 0
	}
}

// read waits for more bytes; false when the connection is to end.
func (d *driver) read() bool {
	in := d.session.Input()
	space := in.Space()
	if !d.setReadDeadline() {
		return false
	}
	// Asked after the deadline was set: whoever sets kick wakes us by a deadline of its own.
	if d.session.info.Kick.Load() {
		return false
	}
	if d.session.summonedNow() {
		return d.undisturbed()
	}
	n, err := d.conn.Read(space)
	if n > 0 {
		if d.kept != nil {
			d.kept.Heard.Store(time.Now().UnixNano())
		}
		in.Advance(n)
		d.received += n
		d.srv.stats.NetInput.Add(uint64(n))
	}
	if err == nil || n > 0 && !d.session.info.Kick.Load() {
		return true
	}
	if errors.Is(err, os.ErrDeadlineExceeded) && !d.session.info.Kick.Load() {
		if d.session.summonedNow() {
			return d.undisturbed()
		}
		if d.begun.IsZero() && !d.kept.None() {
			return true // not idle: it takes its replies
		}
		d.timedOut()
	}
	return false
}

// undisturbed takes back the deadline that woke the driver.
func (d *driver) undisturbed() bool {
	d.readSet = time.Time{}
	return d.conn.SetReadDeadline(time.Time{}) == nil
}

// completed is called when a request is complete: what is received of the next one has its own time.
func (d *driver) completed() {
	if !d.begun.IsZero() {
		d.begun, d.received = time.Now(), 0
	}
}

// setReadDeadline chooses how long to wait for the next bytes.
func (d *driver) setReadDeadline() bool {
	idle := time.Duration(d.srv.idleTimeout.Load())
	if d.session.listens() {
		idle = 0 // it has nothing to say
	}
	if !d.session.Input().Partial() {
		wasPartial := !d.begun.IsZero()
		d.begun, d.received = time.Time{}, 0
		if idle == 0 {
			if !wasPartial && d.readSet.IsZero() {
				return true
			}
			d.readSet = time.Time{}
			return d.conn.SetReadDeadline(time.Time{}) == nil
		}
		now := time.Now()
		if !wasPartial && now.Sub(d.readSet) < idle/8 {
			return true
		}
		d.readSet = now
		return d.conn.SetReadDeadline(now.Add(idle)) == nil
	}
	if d.begun.IsZero() {
		d.begun = time.Now()
	}
	return d.conn.SetReadDeadline(d.partialDue()) == nil
}

// partialDue is when the incomplete request has to be complete: it may take PartialTimeout, and longer only as it keeps coming at the least speed.
func (d *driver) partialDue() time.Time {
	honest := time.Duration(float64(d.received) / float64(d.srv.opts.MinBytesPerSecond) * float64(time.Second))
	return d.begun.Add(d.srv.opts.PartialTimeout + honest)
}

func (d *driver) timedOut() {
	if d.begun.IsZero() {
		d.srv.stats.Idle.Add(1)
		d.srv.opts.Logger.Debug("client disconnected: idle timeout", "client", d.session.info.ID)
		return
	}
	d.srv.stats.Partial.Add(1)
	d.srv.opts.Notes.Say(admit.Host(d.conn), "client disconnected: timed out waiting for the rest of a request", slog.Int64("client", d.session.info.ID), slog.Int("received", d.received))
}

package replica

import (
	"context"
	"errors"
	"fmt"
	"net"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/redis/commands"
	"repld/internal/redis/resp"
	"repld/wal"
)

const (
	stepEvery = 10 * time.Millisecond // each delta pins a snapshot, which costs the writers a Pebble batch
	lookEvery = 100 * time.Millisecond
	pingEvery = time.Second
	silence   = time.Minute // for a replica that is expected to read or reply
	keptSteps = 1024        // deltas tracked until they are acknowledged
)

// link is the connection to one replica. Three goroutines serve it: sendLoop writes to the replica,
// ackLoop reads from it, and pollLoop reads the log, even while sendLoop is blocked.
type link struct {
	Wish
	id     string
	source Source
	conn   net.Conn
	loaded chan struct{} // closed at the first acknowledgement
	asked  atomic.Bool   // Drain is waiting for an acknowledgement

	// Owned by sendLoop.
	out     *wire
	holds   state   // the replica's state once it has applied everything sent
	leftOut touched // keys omitted from the RDB file
	pinged  time.Time

	log struct {
		sync.Mutex
		to      wal.Position // the log has been read up to here
		touched *touched     // changes since sentState
		err     error        // if set, touched is incomplete
	}
	acks struct {
		sync.Mutex
		offset int64
		steps  []sent
		lsn    wal.LSN
	}
}

// sentDelta records that a replica that has reached offset holds the state at lsn.
type sent struct {
	offset int64
	lsn    wal.LSN
}

// run serves the link and returns the error that ended it. It returns nil after serving a replica
// that requested only the RDB file.
func (l *link) run(ctx context.Context) error {
	ctx, end := context.WithCancelCause(ctx)
	defer context.AfterFunc(ctx, func() { _ = l.conn.Close() })()
	var others sync.WaitGroup
	defer others.Wait()
	others.Go(func() { end(guarded(l.listen)) })
	others.Go(func() { end(guarded(func() error { return l.watch(ctx) })) })
	err := guarded(func() error { return l.lead(ctx) })
	end(err)
	if err == nil {
		return nil
	}
	return context.Cause(ctx)
}

// recoverPanic converts a panic in work to an error, so that it ends only this link, just as a
// panic in a command ends only its connection.
func guarded(work func() error) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("panic: %v\n%s", v, debug.Stack())
		}
	}()
	return work()
}

func (l *link) lead(ctx context.Context) error {
	if err := l.begin(ctx); err != nil || l.FileOnly {
		return err
	}
	tick := time.NewTicker(stepEvery)
	defer tick.Stop()
	for {
		if _, visible := l.source.Changes(); visible != l.holds.at {
			if err := l.step(); err != nil {
				return err
			}
		}
		if l.asked.Swap(false) {
			l.out.command([]byte("REPLCONF"), []byte("GETACK"), []byte("*"))
		}
		if err := errors.Join(l.ping(), l.out.w.Flush()); err != nil {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// fullSync sends the initial snapshot.
func (l *link) begin(ctx context.Context) error {
	times, err := l.holds.FieldsExpire()
	times = times && !l.NoKeys
	if err == nil && l.Offsets {
		err = l.out.say("+FULLRESYNC " + l.id + " 0\r\n")
	}
	if err == nil {
		err = l.sendFile(l.holds, times)
	}
	if err != nil || l.FileOnly {
		return err
	}
	if l.Marks { // the replica detects the EOF mark only if no data follows it yet
		_ = l.conn.SetReadDeadline(time.Now().Add(silence))
		select {
		case <-l.loaded:
		case <-ctx.Done():
			return ctx.Err()
		}
		_ = l.conn.SetReadDeadline(time.Time{})
	}
	if err := sendStep(l.out, l.holds, l.holds, &l.leftOut); err != nil {
		return err
	}
	if times {
		if err := l.sendTimes(l.holds); err != nil {
			return err
		}
	}
	l.out.use(0) // some tools acknowledge offset 0 while they load
	l.sent()
	return nil
}

func (l *link) ping() error {
	if time.Since(l.pinged) < pingEvery {
		return nil
	}
	l.pinged = time.Now()
	l.out.command([]byte("PING"))
	return l.out.w.Flush()
}

// sendChanges sends the delta from sentState to the current state.
func (l *link) step() error {
	next, touched, err := l.next()
	if err != nil {
		return err
	}
	was := l.holds
	defer was.Close()
	l.holds = next
	if err = sendStep(l.out, was, next, touched); err == nil {
		l.sent()
	}
	return err
}

// next pins the current state and returns it with the change set up to that state, which it resets.
func (l *link) next() (state, *touched, error) {
	l.log.Lock()
	defer l.log.Unlock()
	next, err := pin(l.source)
	if err != nil {
		return state{}, nil, err
	}
	if err := l.readLocked(next.at); err != nil {
		return state{}, nil, errors.Join(err, next.Close())
	}
	t := l.log.touched
	l.log.touched = newTouched()
	return next, t, nil
}

func (l *link) readLocked(to wal.Position) error {
	log, _ := l.source.Changes()
	if l.log.err == nil {
		l.log.err = l.log.touched.read(log, l.log.to, to)
		l.log.to = to
	}
	return l.log.err
}

// pollLoop reads the log before it can be trimmed, and ends the link when the node stops serving
// reads.
func (l *link) watch(ctx context.Context) error {
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
		if err := l.look(); err != nil {
			return err
		}
	}
}

func (l *link) look() error {
	l.log.Lock()
	defer l.log.Unlock()
	v, err := l.source.Whole()
	if err != nil {
		return err
	}
	if _, visible := l.source.Changes(); !l.FileOnly && visible.LSN > l.log.to.LSN { // a pinned state may be ahead for a moment
		err = l.readLocked(visible)
	}
	return errors.Join(err, v.Close())
}

// ackLoop reads acknowledgements from the replica and ignores all other input.
func (l *link) listen() error {
	var limits resp.Limits
	limits.EnsureDefaults()
	in := resp.NewReader(limits)
	in.SetAuthenticated(false) // the limits for unauthenticated connections are enough
	for loaded := false; ; {
		switch args, err := in.Next(); {
		case err != nil:
			return err
		case args == nil:
			n, err := l.conn.Read(in.Space())
			if err != nil {
				return err
			}
			in.Advance(n)
			if !loaded && l.Marks { // the replica sends empty lines while it loads the file
				_ = l.conn.SetReadDeadline(time.Now().Add(silence))
			}
		case len(args) >= 3 && commands.EqualFold(args[0], "replconf") && commands.EqualFold(args[1], "ack"):
			offset, _ := resp.ParseInt(args[2])
			l.acked(offset)
			if !loaded {
				loaded = true
				_ = l.conn.SetReadDeadline(time.Time{})
				close(l.loaded)
			}
		}
	}
}

// recordSent records the stream offset at which the replica will hold sentState.
func (l *link) sent() {
	l.acks.Lock()
	l.acks.steps = append(l.acks.steps[:min(len(l.acks.steps), keptSteps)], sent{l.out.offset, l.holds.at.LSN})
	l.acks.Unlock()
	l.acked(0) // an empty delta may already be acknowledged
}

// acked records an acknowledged offset and returns the LSN of the latest state that the replica is
// known to hold.
func (l *link) acked(offset int64) wal.LSN {
	a := &l.acks
	a.Lock()
	defer a.Unlock()
	for a.offset = max(a.offset, offset); len(a.steps) > 0 && a.steps[0].offset <= a.offset; a.steps = a.steps[1:] {
		a.lsn = a.steps[0].lsn
	}
	return a.lsn
}

package psyncserver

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
	// Each delta pins a snapshot, which costs the writers a Pebble batch.
	deltaInterval    = 10 * time.Millisecond
	pollInterval     = 100 * time.Millisecond
	pingInterval     = time.Second
	replicaTimeout   = time.Minute // for a replica that is expected to read or reply
	maxUnackedDeltas = 1024        // deltas tracked until they are acknowledged
)

// link is the connection to one replica. Three goroutines serve it: sendLoop writes to the replica,
// ackLoop reads from it, and pollLoop reads the log, even while sendLoop is blocked.
type link struct {
	ReplConf
	id           string
	source       Source
	conn         net.Conn
	loaded       chan struct{} // closed at the first acknowledgement
	ackRequested atomic.Bool   // Drain is waiting for an acknowledgement

	// Owned by sendLoop.
	out          *commandWriter
	sentState    pinnedState // the replica's state once it has applied everything sent
	deferredKeys changeSet   // keys omitted from the RDB file
	lastPing     time.Time

	log struct {
		sync.Mutex
		to      wal.Position // the log has been read up to here
		touched *changeSet   // changes since sentState
		err     error        // if set, touched is incomplete
	}
	acks struct {
		sync.Mutex
		offset int64
		steps  []sentDelta
		lsn    wal.LSN
	}
}

// sentDelta records that a replica that has reached offset holds the state at lsn.
type sentDelta struct {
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
	others.Go(func() { end(recoverPanic(l.ackLoop)) })
	others.Go(func() { end(recoverPanic(func() error { return l.pollLoop(ctx) })) })
	err := recoverPanic(func() error { return l.sendLoop(ctx) })
	end(err)
	if err == nil {
		return nil
	}
	return context.Cause(ctx)
}

// recoverPanic converts a panic in work to an error, so that it ends only this link, just as a
// panic in a command ends only its connection.
func recoverPanic(work func() error) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("panic: %v\n%s", v, debug.Stack())
		}
	}()
	return work()
}

func (l *link) sendLoop(ctx context.Context) error {
	if err := l.fullSync(ctx); err != nil || l.RDBOnly {
		return err
	}
	tick := time.NewTicker(deltaInterval)
	defer tick.Stop()
	for {
		if _, visible := l.source.Changes(); visible != l.sentState.at {
			if err := l.sendChanges(); err != nil {
				return err
			}
		}
		if l.ackRequested.Swap(false) {
			l.out.writeCommand([]byte("REPLCONF"), []byte("GETACK"), []byte("*"))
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
func (l *link) fullSync(ctx context.Context) error {
	fieldTTLs, err := l.sentState.HasFieldTTLs()
	fieldTTLs = fieldTTLs && !l.FunctionsOnly
	if err == nil && l.PSync {
		err = l.out.sendRaw("+FULLRESYNC " + l.id + " 0\r\n")
	}
	if err == nil {
		err = l.sendRDB(l.sentState, fieldTTLs)
	}
	if err != nil || l.RDBOnly {
		return err
	}
	if l.EOFMark { // the replica detects the EOF mark only if no data follows it yet
		_ = l.conn.SetReadDeadline(time.Now().Add(replicaTimeout))
		select {
		case <-l.loaded:
		case <-ctx.Done():
			return ctx.Err()
		}
		_ = l.conn.SetReadDeadline(time.Time{})
	}
	if err := sendDelta(l.out, l.sentState, l.sentState, &l.deferredKeys); err != nil {
		return err
	}
	if fieldTTLs {
		if err := l.sendFieldTTLs(l.sentState); err != nil {
			return err
		}
	}
	l.out.selectDB(0) // some tools acknowledge offset 0 while they load
	l.recordSent()
	return nil
}

func (l *link) ping() error {
	if time.Since(l.lastPing) < pingInterval {
		return nil
	}
	l.lastPing = time.Now()
	l.out.writeCommand([]byte("PING"))
	return l.out.w.Flush()
}

// sendChanges sends the delta from sentState to the current state.
func (l *link) sendChanges() error {
	next, touched, err := l.pinNextState()
	if err != nil {
		return err
	}
	was := l.sentState
	defer was.Close()
	l.sentState = next
	if err = sendDelta(l.out, was, next, touched); err == nil {
		l.recordSent()
	}
	return err
}

// pinNextState pins the current state and returns it with the change set up to that state, which it
// resets.
func (l *link) pinNextState() (pinnedState, *changeSet, error) {
	l.log.Lock()
	defer l.log.Unlock()
	next, err := pinState(l.source)
	if err != nil {
		return pinnedState{}, nil, err
	}
	if err := l.readLogLocked(next.at); err != nil {
		return pinnedState{}, nil, errors.Join(err, next.Close())
	}
	t := l.log.touched
	l.log.touched = newChangeSet()
	return next, t, nil
}

func (l *link) readLogLocked(to wal.Position) error {
	log, _ := l.source.Changes()
	if l.log.err == nil {
		l.log.err = l.log.touched.addFromLog(log, l.log.to, to)
		l.log.to = to
	}
	return l.log.err
}

// pollLoop reads the log before it can be trimmed, and ends the link when the node stops serving
// reads.
func (l *link) pollLoop(ctx context.Context) error {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
		if err := l.pollLog(); err != nil {
			return err
		}
	}
}

func (l *link) pollLog() error {
	l.log.Lock()
	defer l.log.Unlock()
	v, err := l.source.UnexpiredView()
	if err != nil {
		return err
	}
	if _, visible := l.source.Changes(); !l.RDBOnly && visible.LSN > l.log.to.LSN {
		// A pinned state may be ahead for a moment.
		err = l.readLogLocked(visible)
	}
	return errors.Join(err, v.Close())
}

// ackLoop reads acknowledgements from the replica and ignores all other input.
func (l *link) ackLoop() error {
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
			if !loaded && l.EOFMark { // the replica sends empty lines while it loads the file
				_ = l.conn.SetReadDeadline(time.Now().Add(replicaTimeout))
			}
		case len(args) >= 3 && commands.EqualFold(args[0], "replconf") && commands.EqualFold(args[1], "ack"):
			offset, _ := resp.ParseInt(args[2])
			l.recordAck(offset)
			if !loaded {
				loaded = true
				_ = l.conn.SetReadDeadline(time.Time{})
				close(l.loaded)
			}
		}
	}
}

// recordSent records the stream offset at which the replica will hold sentState.
func (l *link) recordSent() {
	l.acks.Lock()
	l.acks.steps = append(l.acks.steps[:min(len(l.acks.steps), maxUnackedDeltas)], sentDelta{l.out.offset, l.sentState.at.LSN})
	l.acks.Unlock()
	l.recordAck(0) // an empty delta may already be acknowledged
}

// recordAck records an acknowledged offset and returns the LSN of the latest state that the replica
// is known to hold.
func (l *link) recordAck(offset int64) wal.LSN {
	a := &l.acks
	a.Lock()
	defer a.Unlock()
	for a.offset = max(a.offset, offset); len(a.steps) > 0 && a.steps[0].offset <= a.offset; a.steps = a.steps[1:] {
		a.lsn = a.steps[0].lsn
	}
	return a.lsn
}

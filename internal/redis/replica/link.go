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
	stepEvery = 10 * time.Millisecond // a step pins the state, which costs writers a batch of Pebble
	lookEvery = 100 * time.Millisecond
	pingEvery = time.Second
	silence   = time.Minute // of a replica that has something to take or to say
	keptSteps = 1024        // that wait for their acknowledgement
)

// link is one replica's connection. Three goroutines serve it: lead writes, listen reads, and watch reads the log, also while lead waits for the replica.
type link struct {
	Wish
	id     string
	source Source
	conn   net.Conn
	loaded chan struct{} // closed at the first acknowledgement
	asked  atomic.Bool   // somebody waits for the next one

	// Of lead.
	out     *wire
	holds   state   // what the replica has once it has read all that was sent
	leftOut touched // of the file
	pinged  time.Time

	log struct {
		sync.Mutex
		to      wal.Position // up to where it was read
		touched *touched     // since holds
		err     error        // why touched is not whole
	}
	acks struct {
		sync.Mutex
		offset int64
		steps  []sent
		lsn    wal.LSN
	}
}

// sent says that a replica which has come to an offset holds the state of an LSN.
type sent struct {
	offset int64
	lsn    wal.LSN
}

// run returns why the link has ended, nil when a file was all that was wanted.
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

// guarded has a panic end this link only, as one in a command ends its connection.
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

// begin sends the first state.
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
	if l.Marks { // the replica finds the mark only at the end of what it has received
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

// step sends what has changed up to now.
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

// next pins the present state, and takes what was touched up to it.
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

// watch reads the log before it is trimmed, and ends the link when the state is not to be read any more.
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

// listen takes acknowledgements, and passes over all else.
func (l *link) listen() error {
	var limits resp.Limits
	limits.EnsureDefaults()
	in := resp.NewReader(limits)
	in.SetAuthenticated(false) // a stranger's limits are enough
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
			if !loaded && l.Marks { // it sends empty lines while it loads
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

// sent notes that all of holds is on its way.
func (l *link) sent() {
	l.acks.Lock()
	l.acks.steps = append(l.acks.steps[:min(len(l.acks.steps), keptSteps)], sent{l.out.offset, l.holds.at.LSN})
	l.acks.Unlock()
	l.acked(0) // a step may be empty
}

// acked returns the LSN of the newest state that the replica is known to hold.
func (l *link) acked(offset int64) wal.LSN {
	a := &l.acks
	a.Lock()
	defer a.Unlock()
	for a.offset = max(a.offset, offset); len(a.steps) > 0 && a.steps[0].offset <= a.offset; a.steps = a.steps[1:] {
		a.lsn = a.steps[0].lsn
	}
	return a.lsn
}

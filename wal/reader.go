package wal

import (
	"context"
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Reader tails the log from a given position. It reads from the tail cache if possible, and
// otherwise from disk. It returns a frame as soon as the frame is published, which is before it is
// written and durable. Only one goroutine may use a Reader at a time, but any goroutine may call
// Close.
type Reader struct {
	l      *Log
	notify chan struct{}

	disk diskReader // owned by the reading goroutine; guarded by Log.mu while reading is false

	// Written by the goroutine that reads, under Log.mu.
	pos Position // end of the last frame delivered

	// Guarded by Log.mu.
	err     error // terminal error, if any
	reading bool  // disk is in use outside the lock
}

// diskReader is a Reader's cursor in a segment file.
type diskReader struct {
	seg  *segment // nil when no file is open; counted in seg.refs
	file vfs.File
	walk *frameWalker
	cuts uint64 // Log.mu.cuts when the walk began
}

// NewReader returns a reader for the frames after the given LSN, which must be the end of a frame
// or the start of the log. It returns ErrTrimmed if the LSN is before the start, ErrGap if it is
// inside a frame or past the end, and ErrClosed if the log is closed.
func (l *Log) NewReader(after LSN) (*Reader, error) {
	pos, err := l.PositionAt(after)
	if err != nil {
		return nil, err
	}
	if pos.LSN != after {
		return nil, fmt.Errorf("%w: LSN %d is not the end of a frame; the previous frame ends at %d", ErrGap, after, pos.LSN)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.closed {
		return nil, ErrClosed
	}
	if l.mu.end.LSN < after {
		return nil, fmt.Errorf("%w: LSN %d is past the end of the log (LSN %d)", ErrGap, after, l.mu.end.LSN)
	}
	r := &Reader{l: l, notify: make(chan struct{}, 1), pos: pos}
	l.mu.readers[r] = struct{}{}
	return r, nil
}

// Position returns the end of the last frame read, or the reader's starting position.
func (r *Reader) Position() Position { return r.pos }

// Notify returns a channel that is signaled when TryNext may have a new result: a frame was
// published, or the log was truncated, failed or was closed. Signals are coalesced, so call TryNext
// until it returns nil before waiting on the channel.
func (r *Reader) Notify() <-chan struct{} { return r.notify }

// Next returns the next frame, blocking until there is one. It returns the errors of TryNext or the
// context's error.
func (r *Reader) Next(ctx context.Context) (*Frame, error) {
	for {
		f, err := r.TryNext()
		if f != nil || err != nil {
			return f, err
		}
		select {
		case <-r.notify:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// TryNext returns the next frame, or nil if there is none yet. The error is ErrClosed; ErrTrimmed
// if the reader's position has been trimmed; ErrDiverged if the log was truncated to before that
// position; ErrFailed at the end of a failed log; or a *CorruptError for corruption on disk.
func (r *Reader) TryNext() (*Frame, error) {
	for {
		f, again, err := r.readOnce()
		if err != nil {
			return nil, err
		}
		if !again {
			return f, nil
		}
	}
}

// Err returns the error that stopped the reader, or nil. A caller that delays using a frame must
// check Err first: ErrDiverged means that the frame may have been truncated since it was read.
func (r *Reader) Err() error {
	r.l.mu.Lock()
	defer r.l.mu.Unlock()
	return r.errLocked()
}

// readOnce tries to read the next frame, first from memory and then from disk. again is true if the
// log was truncated during the read, or a segment had to be verified first.
func (r *Reader) readOnce() (f *Frame, again bool, err error) {
	l := r.l
	l.mu.Lock()
	if err := r.errLocked(); err != nil {
		l.mu.Unlock()
		return nil, false, err
	}
	if r.pos.LSN == l.mu.end.LSN {
		err := l.mu.failed
		l.mu.Unlock()
		return nil, false, err
	}
	if f := l.mu.tail.frameAt(r.pos.LSN + 1); f != nil {
		r.disk.closeLocked()
		r.pos = f.End()
		l.mu.Unlock()
		return f, false, nil
	}
	next := r.pos.LSN + 1
	if s := l.segmentOf(next); s.unproven(next) {
		l.mu.Unlock()
		err := l.verifySkipped(s, func() bool { return s.unproven(next) })
		return nil, err == nil, err
	}
	open := r.disk.seekLocked(l, r.pos)
	r.reading = true
	l.mu.Unlock()
	f, err = r.disk.read(l, open, r.pos.LSN)
	l.mu.Lock()
	defer l.mu.Unlock()
	r.reading = false
	if stateErr := r.errLocked(); stateErr != nil {
		r.disk.closeLocked()
		return nil, false, stateErr
	}
	if r.disk.cuts != l.mu.cuts {
		r.disk.closeLocked()
		return nil, true, nil // the frame may have been truncated
	}
	if err != nil {
		r.disk.closeLocked()
		return nil, false, err
	}
	r.pos = f.End()
	return f, false, nil
}

// errLocked returns an error if the reader must stop. The caller must hold Log.mu.
func (r *Reader) errLocked() error {
	l := r.l
	if r.err == nil && r.pos.LSN < l.mu.segs[0].prev.LSN {
		r.err = fmt.Errorf("%w: LSN %d, the log begins at %d", ErrTrimmed, r.pos.LSN+1, l.mu.segs[0].prev.LSN+1)
	}
	if l.mu.closed {
		return ErrClosed
	}
	return r.err
}

// seekLocked selects the segment that contains the frame after pos, and reports whether its file
// still has to be opened. The caller must hold Log.mu.
func (d *diskReader) seekLocked(l *Log, pos Position) (open bool) {
	s := l.segmentOf(pos.LSN + 1)
	if d.seg == s && d.file != nil && d.cuts == l.mu.cuts && d.walk.pos == pos {
		d.walk.win.limit = s.end
		return false
	}
	d.closeLocked()
	s.refs++
	e := s.seek(pos.LSN)
	d.seg, d.cuts = s, l.mu.cuts
	d.walk = newFrameWalker(nil, s.end, e.off, e.prev, MaxFrameBytes)
	return true
}

// read returns the frame after lsn. The caller must not hold Log.mu.
func (d *diskReader) read(l *Log, open bool, lsn LSN) (*Frame, error) {
	if open {
		f, err := l.o.FS.Open(d.seg.path)
		if err != nil {
			return nil, fmt.Errorf("open segment %s: %w", d.seg.path, err)
		}
		d.file, d.walk.win.f = f, f
	}
	for {
		st, err := d.walk.peek()
		if err != nil {
			return nil, fmt.Errorf("read segment %s at offset %d: %w", d.seg.path, d.walk.off, err)
		}
		if st.found != foundFrame {
			return nil, corruptFrameError(d.seg.path, d.walk, st, fmt.Sprintf("the log was written up to offset %d", d.walk.win.limit))
		}
		if st.head.First > lsn {
			f := st.copyFrame(&l.dec)
			d.walk.advance(st)
			return f, nil
		}
		d.walk.advance(st)
	}
}

// closeLocked releases the segment. The caller must hold Log.mu; closing a read-only file does not
// block.
func (d *diskReader) closeLocked() {
	if d.seg != nil {
		d.seg.refs--
	}
	if d.file != nil {
		_ = d.file.Close() // read-only
	}
	*d = diskReader{}
}

// Close releases the reader's resources and unblocks a waiting Next.
func (r *Reader) Close() {
	l := r.l
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, open := l.mu.readers[r]; !open {
		return
	}
	delete(l.mu.readers, r)
	r.err = ErrClosed
	if !r.reading {
		r.disk.closeLocked()
	}
	r.wake()
}

func (r *Reader) wake() {
	select {
	case r.notify <- struct{}{}:
	default:
	}
}

// wakeReaders notifies all readers of a change. The caller must hold l.mu.
func (l *Log) wakeReaders() {
	for r := range l.mu.readers {
		r.wake()
	}
}

// hasReaders reports whether any Reader is open.
func (l *Log) hasReaders() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.mu.readers) > 0
}

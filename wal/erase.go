package wal

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Cut begins a segment in a file that has never had frames, and returns the position before it.
// Until the log is closed, no earlier segment is recycled. After [Log.TruncateHead] up to that
// position, no file therefore has an earlier frame.
//
// Appends continue meanwhile. Lack of space for the new file does not fail the log.
func (l *Log) Cut() (Position, error) {
	l.recycleFrom(math.MaxUint64)
	err := l.RemoveSpares()
	l.prep.awaitIdle() // so that appends do not wait for it
	seq, requestErr := l.requestNewFile()
	l.recycleFrom(seq)
	if err := errors.Join(err, requestErr); err != nil {
		return Position{}, fmt.Errorf("cut the log: %w", err)
	}
	l.prep.awaitIdle()
	at, err := l.rotateTo(seq)
	if err != nil {
		return Position{}, fmt.Errorf("cut the log: %w", err)
	}
	return at, nil
}

func (l *Log) recycleFrom(seq uint64) {
	l.head.Lock()
	defer l.head.Unlock()
	l.head.firstRecycled = seq
}

// requestNewFile replaces the file of the next segment, which may be a recycled one. It returns the
// number of that segment, also after an error.
func (l *Log) requestNewFile() (seq uint64, _ error) {
	l.app.Lock()
	defer l.app.Unlock()
	seq = l.app.seg.seq + 1
	if err := l.checkWritable(true); err != nil {
		return seq, err
	}
	if err := l.prep.discardNext(); err != nil {
		return seq, err
	}
	l.prep.request(seq)
	return seq, nil
}

// rotateTo begins segment seq, unless an append has done that or the current one is empty.
func (l *Log) rotateTo(seq uint64) (Position, error) {
	l.app.Lock()
	defer l.app.Unlock()
	if err := l.checkWritable(true); err != nil {
		return Position{}, err
	}
	switch s := l.app.seg; {
	case s.seq >= seq:
	case l.app.off == segmentHeaderSize:
		// An open file may have cached a block of its old content.
		err := errors.Join(l.closeLastSegment(), l.zeroAfter(s.path, s.end), l.openLastSegment(s))
		if err != nil {
			return Position{}, l.fail(err)
		}
	default:
		if err := l.prep.checkReady(s.seq + 1); err != nil {
			return Position{}, err
		}
		if err := l.rotate(); err != nil {
			return Position{}, l.fail(err)
		}
	}
	return l.app.seg.prev, nil
}

// EraseStaleFrames zeroes what recycling has left after the frames of the segments before the last
// [Log.Cut]. No file then has a frame from before [Log.Start].
func (l *Log) EraseStaleFrames() error {
	if err := l.VerifySkipped(0); err != nil { // it finds their ends
		return err
	}
	for _, s := range l.Segments() {
		if err := l.eraseStaleFrames(s.Seq); err != nil {
			return err
		}
	}
	return nil
}

func (l *Log) eraseStaleFrames(seq uint64) error {
	l.head.Lock() // a full segment neither changes nor leaves meanwhile
	defer l.head.Unlock()
	l.mu.Lock()
	full := l.mu.segs[:len(l.mu.segs)-1]
	i := slices.IndexFunc(full, func(s *segment) bool { return s.seq == seq })
	if i < 0 || seq >= l.head.firstRecycled {
		l.mu.Unlock()
		return nil
	}
	path, end, closed := full[i].path, full[i].end, l.mu.closed
	l.mu.Unlock()
	if closed {
		return ErrClosed
	}
	return l.zeroAfter(path, end)
}

// zeroAfter durably zeroes a segment file from an offset. It writes only where that is necessary.
func (l *Log) zeroAfter(path string, off int64) error {
	f, err := l.o.FS.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return fmt.Errorf("open segment %s: %w", path, err)
	}
	size, err := fileSize(f)
	for buf := make([]byte, readChunk); err == nil && off < size; off += readChunk {
		b := buf[:min(size-off, readChunk)]
		if _, err = f.ReadAt(b, off); err == nil && bytes.Count(b, []byte{0}) < len(b) {
			err = zeroRange(f, off, off+int64(len(b)))
		}
	}
	if err == nil {
		err = f.SyncData()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("zero the end of segment %s: %w", path, err)
	}
	return nil
}

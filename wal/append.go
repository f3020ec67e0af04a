package wal

import (
	"fmt"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/failpoint"
)

// maxWriteBytes limits how much AppendFrames writes with one system call.
const maxWriteBytes = 4 << 20

// AppendFrames appends frames written by another node, in order and with one sync, and returns the
// new durable end of the log. Readers see the frames before the sync.
//
// If any frame is rejected, none is appended, and the error is ErrGap (not the next LSN),
// ErrDiverged (a different history), ErrStaleEpoch, ErrTooLarge or ErrCorrupt. An I/O error fails
// the log (ErrFailed, R10).
func (l *Log) AppendFrames(frames []*Frame) (Position, error) {
	l.app.Lock()
	defer l.app.Unlock()
	if err := l.checkWritable(false); err != nil {
		return Position{}, err
	}
	if err := l.checkAppend(frames); err != nil {
		return Position{}, err
	}
	if err := l.writeFrames(frames); err != nil {
		return Position{}, err
	}
	return l.sync()
}

// checkAppend checks that frames are valid and continue the log. The caller must hold l.app.
func (l *Log) checkAppend(frames []*Frame) error {
	end := l.End()
	for _, f := range frames {
		if err := f.check(l.o.MaxFrameBytes); err != nil {
			return err
		}
		switch {
		case f.First != end.LSN+1:
			return fmt.Errorf("%w: frame of LSN %d to %d after LSN %d", ErrGap, f.First, f.Last(), end.LSN)
		case f.Prev != end.Hash:
			return fmt.Errorf("%w: frame at LSN %d follows hash %v, the log has %v", ErrDiverged, f.First, f.Prev, end.Hash)
		case f.Epoch < end.Epoch:
			return fmt.Errorf("%w: frame at LSN %d in epoch %d, the log is in epoch %d", ErrStaleEpoch, f.First, f.Epoch, end.Epoch)
		}
		end = f.End()
	}
	return nil
}

// writeFrames publishes frames and writes them at the end of the log, ending each write with a zero
// terminator. It syncs only when a segment is full. Readers see a frame before it is in the file;
// tailCache holds it until the next sync. The caller must hold l.app, and the frames must satisfy
// checkAppend.
func (l *Log) writeFrames(frames []*Frame) error {
	for len(frames) > 0 {
		failpoint.Hit(failpoint.WALBeforeWrite)
		n, err := l.writeFrameBatch(frames)
		if err != nil {
			return l.fail(err)
		}
		l.stats.writes.Add(1)
		failpoint.Hit(failpoint.WALAfterWrite)
		if slices.ContainsFunc(frames[:n], mayHoldFrame) {
			l.mu.Lock()
			l.app.seg.plain = false
			l.mu.Unlock()
		}
		frames = frames[n:]
	}
	l.requestNextSegment()
	return nil
}

// syncWriter is implemented by files that can write and sync with a single disk request, such as
// those of package aiofs.
type syncWriter interface {
	// WriteSync returns when b is durable. Earlier writes need not be.
	WriteSync(b []byte, off int64) error
}

// writeFrameBatch writes as many frames as fit in the segment and in maxWriteBytes, and returns
// their number. If they are all the unsynced frames and the file is a syncWriter, the write is
// deferred and combined with the sync.
func (l *Log) writeFrameBatch(frames []*Frame) (int, error) {
	if !l.fitsInSegment(frames[0]) {
		if err := l.rotate(); err != nil {
			return 0, err
		}
	}
	a := &l.app
	first, off := a.unsynced == 0, a.off
	b, n := l.buildWrite(frames)
	l.publish(frames[:n])
	if _, ok := a.file.(syncWriter); ok && first && n == len(frames) {
		a.deferred, a.deferredOff = b, off
		return n, nil
	}
	l.busySince.Store(time.Now().UnixNano())
	defer l.busySince.Store(0)
	if err := writeAt(a.file, b, off); err != nil {
		return 0, fmt.Errorf("write segment %s at offset %d: %w", a.seg.path, off, err)
	}
	return n, nil
}

// buildWrite returns the bytes of the next write and the number of frames in it. It records the
// offset of each frame.
func (l *Log) buildWrite(frames []*Frame) (b []byte, n int) {
	a := &l.app
	if f := frames[0]; a.unsynced == 0 && f.padded != nil && (len(frames) == 1 || len(f.padded) > maxWriteBytes || !l.fitsAt(frames[1], a.off+f.Size())) {
		a.unsynced = f.First
		a.addFrame(f, a.off+f.Size())
		return f.padded, 1
	}
	b = a.scratch[:0]
	for begin := a.off; n < len(frames); n++ {
		f := frames[n]
		if n > 0 && (int64(len(b))+f.Size() > maxWriteBytes || !l.fitsAt(f, a.off)) {
			break
		}
		if a.unsynced == 0 {
			a.unsynced = f.First
		} else {
			b = joinMark{size: joinMarkSize(a.off), begin: a.unsynced, next: f.First}.append(b)
		}
		b = append(b, f.Bytes...)
		a.addFrame(f, begin+int64(len(b)))
	}
	b = append(b, make([]byte, HeaderSize)...)
	if cap(b) <= 2*maxWriteBytes {
		a.scratch = b
	}
	return b, n
}

// fitsInSegment reports whether f can start the next write in the current segment. A frame larger
// than a segment gets its own segment, whose file grows as needed.
func (l *Log) fitsInSegment(f *Frame) bool {
	return l.app.off == segmentHeaderSize || l.fitsAt(f, l.app.off)
}

func (l *Log) fitsAt(f *Frame, off int64) bool {
	return off+joinMarkSize(off)+f.Size()+HeaderSize <= l.app.size
}

// publish makes frames visible to readers. The caller must hold l.app.
func (l *Log) publish(frames []*Frame) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range frames {
		l.mu.tail.push(f)
		l.stats.records.Add(uint64(f.Count))
		l.stats.bytes.Add(uint64(f.Size()))
	}
	l.stats.frames.Add(uint64(len(frames)))
	l.mu.end = frames[len(frames)-1].End()
	l.wakeReaders()
}

// sync makes all frames passed to put durable. On failure it returns the log's sticky error. The
// caller must hold l.app.
func (l *Log) sync() (Position, error) {
	end := l.End()
	if l.app.unsynced != 0 {
		failpoint.Hit(failpoint.WALBeforeSync)
		begin := time.Now()
		outer := l.busySince.Swap(begin.UnixNano())
		err := l.app.flush()
		l.busySince.Store(outer)
		if err != nil {
			return Position{}, l.fail(fmt.Errorf("sync segment %s: %w", l.app.seg.path, err))
		}
		l.stats.syncs.Add(1)
		l.stats.syncTime.Add(uint64(time.Since(begin)))
		failpoint.Hit(failpoint.WALAfterSync)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.failed != nil {
		return Position{}, l.mu.failed // Fail was called during the sync: do not ack (R10)
	}
	l.app.markSynced()
	l.mu.tail.trim()
	l.mu.durable = end
	return end, nil
}

// rotate starts the next segment. It syncs the current one first, because a segment header is proof
// that everything before it is durable. The caller must hold l.app.
func (l *Log) rotate() error {
	// A disk stall during preallocation must show in Busy, like a stalled write (D17).
	l.busySince.Store(time.Now().UnixNano())
	defer l.busySince.Store(0)
	if _, err := l.sync(); err != nil {
		return err
	}
	seq := l.app.seg.seq + 1
	if err := l.prep.take(seq); err != nil {
		return fmt.Errorf("next segment: %w", err)
	}
	path := l.dir.join(segmentName(seq))
	f, err := l.o.FS.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return fmt.Errorf("open segment %s: %w", path, err)
	}
	failpoint.Hit(failpoint.WALRotate)
	old, end := l.app.file, l.End()
	l.app.file, l.app.off, l.app.nextRequested = f, segmentHeaderSize, false
	if err := old.Close(); err != nil {
		return fmt.Errorf("close segment %s: %w", l.app.seg.path, err)
	}
	if l.app.size, err = fileSize(f); err != nil {
		return fmt.Errorf("stat segment %s: %w", path, err)
	}
	s := &segment{seq: seq, path: path, prev: end, created: time.Now(), last: end, end: segmentHeaderSize, size: l.app.size}
	if err := beginSegment(f, segmentHead{Identity: l.o.Identity, Seq: seq, Prev: end, Created: s.created}); err != nil {
		return fmt.Errorf("segment %s: %w", path, err)
	}
	if err := l.dir.markNewest(seq); err != nil {
		return err
	}
	s.plain = true
	l.app.seg = s
	l.stats.rotations.Add(1)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.segs = append(l.mu.segs, s)
	return nil
}

// requestNextSegment starts preallocating the next segment once a quarter of the current one is
// used. The caller must hold l.app.
func (l *Log) requestNextSegment() {
	if l.app.off < l.app.size/4 {
		return
	}
	l.prep.setDue(dueBytes(l.app.off, l.app.size))
	if !l.app.nextRequested {
		l.app.nextRequested = true
		l.prep.request(l.app.seg.seq + 1)
	}
}

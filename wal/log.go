package wal

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/chanmutex"
	"repld/internal/base/failpoint"
)

// Log is the write-ahead log of one group, stored in one directory. All methods are safe for
// concurrent use.
//
// The lock order is fills, app, head, mu. The locks of the preallocator and the Writer are acquired
// last, and are never held while acquiring another lock.
type Log struct {
	o    Options
	dir  *directory
	prep *preallocator
	dec  decoderPool

	// app serializes changes to the end of the log: AppendFrames, the writer goroutine,
	// TruncateTail, Reset and Close. It is held during writes and syncs.
	app struct {
		chanmutex.Mutex
		appendState
	}

	// head serializes changes to the start of the log.
	head struct {
		chanmutex.Mutex
		// leaving is a trimmed segment whose file may still exist. It must be removed before any
		// later segment.
		leaving     *segment
		epochsSaved Position // end of the history in fullEpochsFile
		// firstRecycled is the number of the first segment that may be recycled; see [Log.Cut].
		firstRecycled uint64
	}

	// fills serializes calls to Fill, which uses a staging file and waits for a peer before it
	// acquires head.
	fills chanmutex.Mutex
	// verifying serializes verifySkipped. Only mu is taken while it is held.
	verifying chanmutex.Mutex
	saved     fullEpochs    // as Open found it
	damaged   chan struct{} // see NotifyDamage

	// mu guards the state that readers see. It is only held briefly.
	mu struct {
		sync.Mutex
		segs    []*segment // ascending, never empty
		tail    tailCache
		end     Position // end of the last published frame
		durable Position // end of the last synced frame
		readers map[*Reader]struct{}
		writer  *Writer // the open Writer, if any
		cuts    uint64  // counts TruncateTail and Reset
		epochs  Epochs  // extended on demand by Log.Epochs
		filled  uint64  // changes with every Fill
		failed  error   // wraps ErrFailed
		closed  bool
	}

	busySince atomic.Int64 // start of the current write or sync in Unix ns; 0 if none
	stats     struct {
		frames, records, bytes, writes, syncs, syncTime, rotations atomic.Uint64
	}
}

// Open recovers the log in o.Dir as described in the package comment, or creates it. On return,
// every frame up to Recovery.End is durable and the clean-shutdown marker has been removed. The
// error is an I/O error or a *CorruptError (ErrCorrupt, ErrForeign or ErrVersion); in the latter
// case the log is unchanged.
func Open(o Options) (*Log, Recovery, error) {
	begin := time.Now()
	o.EnsureDefaults()
	if err := o.Validate(); err != nil {
		return nil, Recovery{}, err
	}
	dir, err := openDirectory(o.FS, o.Dir)
	if err != nil {
		return nil, Recovery{}, err
	}
	failpoint.Hit(failpoint.RecoverLog)
	r := &recoverer{o: o, dir: dir}
	l := &Log{o: o, dir: dir, fills: chanmutex.New(), verifying: chanmutex.New(), damaged: make(chan struct{}, 1)}
	l.app.Mutex, l.head.Mutex = chanmutex.New(), chanmutex.New()
	err = r.run()
	if err == nil {
		err = l.start(r)
	}
	if err != nil {
		return nil, Recovery{}, fmt.Errorf("open log %s: %w", o.Dir, errors.Join(err, dir.close()))
	}
	r.rec.Took = time.Since(begin)
	return l, r.rec, nil
}

// start initializes the log from the result of recovery and starts the preallocator.
func (l *Log) start(r *recoverer) error {
	last := r.segs[len(r.segs)-1]
	if err := l.openLastSegment(last); err != nil {
		return err
	}
	l.mu.segs, l.mu.end, l.mu.durable = r.segs, last.last, last.last
	l.mu.tail.limit = l.o.MemoryBytes
	l.mu.readers = make(map[*Reader]struct{})
	if err := l.openEpochs(); err != nil {
		return err
	}
	if l.mu.epochs.End.LSN < r.saved.Epochs.End.LSN {
		l.mu.epochs = r.saved.Epochs
	}
	l.saved, l.head.epochsSaved = r.saved, r.saved.Epochs.End
	l.prep = newPreallocator(l.dir, l.o.SegmentBytes, l.o.Logger)
	l.prep.mu.ready = r.next
	for _, seq := range r.spares {
		l.prep.addSpare(spareFile{seq: seq})
	}
	go l.prep.run()
	l.requestNextSegment()
	return nil
}

// openLastSegment opens s for appending. The caller must hold l.app, unless the log is not shared
// yet.
func (l *Log) openLastSegment(s *segment) error {
	f, err := l.o.FS.OpenReadWrite(s.path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return fmt.Errorf("open segment %s: %w", s.path, err)
	}
	l.app.seg, l.app.file, l.app.off, l.app.size, l.app.nextRequested = s, f, s.end, s.size, false
	return nil
}

// closeLastSegment closes the current segment's file if it is open. The caller must hold l.app.
func (l *Log) closeLastSegment() error {
	f := l.app.file
	if l.app.file = nil; f == nil {
		return nil
	}
	return f.Close()
}

// Start returns the position just before the first retained frame.
func (l *Log) Start() Position {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.segs[0].prev
}

// End returns the end of the last published frame, which may not be durable yet.
func (l *Log) End() Position {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.end
}

// Durable returns the end of the last synced frame.
func (l *Log) Durable() Position {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.durable
}

// Failed returns the error that failed the log, which wraps ErrFailed, or nil. A failed log appends
// and acknowledges nothing.
func (l *Log) Failed() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.failed
}

// Fail marks the log as failed. A watchdog that polls Busy calls it when a sync is stuck. If the
// sync completes later, it does not advance Durable (R10).
func (l *Log) Fail(err error) { _ = l.fail(err) }

// fail records the failure, wakes all waiters, and returns the log's sticky error. Only the first
// failure is recorded.
func (l *Log) fail(err error) error {
	l.mu.Lock()
	if l.mu.failed == nil {
		l.mu.failed = fmt.Errorf("%w: %w", ErrFailed, err)
		l.o.Logger.Error("log failed", "error", err, "durable", uint64(l.mu.durable.LSN), "end", uint64(l.mu.end.LSN))
	}
	failed, w := l.mu.failed, l.mu.writer
	l.wakeReaders()
	l.mu.Unlock()
	if w != nil {
		w.stop(failed)
	}
	return failed
}

// checkWritable returns an error if the end of the log must not be changed. The caller must hold
// l.app.
func (l *Log) checkWritable(byWriter bool) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.mu.closed:
		return ErrClosed
	case l.mu.failed != nil:
		return l.mu.failed
	case l.mu.writer != nil && !byWriter:
		return ErrWriterOpen
	}
	return nil
}

// SettleDoubt durably clears Recovery.Doubt, the record that a truncated tail may have been
// durable. Call it once this node's right to vote no longer depends on it: after the node has
// persisted that it is not a voter, or has asked its peers (R8, R11).
func (l *Log) SettleDoubt() error { return l.dir.removeMarker(doubtFile) }

// Close closes the Writer if one is open, syncs, and writes the clean-shutdown marker. Readers get
// ErrClosed. If the log has failed, Close writes no marker and returns the failure.
func (l *Log) Close() error {
	l.mu.Lock()
	w := l.mu.writer
	l.mu.Unlock()
	var err error
	if w != nil {
		err = w.Close()
	}
	l.app.Lock()
	defer l.app.Unlock()
	l.head.Lock()
	defer l.head.Unlock()
	l.mu.Lock()
	if l.mu.closed {
		l.mu.Unlock()
		return nil
	}
	l.mu.closed = true
	failed := l.mu.failed
	l.wakeReaders()
	l.mu.Unlock()
	l.prep.close()
	if failed == nil && err == nil {
		err = l.markClean()
	}
	if err = errors.Join(err, l.closeLastSegment(), l.dir.close()); err != nil && failed == nil {
		return fmt.Errorf("close log %s: %w", l.o.Dir, err)
	}
	return failed
}

// markClean syncs the current segment and writes the clean-shutdown marker.
func (l *Log) markClean() error {
	if err := l.app.file.Sync(); err != nil {
		return fmt.Errorf("sync segment %s: %w", l.app.seg.path, err)
	}
	if err := l.dir.writeMarker(cleanFile, cleanMarker{End: l.mu.end, Seq: l.app.seg.seq}); err != nil {
		return err
	}
	// The clean marker proves more. Release 0.9.0 would leave this one as it is when it truncates.
	return l.dir.removeMarker(newestFile)
}

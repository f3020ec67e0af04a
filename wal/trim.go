package wal

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/durable"
	"repld/internal/base/largevalue"
)

// TruncateHead removes the oldest segments whose records are all durable and at or below keepAfter,
// and returns their number. It never removes the current segment. Up to Options.Spares of the files
// are recycled.
//
// The start of the log advances before a file is removed, and files are removed durably one by one,
// oldest first. A crash therefore leaves a shorter log, never a gap (D19). After an error, the next
// call retries the same file.
func (l *Log) TruncateHead(keepAfter LSN) (removed int, err error) {
	l.head.Lock()
	defer l.head.Unlock()
	l.mu.Lock()
	start, next := l.mu.segs[0].prev, l.mu.segs[l.trimmableSegments(keepAfter)].prev
	l.mu.Unlock()
	if start != next {
		l.persistEpochs(next)
	}
	for {
		s, busy := l.popOldestSegment(keepAfter)
		if s == nil {
			return removed, nil
		}
		l.head.leaving = s
		if err := l.recycleOrRemoveSegment(s, busy); err != nil {
			return removed, fmt.Errorf("trim segment %s: %w", s.path, err)
		}
		l.head.leaving = nil
		removed++
	}
}

// QuarantineHead is like [Log.TruncateHead] up to the segment of a hole that Scrub has found, but
// keeps the files in saveDir. It returns ErrNoHole if that segment is the current one, or has
// records after keepAfter.
func (l *Log) QuarantineHead(h Hole, keepAfter LSN, saveDir string) error {
	l.mu.Lock()
	trimmable := l.mu.segs[:l.trimmableSegments(keepAfter)]
	n := 1 + slices.IndexFunc(trimmable, func(s *segment) bool { return s.seq == h.Seq })
	leaving, last := slices.Clone(trimmable[:n]), l.mu.segs[n].prev.LSN
	for _, s := range leaving {
		s.refs++ // never released: recycling would overwrite the saved link
	}
	l.mu.Unlock()
	if n == 0 {
		return ErrNoHole
	}
	fs, dir := l.o.FS, h.saveDir(l.o.FS, saveDir)
	if err := durable.MakeDir(fs, dir); err != nil {
		return err
	}
	for _, s := range leaving {
		if err := vfs.LinkOrCopy(fs, s.path, fs.PathJoin(dir, segmentName(s.seq))); err != nil && !errors.Is(err, os.ErrExist) {
			return fmt.Errorf("save segment %s: %w", s.path, err)
		}
	}
	if err := durable.SyncDir(fs, dir); err != nil {
		return err
	}
	_, err := l.TruncateHead(last)
	return err
}

// RemoveSpares deletes the trimmed segments that are kept for reuse, to free their disk space.
func (l *Log) RemoveSpares() error {
	l.head.Lock()
	defer l.head.Unlock()
	spares := l.prep.forgetSpares()
	for i, spare := range spares {
		if err := l.dir.remove(spareName(spare.seq)); err != nil {
			for _, left := range spares[i+1:] {
				l.prep.addSpare(left)
			}
			return err
		}
	}
	return nil
}

// Shed evicts an oversized frame from the tail cache if it has been synced. Call it once readers
// have had time to read the frame from memory; later readers use the file.
func (l *Log) Shed() {
	l.mu.Lock()
	var bytes int64
	if l.mu.durable == l.mu.end {
		bytes = l.mu.tail.evictOversized()
	}
	l.mu.Unlock()
	largevalue.BeginProcessing(int(bytes))()
}

// trimmableSegments returns how many of the oldest segments can be removed. The caller must hold
// l.mu.
func (l *Log) trimmableSegments(keepAfter LSN) int {
	if l.mu.closed {
		return 0
	}
	for i, s := range l.mu.segs[:len(l.mu.segs)-1] {
		if s.last.LSN > min(keepAfter, l.mu.durable.LSN) {
			return i
		}
	}
	return len(l.mu.segs) - 1
}

// popOldestSegment removes the oldest segment from the log if it can be trimmed. busy is true if
// its file must not be recycled, because it has readers or an earlier attempt to discard it failed.
func (l *Log) popOldestSegment(keepAfter LSN) (s *segment, busy bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s = l.head.leaving; s != nil && !l.mu.closed {
		return s, true
	}
	if l.trimmableSegments(keepAfter) == 0 {
		return nil, false
	}
	s = l.mu.segs[0]
	l.mu.segs = l.mu.segs[1:]
	l.wakeReaders()
	return s, s.refs > 0
}

// recycleOrRemoveSegment recycles or removes the file of a trimmed segment. A file that has readers
// is always removed, so that its contents stay intact until they close it.
func (l *Log) recycleOrRemoveSegment(s *segment, busy bool) error {
	if busy || s.seq < l.head.firstRecycled || l.prep.spareCount() >= l.o.Spares {
		return l.dir.remove(segmentName(s.seq))
	}
	if err := l.o.FS.Rename(s.path, l.dir.join(spareName(s.seq))); err != nil {
		return err
	}
	if err := l.dir.sync(); err != nil {
		return err
	}
	l.prep.addSpare(spareFile{seq: s.seq, plain: s.plain})
	return nil
}

package wal

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// preallocator creates the next segment file in the background, before it is needed. The file is
// zero-filled or recycled, is synced, has its final name, and has a zero header. Writing to such a
// file changes no metadata, so it syncs about twice as fast as a growing file.
type preallocator struct {
	dir    *directory
	size   int64
	logger *slog.Logger
	done   chan struct{}
	due    atomic.Int64 // bytes of the requested file that should be filled by now; see zeroFile

	cond *sync.Cond // on mu
	mu   struct {
		sync.Mutex
		want   uint64 // requested sequence number; 0 if none
		ready  uint64 // sequence number of the file that is ready, 0: none
		busy   bool   // the file for want is being created
		err    error  // why the last attempt failed
		stop   bool
		spares []spareFile
	}
}

// spareFile is a recycled segment.
type spareFile struct {
	seq   uint64 // its former number; 0 stands for no file
	plain bool   // see segment.plain
}

func newPreallocator(dir *directory, size int64, logger *slog.Logger) *preallocator {
	p := &preallocator{dir: dir, size: size, logger: logger, done: make(chan struct{})}
	p.cond = sync.NewCond(&p.mu)
	return p
}

// run is the preallocator's goroutine.
func (p *preallocator) run() {
	defer close(p.done)
	p.mu.Lock()
	defer p.mu.Unlock()
	for {
		for !p.mu.stop && p.mu.want == 0 {
			p.cond.Wait()
		}
		if p.mu.stop {
			return
		}
		p.allocate()
	}
}

// allocate creates the requested file. The caller must hold p.mu, which is released during I/O.
func (p *preallocator) allocate() {
	seq, spare := p.mu.want, spareFile{}
	if n := len(p.mu.spares); n > 0 {
		spare, p.mu.spares = p.mu.spares[n-1], p.mu.spares[:n-1]
	}
	p.mu.busy = true
	p.mu.Unlock()
	size := p.size
	if spare.seq == 0 {
		size = p.affordableSize()
	}
	err := preallocateFile(p.dir, seq, spare, size, p.due.Load)
	for size /= 8; errors.Is(err, syscall.ENOSPC) && size >= p.minSize(); size /= 8 {
		err = preallocateFile(p.dir, seq, spareFile{}, size, p.due.Load)
	}
	p.mu.Lock()
	p.mu.busy, p.mu.want, p.mu.err = false, 0, err
	if err == nil {
		p.mu.ready = seq
	} else {
		p.logger.Warn("cannot preallocate the next log segment", "segment", seq, "error", err)
	}
	p.cond.Broadcast()
}

// affordableSize returns the size of a new segment, which takes at most half of the free space if
// it can. A smaller segment keeps the node running until it starts rejecting writes, and leaves
// the space that deletions and their compactions need.
func (p *preallocator) affordableSize() int64 {
	size := p.size
	usage, err := p.dir.fs.GetDiskUsage(p.dir.path)
	for err == nil && uint64(size) > usage.AvailBytes/2 && size/8 >= p.minSize() {
		size /= 8
	}
	return size
}

func (p *preallocator) minSize() int64 { return max(p.size/64, minSegmentBytes) }

// request starts preallocating segment seq. It does not block.
func (p *preallocator) request(seq uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.requestLocked(seq)
}

func (p *preallocator) requestLocked(seq uint64) {
	if p.mu.ready != seq && p.mu.want == 0 {
		p.mu.want = seq
		p.cond.Broadcast()
	}
}

// setDue tells a preallocation how many bytes it should have filled by now.
func (p *preallocator) setDue(bytes int64) { p.due.Store(bytes) }

// allDue is the number of bytes that are due while something waits for a file.
func allDue() int64 { return math.MaxInt64 }

// hurryAndWaitLocked waits for a change of p.mu, and has the file filled at full speed meanwhile.
func (p *preallocator) hurryAndWaitLocked() {
	p.setDue(allDue())
	p.cond.Wait()
}

// take waits until the file of segment seq is ready and transfers it to the caller. If the
// background attempt failed, it retries once.
func (p *preallocator) take(seq uint64) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for tried := false; p.mu.ready != seq; p.hurryAndWaitLocked() {
		if p.mu.stop {
			return ErrClosed
		}
		if p.mu.want == 0 && tried {
			return p.mu.err
		}
		if p.mu.want == 0 {
			p.requestLocked(seq)
			tried = true
		}
	}
	p.mu.ready = 0
	return nil
}

// awaitIdle waits until no file is requested or being created.
func (p *preallocator) awaitIdle() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.mu.want != 0 && !p.mu.stop {
		p.hurryAndWaitLocked()
	}
}

// checkReady returns an error unless take would succeed at once.
func (p *preallocator) checkReady(seq uint64) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.ready == seq {
		return nil
	}
	return cmp.Or(p.mu.err, errors.New("the log was truncated meanwhile"))
}

// discardNext waits for any preallocation in progress and removes the preallocated file. The caller
// must prevent concurrent requests.
func (p *preallocator) discardNext() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.mu.busy {
		p.hurryAndWaitLocked()
	}
	p.mu.want = 0
	p.cond.Broadcast()
	seq := p.mu.ready
	p.mu.ready = 0
	if seq == 0 {
		return nil
	}
	return p.dir.remove(segmentName(seq))
}

// close stops the goroutine and waits for it.
func (p *preallocator) close() {
	p.setDue(allDue())
	p.mu.Lock()
	p.mu.stop = true
	p.cond.Broadcast()
	p.mu.Unlock()
	<-p.done
}

// addSpare makes a recycled file available for reuse.
func (p *preallocator) addSpare(spare spareFile) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.spares = append(p.mu.spares, spare)
}

// spareCount returns the number of recycled files available.
func (p *preallocator) spareCount() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.mu.spares)
}

// forgetSpares drops all recycled files from the list, so that none of them is reused. It returns
// them.
func (p *preallocator) forgetSpares() []spareFile {
	p.mu.Lock()
	defer p.mu.Unlock()
	spares := p.mu.spares
	p.mu.spares = nil
	return spares
}

// preallocateFile durably creates NNN.seg with all blocks written and a zero header. It reuses
// spare if it can. See [zeroFile] for due.
func preallocateFile(d *directory, seq uint64, spare spareFile, size int64, due func() int64) error {
	from := d.join(segmentName(seq) + tmpSuffix)
	if spare.seq != 0 && clearSpare(d, spare, size) == nil {
		from = d.join(spareName(spare.seq))
	} else if err := zeroFile(d, from, size, due); err != nil {
		return err
	}
	if err := d.fs.Rename(from, d.join(segmentName(seq))); err != nil {
		return fmt.Errorf("rename %s: %w", from, err)
	}
	return d.sync()
}

// clearSpare durably zeroes the segment header and the first frame header of a recycled file. The
// rest holds frames with lower LSNs, which recovery recognizes as stale. clearSpare reads the file
// to make sure of that, unless it is known to be plain. It removes a file that is unsuitable.
func clearSpare(d *directory, spare spareFile, size int64) error {
	path := d.join(spareName(spare.seq))
	f, err := d.fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	have, err := fileSize(f)
	if err == nil && (have < size || have > 2*size) {
		err = fmt.Errorf("spare %s has %d bytes: want %d", path, have, size)
	}
	if err == nil && !spare.plain {
		var inside bool
		if inside, err = hasNestedFrame(&fileWindow{f: f, limit: have}); inside {
			err = fmt.Errorf("spare %s has a frame inside a value", path)
		}
	}
	if err == nil {
		err = writeAt(f, make([]byte, segmentHeaderSize+HeaderSize), 0)
	}
	if err == nil {
		err = f.SyncData()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		// A file whose sync failed is never used again (R10).
		err = errors.Join(err, d.fs.Remove(path))
	}
	return err
}

// beginSegment writes and syncs the header of a preallocated file, before any frame is written to
// it. A segment header proves that everything before the segment was durable.
func beginSegment(f vfs.File, h segmentHead) error {
	b := append(h.encode(), make([]byte, HeaderSize)...)
	if err := writeAt(f, b, 0); err != nil {
		return fmt.Errorf("write segment header: %w", err)
	}
	if err := f.SyncData(); err != nil {
		return fmt.Errorf("sync segment header: %w", err)
	}
	return nil
}

package nowait

import "sync/atomic"

const (
	// firstReadahead is what Pebble asks for at the third consecutive block of a scan.
	firstReadahead = 64 << 10
	// scansAfterMiss is how often ExpectMiss returns true after a read has needed the disk.
	scansAfterMiss = 16
)

// ExpectMiss reports whether a scan that starts now should prefetch its blocks. That costs a system
// call for each table, and pays only while reads need the disk.
func (fs *FS) ExpectMiss() bool {
	return fs.expectedMisses.Load() > 0 && fs.expectedMisses.Add(-1) >= 0
}

// PrefetchOpenTable has the kernel start to read a part of a table, if Pebble has it open.
func (fs *FS) PrefetchOpenTable(path string, offset, length int64) {
	open, _ := fs.tables.Load(path)
	if t, ok := open.(*table); ok && t.acquire() {
		_ = t.File.Prefetch(offset, length) // only a hint
		_ = t.release()                     // it was only read
	}
}

// deferredReadahead holds the ends of the latest requests for firstReadahead. Most collections end
// long before that, and their blocks were prefetched. Such a request therefore takes effect only
// when a read within it needs the disk.
type deferredReadahead struct {
	ends [16]atomic.Int64
	next atomic.Uint32
}

// Prefetch implements vfs.File.
func (t *table) Prefetch(offset, length int64) error {
	if length != firstReadahead || !t.fs.SeesPageCache() {
		return t.File.Prefetch(offset, length)
	}
	d := &t.readahead
	d.ends[d.next.Add(1)%uint32(len(d.ends))].Store(offset + length)
	return nil
}

// recordMiss is called for a read that needs the disk.
func (t *table) recordMiss(offset int64) {
	t.fs.expectedMisses.Store(scansAfterMiss)
	for i := range t.readahead.ends {
		slot := &t.readahead.ends[i]
		if end := slot.Load(); offset < end && end-offset <= firstReadahead && slot.CompareAndSwap(end, 0) {
			_ = t.File.Prefetch(offset, end-offset) // only a hint
		}
	}
}

package wal

import "github.com/cockroachdb/pebble/v2/vfs"

// appendState is the write position in the current segment. Log.app guards it.
type appendState struct {
	seg           *segment
	file          vfs.File // seg, open for writing; nil only after a failure
	off           int64    // offset of the next frame, where the terminator is now
	size          int64    // file size
	nextRequested bool     // the next segment has been requested
	scratch       []byte   // for writes of several frames

	// These fields describe the frames appended since the last sync.
	unsynced       LSN        // first LSN, 0 if none
	unsyncedFrames []framePos // their offsets
	deferred       []byte     // write deferred until flush; if set, it holds all unsynced frames
	deferredOff    int64
}

// framePos is the byte range of a frame, including its join mark.
type framePos struct {
	head     Header
	off, end int64
}

// addFrame records that f is the next frame and ends at offset end.
func (t *appendState) addFrame(f *Frame, end int64) {
	t.unsyncedFrames = append(t.unsyncedFrames, framePos{head: f.Header, off: t.off, end: end})
	t.off, t.size = end, max(t.size, end+HeaderSize)
}

// flush performs the deferred write, if any, and syncs the file.
func (t *appendState) flush() error {
	if t.deferred == nil {
		return t.file.SyncData()
	}
	b := t.deferred
	t.deferred = nil
	return t.file.(syncWriter).WriteSync(b, t.deferredOff)
}

// markSynced adds the flushed frames to the segment's metadata. The caller must hold Log.mu.
func (t *appendState) markSynced() {
	for _, p := range t.unsyncedFrames {
		t.seg.addFrame(p.head, p.off, p.end)
	}
	t.seg.size, t.unsynced, t.unsyncedFrames = t.size, 0, t.unsyncedFrames[:0]
}

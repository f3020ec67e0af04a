package wal

// Batches groups frames for a consumer that processes many at a time, such as a state that applies
// them or a log that appends them.
type Batches struct {
	MaxBytes  int64                  // uncompressed size at which a batch is flushed
	MaxFrames int                    // frame count at which a batch is flushed; 0 means no limit
	Take      func(b []*Frame) error // receives each batch and may retain it

	frames []*Frame
	bytes  int64
}

// Add adds a frame and flushes the batch if it has reached a limit.
func (b *Batches) Add(f *Frame) error {
	b.frames, b.bytes = append(b.frames, f), b.bytes+int64(f.Raw)
	if b.bytes >= b.MaxBytes || b.MaxFrames > 0 && len(b.frames) >= b.MaxFrames {
		return b.Flush()
	}
	return nil
}

// Flush passes the buffered frames to Take. They are dropped even if Take fails.
func (b *Batches) Flush() error {
	if len(b.frames) == 0 {
		return nil
	}
	frames := b.frames
	b.frames, b.bytes = nil, 0
	return b.Take(frames)
}

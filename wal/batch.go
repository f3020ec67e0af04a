package wal

// Batches gathers frames for who takes many at a time: a state that applies them, a log that appends them.
type Batches struct {
	MaxBytes  int64                  // of records, before a batch is handed on
	MaxFrames int                    // the same; 0: any
	Take      func(b []*Frame) error // gets each batch, and may keep it

	frames []*Frame
	bytes  int64
}

// Add adds a frame, and hands the batch on if it is large enough.
func (b *Batches) Add(f *Frame) error {
	b.frames, b.bytes = append(b.frames, f), b.bytes+int64(f.Raw)
	if b.bytes >= b.MaxBytes || b.MaxFrames > 0 && len(b.frames) >= b.MaxFrames {
		return b.Flush()
	}
	return nil
}

// Flush hands on what is left. What Take refused is gone.
func (b *Batches) Flush() error {
	if len(b.frames) == 0 {
		return nil
	}
	frames := b.frames
	b.frames, b.bytes = nil, 0
	return b.Take(frames)
}

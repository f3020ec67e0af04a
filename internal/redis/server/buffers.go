package server

// A busy session keeps its buffers from one batch to the next, unless they are oversized. An idle
// one keeps only what small commands need.
const (
	idleBufferBytes = 4 << 10
	idleBatchLen    = 32
)

// HasSpareBuffers implements [conn.Session].
func (s *Session) HasSpareBuffers() bool {
	return s.input.buffer.HasGrown() || cap(s.batch.entries) > idleBatchLen ||
		max(s.out.Cap(), cap(s.call.Scratch), cap(s.held.settled)) > idleBufferBytes
}

// ReleaseBuffers implements [conn.Session].
func (s *Session) ReleaseBuffers() {
	s.batch.entries, s.call.Args, s.submission.current = nil, nil, nil // they point into the input
	s.input.buffer.Shrink()
	s.out.Reset(idleBufferBytes)
	s.call.Scratch, s.held.settled = nil, nil
	s.recordUsage()
}

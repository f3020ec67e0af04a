package main

import (
	"slices"
	"sync"
	"sync/atomic"

	"repld/wal"
)

// state is the application's data. It applies only committed records, so it never has to undo one.
type state struct {
	log       *wal.Log
	committed atomic.Uint64 // an LSN

	mu      sync.Mutex
	applied wal.Position
	words   []string
}

func (s *state) commit(lsn wal.LSN)    { s.committed.Store(uint64(lsn)) }
func (s *state) committedLSN() wal.LSN { return wal.LSN(s.committed.Load()) }

func (s *state) position() wal.Position {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.applied
}

// read applies the newly committed frames, and returns the words.
func (s *state) read() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.applied.LSN < s.committedLSN() {
		frame, err := s.log.FrameAt(s.applied.LSN + 1)
		check(err)
		check(frame.Each(func(r wal.Record) error {
			if r.Kind == wal.KindEffects {
				s.words = append(s.words, string(r.Payload))
			}
			return nil
		}))
		s.applied = frame.End()
	}
	return slices.Clone(s.words)
}

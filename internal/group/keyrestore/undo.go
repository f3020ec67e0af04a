package keyrestore

import (
	"cmp"
	"time"

	"repld/internal/operate/admin"
	"repld/wal"
)

// undoSpan says how long the state at start can be built. earlier is a time before it.
func (s *Service) undoSpan(start wal.Position, earlier time.Time) (span admin.UndoSpan) {
	log := s.o.Store.Log
	if span.Archived = s.o.History.Archived != nil; span.Archived {
		if log.End() == start {
			earlier = s.o.Now()
		} else if next, err := log.TimeOf(start.LSN + 1); err == nil {
			earlier = next
		}
		if s.o.ArchiveRetain > 0 {
			span.Until = earlier.Add(s.o.ArchiveRetain).UTC()
		}
		return span
	}
	var base wal.LSN
	for _, c := range s.o.Store.Ring.List() {
		if base == 0 && c.Position.LSN <= start.LSN {
			base = c.Position.LSN
			span.Until = s.endOfCheckpoint(c.Created)
		}
	}
	if base < log.Start().LSN {
		return admin.UndoSpan{}
	}
	span.LogBytes = s.o.LogRetain
	for _, segment := range log.Segments() {
		if segment.Last > base {
			span.LogBytes = max(0, span.LogBytes-segment.Bytes)
		}
	}
	return span
}

// endOfCheckpoint returns when scheduled checkpoints may first displace one, or zero if never.
func (s *Service) endOfCheckpoint(created time.Time) time.Time {
	c := s.o.Checkpoints
	if c.Every == 0 {
		return time.Time{}
	}
	life := time.Duration(c.Count-1) * c.Every
	return created.Add(min(life, cmp.Or(c.Age, life))).UTC()
}

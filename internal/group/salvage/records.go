package salvage

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"iter"

	"repld/internal/archive"
	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
	"repld/internal/operate/admin"
	"repld/wal"
)

// locateSuffix checks that the suffix branches off this node's history, and that all of that can be
// read from there on. It sets s.shared, s.isCut, s.cutReason and s.unmarked.
func (s *job) locateSuffix(ctx context.Context) error {
	err := s.compareHistory(ctx)
	switch {
	case errors.Is(err, archive.ErrHistory), errors.Is(err, wal.ErrGap):
		return admin.UsageErrorf("quarantined range %s starts at %s, which is not in the history of %s; "+
			"to see its changes, run replctl diverged export %[1]s --format table",
			s.req.Name, s.suffix.fork, s.o.Node)
	case errors.Is(err, wal.ErrTrimmed):
		return s.explainTrimmed(err)
	}
	return err
}

// epochRecord is a record with the epoch of its frame.
type epochRecord struct {
	wal.Record
	epoch wal.Epoch
}

// suffixWrites returns the records of the suffix that have effects, and stores any error in failed.
func (s *job) suffixWrites(ctx context.Context, failed *error) iter.Seq[epochRecord] {
	return func(yield func(epochRecord) bool) {
		*failed = s.suffix.walk(ctx, func(f *wal.Frame) error {
			return f.Each(func(r wal.Record) error {
				if r.Kind.Effects() && !yield(epochRecord{r, f.Epoch}) {
					return archive.ErrStop
				}
				return nil
			})
		})
	}
}

// compareHistory reads the history since the fork. A point-in-time promotion writes the first
// records of a frame again, and so does a restore, in their epoch.
func (s *job) compareHistory(ctx context.Context) error {
	fork, end := s.suffix.fork, s.o.Log.Durable()
	if fork.LSN >= end.LSN && fork != end {
		return archive.ErrHistory
	}
	var suffixErr error
	next, stop := iter.Pull(s.suffixWrites(ctx, &suffixErr))
	defer stop()
	var start wal.EpochStart
	var first *layout.Origin // of the first write of the suffix
	return s.o.History.Frames(ctx, end.LSN)(fork, func(f *wal.Frame) error {
		return f.Each(func(r wal.Record) error {
			if r.Kind == wal.KindEpochStart && r.LSN == fork.LSN+1 {
				err := json.Unmarshal(r.Payload, &start)
				s.isCut, s.cutReason = start.CutAt != 0, start.Cut
				return err
			}
			if !r.Kind.Effects() {
				return nil
			}
			old, ok := next()
			if first == nil {
				first = new(layout.Origin) // one that cannot be read raises nothing
				if origin, err := layout.ReadOrigin(old.Record); ok && err == nil {
					first.Version = origin.Version
				}
			}
			carried := old.epoch == f.Epoch || uint64(s.shared) < start.Carried
			if ok && carried && bytes.Equal(old.Payload, r.Payload) {
				s.shared++
			} else {
				stop()
			}
			origin, err := layout.ReadOrigin(r)
			s.unmarked = s.unmarked || mayLackNotes(*first, origin)
			return cmp.Or(err, suffixErr)
		})
	})
}

// eachRecord reads the records of the suffix that the new history lacks.
func (s *job) eachRecord(ctx context.Context, fn func(wal.Record, keychange.Record)) error {
	read := 0
	defer func() { s.inOtherRange = false }()
	return s.suffix.eachRecord(ctx, func(r wal.Record, changes keychange.Record) {
		if !r.Kind.Effects() {
			return
		}
		read++
		if read <= s.shared || changes.Conversion { // either history converts in its own time
			return
		}
		s.inOtherRange = r.LSN <= s.suffix.from.LSN
		if s.inOtherRange {
			changes.Libraries = nil
		}
		s.addPossibleFlushes(&changes)
		fn(r, changes)
	})
}

func (s *job) addPossibleFlushes(changes *keychange.Record) {
	if s.unmarked {
		changes.Databases = append(changes.Databases, possibleFlushes(*changes, s.excludesKey)...)
	}
}

// exceptsFlushes reports whether the operator has named flushes as the mistake.
func (s *job) exceptsFlushes() bool { return s.except.NamesFlushes() }

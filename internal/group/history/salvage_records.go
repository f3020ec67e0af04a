package history

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"repld/internal/group/restore/rules"
	"repld/internal/kv"
	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
	"repld/internal/operate/admin"
	"repld/wal"
)

// locateSuffix checks that the suffix branches off this node's log, and sets s.carried and
// s.unmarked.
func (s *salvage) locateSuffix(ctx context.Context) error {
	x, err := s.openSuffix(ctx, s.req.Node, s.req.Name)
	if err != nil {
		return err
	}
	s.result.From, s.result.To, s.result.Records = x.metadata.From, x.metadata.To, x.metadata.Records
	_ = x.close()
	from := s.result.From
	if at, err := s.o.Log.PositionAt(from.LSN); errors.Is(err, wal.ErrTrimmed) {
		return &admin.Error{Code: admin.CodeRefused, Message: fmt.Sprintf("cannot detect conflicts: the log of %s starts after LSN %d, where the histories diverged; "+
			"switch over to a node that still has that log, such as the one that was promoted then, or inspect the records with replctl diverged export",
			s.o.Node, from.LSN)}
	} else if err != nil {
		return err
	} else if at != from {
		return admin.UsageErrorf("quarantined range %s starts at %s, which is not in the history of %s", s.req.Name, from, s.o.Node)
	}
	if _, err := s.runTxn(ctx, func(t *kv.Txn) error {
		s.unmarked = t.FormatVersion() < layout.PositionVersion4
		return nil
	}); err != nil {
		return err
	}
	var start wal.EpochStart
	return s.WalkFrames(ctx, from.LSN, func(f *wal.Frame) error {
		return f.Each(func(r wal.Record) error {
			if r.Kind == wal.KindEpochStart && r.LSN == from.LSN+1 {
				return json.Unmarshal(r.Payload, &start)
			}
			// A restore to the middle of a frame writes its first records again, in their epoch.
			restored := x.metadata.Reason == rules.UndoneReason && f.Epoch <= s.result.To.Epoch
			if r.Kind.Effects() && (restored || uint64(len(s.carried)) < start.Carried) {
				s.carried = append(s.carried, xxhash.Sum64(r.Payload))
			}
			origin, err := layout.ReadOrigin(r)
			s.unmarked = s.unmarked || origin.Version != 0 && origin.Version <= layout.PositionVersion4
			return err
		})
	})
}

// eachRecord reads the records of the suffix that the new history lacks.
func (s *salvage) eachRecord(ctx context.Context, fn func(wal.Record, keychange.Record)) error {
	x, err := s.openSuffix(ctx, s.req.Node, s.req.Name)
	if err != nil {
		return err
	}
	defer func() { _ = x.close() }()
	read := 0
	s.shared = 0
	return x.eachRecord(ctx, func(r wal.Record, changes keychange.Record) {
		if !r.Kind.Effects() {
			return
		}
		switch read++; {
		case read == s.shared+1 && read <= len(s.carried) && s.carried[read-1] == xxhash.Sum64(r.Payload):
			s.shared++
		case !changes.Conversion: // either history converts in its own time
			s.assumeFlushes(&changes)
			fn(r, changes)
		}
	})
}

// assumeFlushes adds a flush for each database that an unmarked record empties: older releases log
// the FLUSHDB of a small database like a DEL. The deletions stay, and so become conflicts, unless
// --except names flushes.
func (s *salvage) assumeFlushes(changes *keychange.Record) {
	if !s.unmarked || changes.Origin.Expiry || changes.Origin.Eviction {
		return
	}
	for _, db := range changes.Origin.Emptied {
		if !slices.ContainsFunc(changes.Keys, func(k *keychange.Key) bool {
			return k.Database == db && k.Deleted && !k.Expired && !k.Source && !s.excludesKey(k)
		}) {
			continue
		}
		changes.Databases = append(changes.Databases, keychange.FlushOf(db))
		if s.exceptsFlushes() {
			changes.DropDeletions(db)
		}
	}
}

// exceptsFlushes reports whether the operator has named flushes as the mistake.
func (s *salvage) exceptsFlushes() bool { return s.except != nil && s.except.NamesFlushes() }

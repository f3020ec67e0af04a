package salvage

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"repld/internal/group/restore/rules"
	"repld/internal/kv"
	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
	"repld/internal/operate/admin"
	"repld/internal/recovery/predicate"
	"repld/wal"
)

// listedDeletions is how many deletions a check of the exceptions lists.
const listedDeletions = 20

// checkExceptions serves [admin.SalvageRequest.CheckExcept].
func (s *job) checkExceptions(ctx context.Context) error {
	matched := make([]bool, len(s.except))
	flushed := make([]bool, len(s.except))
	err := s.eachRecord(ctx, func(r wal.Record, changes keychange.Record) {
		if s.inOtherRange || changes.Origin.Expiry || changes.Origin.Eviction {
			return
		}
		for i, p := range s.except {
			isFlush := slices.ContainsFunc(changes.Databases, p.Matches)
			flushed[i] = flushed[i] || isFlush
			matched[i] = matched[i] || slices.ContainsFunc(changes.Keys, p.MatchesKey) || (isFlush && p.NamesFlushes())
		}
		for _, k := range changes.Keys {
			if k.Deleted && !s.except.MatchesKey(k) {
				s.addDeletion(r.LSN, k.Name)
			}
		}
	})
	for i, text := range s.req.Exceptions() {
		// A flush matches every pattern, so it does not show that the pattern is right.
		if !matched[i] && (!flushed[i] || s.result.Deleted > 0) {
			s.result.Unmatched = append(s.result.Unmatched, text)
		}
	}
	return err
}

// CutBefore precedes the predicate in the [wal.EpochStart.Cut] of a promotion with --before.
const CutBefore = "before "

// findMistake sets [admin.SalvageResult.RepeatsMistake]. A failover has no mistake. Of the ranges
// in the archive, each was given up by a restore.
func (s *job) findMistake(ctx context.Context) error {
	if !s.isCut && s.suffix.node != "" {
		return nil
	}
	if before, ok := strings.CutPrefix(s.cutReason, CutBefore); ok {
		s.result.Mistake = before
	}
	_, err := s.runTxn(ctx, func(t *kv.Txn) error {
		awaited, _, err := s.o.Block.read(t)
		if i := slices.IndexFunc(awaited.Ranges, rules.IsNamed(s.rangeNames()...)); i >= 0 {
			s.result.Mistake = awaited.Ranges[i].Except
		}
		return err
	})
	if err != nil {
		return err
	}
	// A target that is a time can be well before the mistake, so later deletions count too.
	suspect, err := predicate.Parse(cmp.Or(s.result.Mistake, "DEL *"))
	if err != nil {
		return err
	}
	writes, beginsWithFlush := 0, false
	isFlush := func(e layout.Effect) bool { return e.Op == layout.OpClear }
	err = s.eachRecord(ctx, func(r wal.Record, changes keychange.Record) {
		if s.inOtherRange || beginsWithFlush || !isClientWrite(changes) {
			return
		}
		writes++
		if slices.ContainsFunc(changes.Databases, isFlush) {
			// The rollback was then for the flush, which salvage never repeats.
			beginsWithFlush = writes == 1 && s.result.Mistake == ""
			return
		}
		for _, k := range changes.Keys {
			if k.Expired || !s.selectsKey(k.Name) || !suspect.MatchesKey(k) {
				continue
			}
			s.result.RepeatsMistake = true
			if k.Deleted {
				s.addDeletion(r.LSN, k.Name)
			}
		}
	})
	return err
}

func isClientWrite(changes keychange.Record) bool {
	isBackground := changes.Origin.Expiry || changes.Origin.Eviction || changes.Conversion
	return !isBackground && len(changes.Keys)+len(changes.Databases)+len(changes.Libraries) > 0
}

func (s *job) addDeletion(lsn wal.LSN, name keychange.Name) {
	s.result.Deleted++
	if len(s.result.Deletions) < listedDeletions {
		item := admin.SalvageItem{Database: name.Database, Key: shortKey(name.Key), Op: "del", LSN: lsn}
		s.result.Deletions = append(s.result.Deletions, item)
	}
}

package history

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"repld/failover"
	"repld/internal/archive"
	"repld/internal/group/refusal"
	"repld/internal/operate/admin"
	"repld/internal/recovery/predicate"
	"repld/wal"
)

// remedyFurtherBehind is the remedy if a node has applied records after the recovery target.
const remedyFurtherBehind = "use a node that is further behind, or restore a backup"

// resolvedTarget is the position in this node's log at which an operator wants the history to end.
type resolvedTarget struct {
	admin.RecoveryTarget
	Cut failover.Cut
	// MayFollow is set, also with an error, if the target may be in frames that follow this log.
	MayFollow bool
}

// errFound ends a walk.
var errFound = errors.New("found")

// WalkFrames calls fn for every durable frame after the given LSN.
func (h *History) WalkFrames(ctx context.Context, after wal.LSN, fn func(*wal.Frame) error) error {
	end := h.o.Log.Durable().LSN
	r, err := h.o.Log.NewReader(after)
	if err != nil {
		return err
	}
	defer r.Close()
	for r.Position().LSN < end {
		if err := ctx.Err(); err != nil {
			return context.Cause(ctx)
		}
		f, err := r.TryNext()
		if err != nil || f == nil {
			return err
		}
		if err := fn(f); err != nil {
			return err
		}
	}
	return nil
}

// FindRecoveryTarget resolves the request's recovery target to a position in this node's log, and
// lists the records around it. The search starts at the applied position, because applied records
// cannot be undone.
func (h *History) FindRecoveryTarget(ctx context.Context, req admin.PromoteRequest) (m resolvedTarget, err error) {
	m.Applied = h.o.Applied()
	end := h.o.Log.Durable().LSN
	var bad predicate.EffectFilter
	switch {
	case req.Before != "":
		if bad, err = predicate.Parse(req.Before); err != nil {
			return m, err
		}
		m.LSN, err = h.lsnBeforeMatch(ctx, bad, req)
		m.Why, m.MayFollow = "before "+req.Before, errors.As(err, new(*admin.Error))
	case req.ToTime != nil:
		m.LSN, err = h.lsnAtTime(ctx, *req.ToTime)
		m.Why, m.MayFollow = "at "+req.ToTime.UTC().Format(time.RFC3339Nano), err == nil && m.LSN >= end
	default:
		m.LSN, m.Why = req.ToLSN, cmp.Or(req.CutWhy, fmt.Sprintf("at LSN %d", req.ToLSN))
		m.MayFollow = m.LSN > end
	}
	if err == nil {
		err = h.describeTarget(ctx, &m, req.Before != "", bad)
	}
	if err == nil || errors.Is(err, errFound) {
		m.Around, err = h.recordsAround(m.LSN)
	}
	return m, err
}

// FindTargetAfter resolves the request's recovery target in the frames that walk yields, which
// follow the position from. It sets the fields At, LSN and Time, and reports whether it found the
// target. A time is found only if a frame was written after it.
func (h *History) FindTargetAfter(
	from wal.Position, req admin.PromoteRequest, walk func(func(*wal.Frame) error) error,
) (m admin.RecoveryTarget, found bool, err error) {
	if req.ToTime != nil {
		return h.findTime(from, archive.TimeTarget{Time: *req.ToTime}, walk)
	}
	var bad predicate.EffectFilter
	if req.Before != "" {
		if bad, err = predicate.Parse(req.Before); err != nil {
			return m, false, err
		}
	}
	search := predicate.NewSearch(bad, req.After, admin.ValueOrZero(req.AfterTime))
	m.At, m.LSN = from, from.LSN
	err = walk(func(f *wal.Frame) (err error) {
		var dropped wal.LSN // the first record of f that is not kept
		switch {
		case req.Before != "":
			if dropped, err = firstMatch(search, f); err != nil {
				return err
			}
		case req.ToLSN != 0 && req.ToLSN < f.Last():
			dropped = req.ToLSN + 1
		}
		if dropped == 0 {
			m.At, m.LSN, m.Time = f.End(), f.Last(), f.Time
			return nil
		}
		if dropped > f.First {
			m.LSN, m.Time = dropped-1, f.Time
		}
		return errFound
	})
	if errors.Is(err, errFound) {
		return m, true, nil
	}
	return m, req.ToLSN != 0 && req.ToLSN == m.LSN, err
}

// findTime is [History.FindTargetAfter] for a time.
func (h *History) findTime(
	from wal.Position, target archive.TimeTarget, walk func(func(*wal.Frame) error) error,
) (m admin.RecoveryTarget, found bool, err error) {
	m.At, m.LSN = from, from.LSN
	err = walk(func(f *wal.Frame) error {
		place := target.Place(f)
		found = place != archive.ByTarget
		if !found {
			m.At, m.LSN, m.Time = f.End(), f.Last(), f.Time
		}
		if place == archive.AfterTarget {
			return errFound
		}
		return nil
	})
	if err != nil && !errors.Is(err, errFound) {
		return m, false, err
	}
	if err := target.Check(h.o.Now()); err != nil {
		return m, false, refusal.UsageError(failover.ReasonTargetNotReached, err.Error(), archive.RemedyWrongTimes)
	}
	return m, found, nil
}

// firstMatch returns the first matching record of the next frame, or 0.
func firstMatch(search predicate.Search, f *wal.Frame) (wal.LSN, error) {
	found, err := search.Matches(f)
	if len(found) == 0 {
		return 0, err
	}
	return found[0].LSN, nil
}

// lsnBeforeMatch returns the LSN just before the first record that matches the predicate.
func (h *History) lsnBeforeMatch(ctx context.Context, bad predicate.EffectFilter, req admin.PromoteRequest) (wal.LSN, error) {
	var found wal.LSN
	search := predicate.NewSearch(bad, req.After, admin.ValueOrZero(req.AfterTime))
	err := h.WalkFrames(ctx, h.o.Applied().LSN, func(f *wal.Frame) (err error) {
		if found, err = firstMatch(search, f); err == nil && found != 0 {
			return errFound
		}
		return err
	})
	switch {
	case errors.Is(err, errFound):
		return found - 1, nil
	case err != nil:
		return 0, err
	}
	fact := fmt.Sprintf("no record after LSN %d, the applied position of %s, matches %q", h.o.Applied().LSN, h.o.Node, req.Before)
	return 0, refusal.UsageError(failover.ReasonTargetNotReached, fact,
		"search with replctl log grep, and if the record is already applied here, use another node or restore a backup")
}

// lsnAtTime returns the last LSN written by t. All records of a frame share one timestamp.
func (h *History) lsnAtTime(ctx context.Context, t time.Time) (wal.LSN, error) {
	from := h.o.Applied()
	applied, _ := h.o.Log.TimeOf(from.LSN) // zero if the log does not have it
	walk := func(fn func(*wal.Frame) error) error { return h.WalkFrames(ctx, from.LSN, fn) }
	m, found, err := h.findTime(from, archive.TimeTarget{Time: t, Reached: applied}, walk)
	if err != nil {
		return 0, err
	}
	if found && m.LSN == from.LSN && applied.After(t) {
		fact := fmt.Sprintf("%s has already applied records up to %s, which is after the target time %s",
			h.o.Node, applied.UTC().Format(time.RFC3339Nano), t.UTC().Format(time.RFC3339Nano))
		return 0, refusal.UsageError(failover.ReasonTargetApplied, fact, remedyFurtherBehind)
	}
	return m.LSN, nil
}

// Number of records shown before and after the recovery target.
const (
	shownBefore = 3
	shownAfter  = 5
)

// describeTarget validates the target LSN and fills in its position and the counts of affected
// records.
func (h *History) describeTarget(ctx context.Context, m *resolvedTarget, counted bool, bad predicate.EffectFilter) error {
	end := h.o.Log.Durable()
	lsn := m.LSN
	switch {
	case lsn < m.Applied.LSN:
		fact := fmt.Sprintf("LSN %d is before the applied position of %s (LSN %d), and applied records cannot be undone",
			lsn, h.o.Node, m.Applied.LSN)
		return refusal.UsageError(failover.ReasonTargetApplied, fact, remedyFurtherBehind)
	case lsn > end.LSN:
		fact := fmt.Sprintf("the log of %s ends at LSN %d, before LSN %d", h.o.Node, end.LSN, lsn)
		return refusal.UsageError(failover.ReasonTargetNotReached, fact, "choose an earlier target, or use a node that has those records")
	}
	at, err := h.o.Log.PositionAt(lsn)
	if err != nil {
		return err
	}
	m.At = at
	m.Cut = failover.Cut{At: at, LSN: lsn, Why: m.Why}
	m.Quarantined = uint64(end.LSN - lsn)
	if t, err := h.o.Log.TimeOf(lsn); err == nil && lsn > 0 {
		m.Time = t
	}
	return h.WalkFrames(ctx, at.LSN, func(f *wal.Frame) error {
		if !counted && f.First > lsn+shownAfter {
			return errFound
		}
		return f.Each(func(r wal.Record) error {
			if r.LSN <= lsn && r.Kind.Effects() {
				m.Carried++
			}
			if counted && r.LSN > lsn {
				n, err := bad.Count(r)
				if err != nil {
					return err
				}
				if n > 0 {
					m.Matched, m.MatchedEffects = m.Matched+1, m.MatchedEffects+n
				}
			}
			return nil
		})
	})
}

// recordsAround returns the records just before and after lsn.
func (h *History) recordsAround(lsn wal.LSN) ([]admin.NearbyRecord, error) {
	var out []admin.NearbyRecord
	from := wal.LSN(1)
	if lsn > shownBefore {
		from = lsn - shownBefore + 1
	}
	frames, err := h.DescribeFrames(from, min(lsn+shownAfter, h.o.Log.Durable().LSN))
	if err != nil {
		return nil, err
	}
	for _, f := range frames {
		for _, r := range f.Records {
			if r.LSN >= from && r.LSN <= lsn+shownAfter {
				effects := r.Effects
				if len(effects) > 4 {
					effects = append(effects[:4:4], fmt.Sprintf("… %d effects in all", len(r.Effects)))
				}
				out = append(out, admin.NearbyRecord{LSN: r.LSN, Time: f.Time, Kind: r.Kind, Effects: effects, Kept: r.LSN <= lsn})
			}
		}
	}
	return out, nil
}

package salvage

import (
	"context"
	"slices"
	"strings"

	"repld/internal/archive"
	"repld/internal/kv/keychange"
	"repld/internal/operate/admin"
	"repld/wal"
)

// CutBefore precedes the predicate in the [wal.EpochStart.Cut] of a promotion with --before.
const CutBefore = "before "

// UndoneBy returns the ranges for which the group waits after this node has begun an epoch, the
// newest first. Only a point-in-time promotion has any. It has several if it repeats an attempt
// that has failed after its truncation.
func (sv *Service) UndoneBy(ctx context.Context, start wal.EpochStart) (ranges []admin.AwaitedRange) {
	if start.CutAt == 0 {
		return nil
	}
	saved, err := wal.ListDiverged(sv.o.FS, sv.o.DivergedDir)
	if err != nil {
		sv.o.Logger.Warn("failed to list quarantined records", "error", err)
	}
	mistakes := 1
	except, isNamed := strings.CutPrefix(start.Cut, CutBefore)
	if !isNamed {
		except, mistakes = "", 0
	}
	for _, d := range slices.Backward(saved) {
		if d.From == start.Previous && sv.localSuffix(d).hasMoreWrites(ctx, start.CutAt, mistakes) {
			ranges = append(ranges, admin.AwaitedRange{Name: wal.DivergedName(d.From, d.To), Except: except})
		}
	}
	return ranges
}

// hasMoreWrites reports whether clients have, or may have, written more than limit records after an
// LSN.
func (x suffix) hasMoreWrites(ctx context.Context, after wal.LSN, limit int) bool {
	writes := 0
	err := x.walk(ctx, func(f *wal.Frame) error {
		if writes > limit {
			return archive.ErrStop
		}
		return f.Each(func(r wal.Record) error {
			changes, err := keychange.DecodeWithOrigin(r, f.Time)
			if r.LSN > after && isClientWrite(changes) {
				writes++
			}
			return err
		})
	})
	return writes > limit || err != nil
}

func isClientWrite(changes keychange.Record) bool {
	isBackground := changes.Origin.Expiry || changes.Origin.Eviction || changes.Conversion
	return !isBackground && len(changes.Keys)+len(changes.Databases)+len(changes.Libraries) > 0
}

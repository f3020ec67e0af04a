package archiving

import (
	"context"
	"time"

	"repld/failover"
	"repld/internal/base/aligntick"
	"repld/internal/operate/admin"
	"repld/snapshot"
)

// A standby with a full disk does not receive the deletions that would free it, and the log before
// them would not fit anyway. A snapshot skips that log. As in any reseed, the old copy stays until
// the new one is complete, unless the operator gives it up (R23).

const (
	fitCheckInterval = 2 * time.Second
	// minShortage lets a shortage pass that a compaction or another program has caused.
	minShortage = 10 * time.Second
	// The pause after an attempt doubles while the disk stays full, or soon fills again.
	minReseedPause = 4 * time.Second
	maxReseedPause = 10 * time.Minute
)

// AwaitsSnapshot reports whether a reseed from the active is in progress.
func (s *Seeder) AwaitsSnapshot() bool { return s.pendingRequest() != nil }

// ReseedWhenDataFits reseeds a hot standby whose disk lacks shortfall bytes, whenever that would
// free them, until ctx ends. A lagged standby is left to the operator, as it would lose its delay.
func (s *Seeder) ReseedWhenDataFits(ctx context.Context, shortfall func() int64, segment int64) error {
	t := aligntick.NewTicker(fitCheckInterval)
	defer t.Stop()
	pause, next := minReseedPause, time.Now()
	roomAt := time.Now() // when the disk last had enough space
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return nil
		}
		lacking := shortfall()
		if lacking == 0 {
			if roomAt = time.Now(); roomAt.Sub(next) > maxReseedPause {
				pause = minReseedPause
			}
			continue
		}
		early := time.Now().Before(next) || time.Since(roomAt) < minShortage
		if s.o.ApplyDelay > 0 || early || !s.reseedWouldFree(ctx, lacking+segment) {
			continue
		}
		req := admin.ReseedRequest{Reason: "the disk is full, and the data fits again"}
		if _, err := s.Reseed(ctx, req, func(admin.Event) {}); err != nil && ctx.Err() == nil {
			s.o.Logger.Warn("failed to reseed a standby whose disk is full", "error", err)
		}
		pause, next = min(2*pause, maxReseedPause), time.Now().Add(pause)
	}
}

// reseedWouldFree reports whether the active has gone on without this node, with a sound copy that
// fits beside this one, and is smaller than this state and log by the given bytes.
func (s *Seeder) reseedWouldFree(ctx context.Context, bytes int64) bool {
	holder := s.o.Host.RemoteEpochHolder()
	if holder == "" {
		return false
	}
	active, err := s.checkActive(ctx, holder)
	if err != nil || !isSound(active) || active.Applied.LSN <= s.o.Store.Log.End().LSN {
		return false
	}
	needed := snapshot.SpaceNeeded(active.StateBytes, s.o.Headroom)
	freed := s.o.Store.Log.Bytes() + s.o.Store.StateDiskBytes() - active.StateBytes
	return freed >= bytes && snapshot.CheckSpace(s.o.FS, s.o.Dir, needed) == nil
}

func isSound(active admin.NodeStatus) bool {
	flaw := failover.Reason(admin.ValueOrZero(active.Eligibility).ByHandOver)
	return flaw == "" || flaw == failover.ReasonLagged
}

// discardObstacle returns why this node must not delete its copy to make room for plan, or "".
func (s *Seeder) discardObstacle(active admin.NodeStatus, plan *admin.CopyEstimate) string {
	reserve := 2 * s.o.Headroom // its file is created again as soon as it fits
	switch {
	case !isSound(active), active.Applied.LSN < s.o.Store.State.Applied().LSN:
		return "the present copy is needed, because the active is not healthy"
	case plan.FreeBytes+s.o.Store.DiscardableBytes() < plan.NeededBytes+reserve:
		return "deleting the present copy would not be enough; after deleting keys, " +
			"give the active a few minutes to compact"
	}
	return ""
}

// SkipLogIfTooLarge makes a blank node ask for a snapshot, if that fits on its disk and the whole
// log of the active does not. The records need their space twice, in the log and in the state.
func (s *Seeder) SkipLogIfTooLarge(ctx context.Context, holder string) {
	if s.o.Headroom <= 0 || !s.o.Store.Blank() || s.AwaitsSnapshot() {
		return
	}
	fits := func(bytes int64) bool {
		return snapshot.CheckSpace(s.o.FS, s.o.Dir, snapshot.SpaceNeeded(bytes, s.o.Headroom)) == nil
	}
	active, err := s.checkActive(ctx, holder)
	if err == nil && !fits(2*active.LogBytes) && fits(active.StateBytes) {
		s.requestSnapshot("the log of the active does not fit on this disk")
	}
}

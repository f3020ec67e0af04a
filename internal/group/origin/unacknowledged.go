package origin

import (
	"errors"
	"slices"

	"repld/internal/group/restore/rules"
	"repld/wal"
)

// Unacknowledged reports whether no client can have been told that a write in the quarantined range
// d succeeded. log is this node's. In any doubt, the result is false.
func (g *Guard) Unacknowledged(log *wal.Log, d wal.Diverged) bool {
	epochs, err := log.Epochs()
	if err != nil {
		return false
	}
	next, ok := g.Record().plainSuccessor(epochs, d)
	if !ok {
		return false
	}
	// A node records a consent when it applies the frame, which a lagged standby does later.
	frame, err := log.FrameAt(next.First.LSN)
	return errors.Is(err, wal.ErrTrimmed) || (err == nil && !allowsDataLoss(frame))
}

// plainSuccessor returns the epoch that continues the history where d left it, if r knows that an
// ordinary promotion began it. R5 has then proven that the history lacks no acknowledged write.
func (r Record) plainSuccessor(epochs wal.Epochs, d wal.Diverged) (wal.EpochBoundary, bool) {
	i := slices.IndexFunc(epochs.List, func(b wal.EpochBoundary) bool { return b.After == d.From })
	if i < 0 {
		return wal.EpochBoundary{}, false
	}
	epoch := epochs.List[i].First.Epoch
	restored := epoch >= d.From.Epoch+rules.EpochGap
	forgotten := len(r.Consented) == maxConsents && epoch < r.Consented[0]
	consented := slices.Contains(r.Consented, epoch) || r.Detached == epoch
	return epochs.List[i], epoch > d.To.Epoch && !restored && !forgotten && !consented
}

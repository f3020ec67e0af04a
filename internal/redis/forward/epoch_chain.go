package forward

import (
	"slices"

	"repld/internal/kv/layout"
	"repld/wal"
)

// maxChainedEpochs limits an [EpochChain]. No standby waits through so many failovers.
const maxChainedEpochs = 64

// EpochChain has the latest epochs of the log in which no saved reply can have vanished without
// raising the watermark. It is immutable, and its zero value is empty.
type EpochChain struct {
	epochs []wal.Epoch // oldest first; each follows the one before without data loss
	// The active of the last epoch raises the watermark. An old release does not, but it cannot
	// serve a recent state version either.
	raisesWatermark bool
}

// Last returns the latest epoch, or 0.
func (c EpochChain) Last() wal.Epoch {
	if len(c.epochs) == 0 {
		return 0
	}
	return c.epochs[len(c.epochs)-1]
}

// With returns the chain after start. The state had at least the given version before that record.
func (c EpochChain) With(start wal.EpochStart, version int) EpochChain {
	var earlier []wal.Epoch
	switch {
	case start.LostFrom != 0 || start.CutAt != 0:
	case c.raisesWatermark && c.Last() == start.Previous.Epoch:
		earlier = slices.Clone(c.epochs[max(len(c.epochs)+1-maxChainedEpochs, 0):])
	default:
		earlier = []wal.Epoch{start.Previous.Epoch}
	}
	return EpochChain{append(earlier, start.Epoch), version >= layout.PositionVersion6}
}

// Connects reports whether the active of epoch current has all that a link of the other has saved.
func (c EpochChain) Connects(link, current wal.Epoch) bool {
	return link == current || (c.Last() == current && slices.Contains(c.epochs, link))
}

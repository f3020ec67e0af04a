package forward

import (
	"slices"
	"testing"

	"repld/wal"
)

// Rule: R21.
func TestEpochChainEndsWhereRepliesMayHaveVanished(t *testing.T) {
	after := func(previous, epoch wal.Epoch) wal.EpochStart {
		return wal.EpochStart{Epoch: epoch, Previous: wal.Position{Epoch: previous}}
	}
	lossy, cut := after(2, 4), after(2, 4)
	lossy.LostFrom = 9
	cut.CutAt = 9
	for name, c := range map[string]struct {
		middle  wal.EpochStart
		version int
		want    []wal.Epoch
	}{
		"failovers":              {after(2, 4), 6, []wal.Epoch{1, 2, 4, 5}},
		"perhaps an old release": {after(2, 4), 5, []wal.Epoch{4, 5}},
		"a start was not seen":   {after(3, 4), 6, []wal.Epoch{3, 4, 5}},
		"unreadable start":       {wal.EpochStart{Epoch: 4}, 6, []wal.Epoch{4, 5}},
		"data loss":              {lossy, 6, []wal.Epoch{4, 5}},
		"rollback":               {cut, 6, []wal.Epoch{4, 5}},
	} {
		chain := EpochChain{}.With(after(1, 2), c.version).With(c.middle, c.version).With(after(4, 5), 6)
		for link := wal.Epoch(1); link <= 5; link++ {
			if chain.Connects(link, 5) != slices.Contains(c.want, link) || chain.Connects(link, 6) {
				t.Errorf("%s: wrong answer for epoch %d from %+v", name, link, chain)
			}
		}
	}
}

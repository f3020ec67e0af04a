package node

import (
	"time"

	"repld/internal/group"
	"repld/internal/group/drill"
	"repld/wal"
)

// openDrillFork opens the isolated node of a drill. It copies the options that affect timing, and
// none that would let it contact anything else.
func openDrillFork(o *group.Options, s drill.Sandbox) (drill.ForkedNode, error) {
	return Open(Options{
		Options: group.Options{
			Cluster: s.Cluster, Name: "drill", Group: o.Group, Dir: s.Dir, FS: s.FS, Version: o.Version, Codec: o.Codec, SegmentBytes: o.SegmentBytes, MaxFrameBytes: o.MaxFrameBytes,
			CacheBytes: min(o.CacheBytes, 32<<20), MemTableBytes: min(o.MemTableBytes, 16<<20), StallLimit: o.StallLimit, LogBudget: o.LogBudget,
			Verify: group.VerifyOptions{Every: -1}, Drill: group.DrillOptions{}, Logger: s.Logger, Sandbox: true,
		},
	})
}

// DrillStats implements drill.ForkedNode.
func (n *Node) DrillStats() (epoch wal.Epoch, keys int64, replay time.Duration) {
	return n.group.PromotionStats()
}

package node

import (
	"time"

	"repld/internal/group"
	"repld/internal/group/drill"
	"repld/wal"
)

// openDrillFork opens the isolated node of a drill. It copies the options that affect timing, and
// none that would let it contact anything else. It reserves no disk space and has no periodic
// checkpoints or verification.
func openDrillFork(from *group.Options, s drill.Sandbox) (drill.ForkedNode, error) {
	o := group.DefaultOptions()
	o.Cluster, o.Name, o.Group, o.Version = s.Cluster, "drill", from.Group, from.Version
	o.Dir, o.FS, o.Logger, o.Sandbox = s.Dir, s.FS, s.Logger, true
	o.WAL.Codec, o.WAL.SegmentSize, o.WAL.Retain = from.WAL.Codec, from.WAL.SegmentSize, from.WAL.Retain
	o.WAL.MaxFrameBytes = from.WAL.MaxFrameBytes
	o.State.Cache, o.State.Memtable = min(from.State.Cache, 32<<20), min(from.State.Memtable, 16<<20)
	o.Memory = from.Memory
	o.Limits.Stall = from.Limits.Stall
	o.Disk.Reserve, o.Checkpoints.Every, o.Verify.Every = 0, 0, 0
	return Open(Options{Options: o})
}

// AppliedLSN implements drill.ForkedNode.
func (n *Node) AppliedLSN() wal.LSN { return n.group.State.Applied().LSN }

// DrillStats implements drill.ForkedNode.
func (n *Node) DrillStats() (epoch wal.Epoch, keys int64, replay time.Duration) {
	return n.group.PromotionStats()
}

package group

import "repld/wal"

// Observer receives events synchronously, on the goroutine that causes them and before they have
// any effect. Cluster tests use it to check the rules. Its methods may read the given log, but must
// not block or call the node.
type Observer interface {
	// Committed is called when this node, as the active of epoch, commits its log up to lsn (R1,
	// R2).
	Committed(epoch wal.Epoch, log *wal.Log, lsn wal.LSN)
	// Opened is called when this node starts to accept client writes (R5).
	Opened(epoch wal.Epoch, log *wal.Log)
	// Applied is called before frames are applied to the state, which is at position from. The
	// state skips frames that it already contains (R7).
	Applied(from wal.Position, frames []*wal.Frame)
}

// nopObserver is an Observer that does nothing.
type nopObserver struct{}

func (nopObserver) Committed(wal.Epoch, *wal.Log, wal.LSN) {}
func (nopObserver) Opened(wal.Epoch, *wal.Log)             {}
func (nopObserver) Applied(wal.Position, []*wal.Frame)     {}

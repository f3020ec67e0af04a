package faultfs

import (
	"bytes"
	"maps"
	"sort"
)

// inode is a file or directory, independent of its names.
type inode struct {
	dir       bool
	base      []byte            // content before the trace began; never changed
	data      []byte            // current content
	shared    bool              // data aliases base and is copied on write
	names     map[string]*inode // current directory entries
	baseNames map[string]*inode // directory entries before the trace began
	links     int               // current link count
	writes    []int             // indexes into Disk.effects
	synced    []int             // indexes of its sync operations, ascending
}

func newInode(dir bool) *inode {
	n := &inode{dir: dir}
	if dir {
		n.names, n.baseNames = map[string]*inode{}, map[string]*inode{}
	}
	return n
}

// syncedWithin reports whether a sync at or after operation op+1 and before limit covers op.
func (n *inode) syncedWithin(op, limit int) bool {
	i := sort.SearchInts(n.synced, op+1)
	return i < len(n.synced) && n.synced[i] < limit
}

// write changes the current content.
func (n *inode) write(off int64, b []byte) {
	if n.shared {
		n.data, n.shared = bytes.Clone(n.data), false
	}
	if grow := int(off) + len(b) - len(n.data); grow > 0 {
		n.data = append(n.data, make([]byte, grow)...)
	}
	copy(n.data[off:], b)
}

// setBaseline makes the current content the starting point of the trace.
func (n *inode) setBaseline() {
	if n.dir {
		n.baseNames = maps.Clone(n.names)
		return
	}
	n.base, n.shared = n.data, true
}

// effect is a change of the disk, as it was recorded.
type effect struct {
	Op
	node      *inode // the inode written, linked or unlinked
	from, to  *inode // parent directories; to is set only for OpRename
	old, new  string // entry names in from and to
	data      []byte // data of an OpWrite
	droppedAt int    // index of the failed sync that dropped this write; 0 = none
	forced    bool   // durable at once: bit rot
}

// durable reports whether the effect had surely reached the disk when operation n was about to
// happen.
func (e *effect) durable(n int) bool {
	switch {
	case e.forced:
		return true
	case e.Kind == OpWrite:
		return e.node.syncedWithin(e.Index, n)
	case e.Kind == OpRename:
		return e.from.syncedWithin(e.Index, n) && e.to.syncedWithin(e.Index, n)
	default:
		return e.from.syncedWithin(e.Index, n)
	}
}

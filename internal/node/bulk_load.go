package node

import (
	"context"
	"errors"

	"repld/internal/base/datadir"
	"repld/internal/redis/rdb"
	"repld/internal/redis/rdbconv"
	"repld/wal"
)

// BulkSource is the input of [BulkLoad].
type BulkSource struct {
	Parts rdb.Parts
	// Progress gets bytes while the tables are written, which follows the last part.
	Progress func(done, total int64)
}

// Loaded describes the data that [BulkLoad] has stored.
type Loaded struct {
	Keys  int64
	Bytes int64 // as limits.size counts them; 0 without that setting
}

// BulkLoad fills the directory of a stopped node that has been active, and has never had keys,
// peers or an archive. After an error or a crash, the caller must discard the directory (R24).
//
// No record has the data. The log therefore restarts at the position of the new state, as it does
// for a snapshot, and every reader finds it trimmed.
func BulkLoad(ctx context.Context, o Options, from BulkSource) (done Loaded, err error) {
	if len(o.Peers) > 0 || o.Archive.URL != "" || o.Archive.Store != nil {
		return done, errors.New("a bulk load needs a node without peers or an archive")
	}
	n, err := Open(o)
	if err != nil {
		return done, err
	}
	defer func() { err = errors.Join(err, n.Close()) }()
	g := n.group
	dir := g.Store.Path(datadir.NewState)
	if done, err = n.buildState(ctx, dir, from); err != nil {
		return done, err
	}
	return done, g.State.Replace(dir, func(at wal.Position) error {
		return g.Log.Reset(at, wal.SaveOptions{Reason: "bulk load"})
	})
}

func (n *Node) buildState(ctx context.Context, dir string, from BulkSource) (Loaded, error) {
	scratch, err := n.group.State.Acquire()
	if err != nil {
		return Loaded{}, err
	}
	defer n.group.State.Release()
	b, err := n.server.Loader().NewBulkLoad(ctx, scratch.NewUnlogged(rdbconv.LoadTime), dir)
	if err != nil {
		return Loaded{}, err
	}
	if err := from.Parts(b.Add); err != nil {
		return Loaded{}, errors.Join(err, b.Close())
	}
	done, err := b.Finish(n.group.Log.End(), from.Progress)
	return Loaded(done), errors.Join(err, b.Close())
}

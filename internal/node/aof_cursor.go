package node

import (
	"context"
	"errors"
	"fmt"
	"io"

	"repld/internal/group"
	"repld/internal/group/store"
	"repld/internal/migrate"
	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
	"repld/internal/redis/backend"
	"repld/internal/redis/psyncserver"
	"repld/internal/redis/rdbconv"
	"repld/internal/redis/redisdir"
	"repld/internal/redis/saves"
)

// maxSaveLagSeconds is how far a standby may be behind, and still save its own state.
const maxSaveLagSeconds = 3

var errBehindActive = errors.New("the state of this node is behind that of the active")

// aofCursor implements [saves.Cursor].
type aofCursor struct {
	*psyncserver.Cursor
	n        *Node
	onActive bool
}

// pinForSave implements [saves.Options.Pin].
func (n *Node) pinForSave() (saves.Cursor, error) {
	active := n.group.Active()
	v, err := n.viewForSave()
	if n.stopsAlone(err) && (active || n.isCloseToActive()) { // otherwise the files may be newer
		v, err = group.NewBackend(n.group).CommittedView(rdbconv.LoadTime)
	}
	switch {
	case errors.Is(err, errBehindActive):
		return nil, nil
	case err != nil:
		return nil, err
	}
	c, err := psyncserver.NewCursor(n.group.Log, v)
	if err != nil {
		return nil, err
	}
	return &aofCursor{Cursor: c, n: n, onActive: active && n.group.Active()}, nil
}

// viewForSave returns a view that ignores expiry.
func (n *Node) viewForSave() (*group.View, error) {
	if err := n.checkSavable(); err != nil {
		return nil, err
	}
	b := group.NewBackend(n.group)
	if n.group.Active() {
		v, err := b.View(rdbconv.LoadTime)
		if err != nil {
			return nil, err
		}
		return v.(*group.View), nil
	}
	if b.Status().Link != backend.LinkConnected || !n.isCloseToActive() {
		return nil, errBehindActive
	}
	v, err := b.CommittedView(rdbconv.LoadTime)
	if err != nil {
		return nil, errBehindActive
	}
	return v, nil
}

// stopsAlone reports whether viewForSave has failed only because the node stops without its peers.
// A node that has just handed its role over has no link yet, and an active whose peers have stopped
// has no lease. Both have all writes that they took.
func (n *Node) stopsAlone(err error) bool {
	_, refused := errors.AsType[*backend.Error](err)
	return (errors.Is(err, errBehindActive) || refused) && n.stopping.Load()
}

func (n *Node) isCloseToActive() bool {
	nodes := n.Status(context.Background(), true).Nodes
	return n.o.Mode != settings.ModeLagged && len(nodes) == 1 && nodes[0].Hold == nil &&
		max(nodes[0].Lag.Seconds, nodes[0].Lag.ApplySeconds) < maxSaveLagSeconds
}

// IsCurrent implements [saves.Cursor].
func (c *aofCursor) IsCurrent() bool { return c.onActive }

// Close implements [saves.Cursor].
func (c *aofCursor) Close() { _ = c.Cursor.Close() } // it has only read

// Export implements [saves.Cursor].
func (c *aofCursor) Export(ctx context.Context, file io.Writer) error {
	return c.n.group.WhileStateIsOpen(ctx, func(ctx context.Context) error {
		_, err := migrate.Export(ctx, c.View(), admin.ExportRequest{OldestVersion: true}, file)
		return err
	})
}

// Poll implements [saves.Cursor]. A replacement of the state waits for the cursor, and refuses new
// readers meanwhile.
func (c *aofCursor) Poll(room int64) error {
	state := c.n.group.State
	if _, err := state.Acquire(); err != nil {
		return err
	}
	defer state.Release()
	if applied := state.Applied(); applied.LSN > c.Position().LSN { // a view may be ahead briefly
		return c.ReadLog(applied, room)
	}
	return nil
}

// Advance implements [saves.Cursor].
func (c *aofCursor) Advance(
	ctx context.Context, room redisdir.Room, use func(write func(io.Writer) error) error,
) error {
	v, err := c.n.viewForSave()
	if c.n.stopsAlone(err) {
		v, err = group.NewBackend(c.n.group).CommittedView(rdbconv.LoadTime)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", redisdir.ErrRewrite, err) // which reports a lasting cause
	}
	opened := false
	err = c.n.group.WhileStateIsOpen(ctx, func(ctx context.Context) error {
		opened = true
		file := psyncserver.File{Bytes: room.FileBytes, Room: room.Bytes, Version: room.Version}
		return c.Cursor.Advance(v, file, func(write func(io.Writer) error) error {
			return use(func(w io.Writer) error { return write(migrate.UntilDone(ctx, w)) })
		})
	})
	if !opened {
		_ = v.Close() // it holds no snapshot
	}
	if errors.Is(err, psyncserver.ErrNoDelta) || errors.Is(err, store.ErrInterrupted) {
		return fmt.Errorf("%w: %w", redisdir.ErrRewrite, err)
	}
	return err
}

// resumeAppends is called before the node writes.
func (n *Node) resumeAppends() {
	if n.saver == nil || n.o.Redis.Dir.Replicated {
		return
	}
	n.saver.Resume(func() (saves.Cursor, error) {
		v, err := group.NewBackend(n.group).CommittedView(rdbconv.LoadTime)
		if err != nil {
			return nil, err
		}
		c, err := psyncserver.NewCursor(n.group.Log, v)
		return &aofCursor{Cursor: c, n: n}, err
	})
}

package daemon

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"time"

	"repld/internal/group"
	"repld/internal/node"
	"repld/internal/operate/admin"
	"repld/internal/operate/config"
)

// CheckClientPort returns an error if the node of c could not listen for TCP clients.
func CheckClientPort(c *config.Config) error {
	if c.Client.TCP == "" {
		return nil
	}
	all, err := listenAt(c.Client.TCP, c.Client.Bind)
	closeListeners(all)
	return err
}

// CreateFromRDB creates a data directory for the single node of c at dir, with the contents of an
// RDB file. It runs a node without listeners, hooks, archive and size limit, so nothing outside dir
// learns of an attempt that fails.
func CreateFromRDB(
	ctx context.Context, c *config.Config, dir string, file io.Reader,
) (int64, error) {
	o := node.Options{Options: group.DefaultOptions()}
	o.Cluster, o.Name, o.Group = c.Cluster, c.Node, c.Group
	o.Dir = dir
	o.Logger = slog.New(slog.DiscardHandler)
	o.WAL.WAL = c.WAL
	o.State.State = c.State
	o.Disk = c.Disk
	o.Limits = c.Limits
	o.Limits.Size = 0
	n, err := node.Open(o)
	if err != nil {
		return 0, err
	}
	ctx, stop := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() {
		defer stop()
		ended <- n.Run(ctx)
	}()
	var keys int64
	if err = awaitActive(ctx, n, newNodeTimeout); err == nil {
		keys, err = n.LoadRDB(ctx, "the data of Redis", file)
	}
	stop()
	return keys, errors.Join(err, <-ended)
}

// newNodeTimeout is how long a single node without data may take to promote itself.
const newNodeTimeout = time.Minute

// awaitActive waits until m has started and is the active.
func awaitActive(ctx context.Context, m groupMember, limit time.Duration) error {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, errors.New("the node has not become active"))
	defer cancel()
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-m.Ready():
	}
	poll := time.NewTicker(10 * time.Millisecond)
	defer poll.Stop()
	for {
		for _, n := range m.Status(ctx, true).Nodes {
			if n.Role == admin.RoleActive {
				return nil
			}
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-poll.C:
		}
	}
}

package main

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/admit"
	"repld/internal/base/durable"
	"repld/internal/base/grid"
	"repld/internal/node"
	"repld/internal/operate/config"
	"repld/internal/redis/sentinel"
	"repld/internal/redis/server"
)

// groups runs a daemon for each group of a node.
type groups struct {
	*node.Groups
	of    *daemon
	notes *admit.Notes
	ready chan struct{}
}

func newGroups(d *daemon) (g *groups, err error) {
	c := d.config
	if len(c.Groups) > 1 {
		grid.Align()
	}
	g = &groups{of: d, notes: admit.NewNotes(d.logger, nil), ready: make(chan struct{})}
	g.Groups, err = node.NewGroups(node.GroupsOptions{
		Cluster: c.Cluster, Node: c.Node, Names: c.GroupNames(),
		Sentinel: sentinel.Options{Password: server.Secret(c.Sentinel.Password), Files: d.files, Notes: g.notes, Logger: d.logger},
	})
	return g, errors.Join(err, durable.MakeDir(vfs.Default, c.Data))
}

func (g *groups) Notes() *admit.Notes { return g.notes }

// Ready returns a channel that is closed once every group has started or failed.
func (g *groups) Ready() <-chan struct{} { return g.ready }

// Run runs the groups until ctx ends or none of them can run any more.
func (g *groups) Run(ctx context.Context) error {
	defer g.notes.Close()
	names := g.of.config.GroupNames()
	errs := make([]error, len(names))
	ctx, end := context.WithCancel(ctx)
	defer end()
	var resting atomic.Int64
	rests := func(n int64) {
		if resting.Add(n) == int64(len(names)) {
			end()
		}
	}
	var all, tried sync.WaitGroup
	for i, name := range names {
		tried.Add(1)
		all.Go(func() { errs[i] = g.keep(ctx, name, sync.OnceFunc(tried.Done), rests) })
	}
	tried.Wait()
	close(g.ready)
	all.Wait()
	if removed := func(err error) bool { return errors.Is(err, node.ErrRemoved) }; slices.ContainsFunc(errs, func(err error) bool { return !removed(err) }) {
		errs = slices.DeleteFunc(errs, removed) // the node must still be restarted for its other groups
	}
	return errors.Join(errors.Join(errs...), g.Close())
}

// superviseGroup keeps one group running. It calls addStopped with 1 when the group will not be
// retried automatically, and with -1 when an operator triggers a retry.
func (g *groups) keep(ctx context.Context, name string, tried func(), rests func(int64)) error {
	defer tried()
	logger := g.of.logger.With("group", name)
	load := func() (*config.Config, error) {
		c, err := g.of.load()
		if err != nil {
			return nil, err
		}
		return c.Of(name)
	}
	c, _ := g.of.config.Of(name) // cannot fail: name comes from this configuration
	resting := false
	return g.of.keep(ctx, func() (err error) {
		if resting {
			rests(-1)
		}
		if c == nil { // like any restart, reload the configuration
			if c, err = load(); err != nil {
				return err
			}
		}
		d := &daemon{program: g.of.program, config: c, load: load, logger: logger, among: g}
		d.runs = func() {
			g.Up(name, d.one)
			tried()
		}
		if c.HasToJoin() {
			g.Down(name, errors.New("it is waiting to join: run replctl node add"))
			tried()
		}
		c = nil
		return d.run(ctx)
	}, func(why error) {
		logger.Error("group is not running", "error", why)
		g.Down(name, why)
		tried()
		if resting = errors.Is(why, node.ErrRemoved) || mayStillWrite(why); resting {
			rests(1)
		}
	})
}

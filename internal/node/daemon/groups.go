package daemon

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"

	"repld/internal/base/aligntick"
	"repld/internal/base/connlimit"
	"repld/internal/base/durable"
	"repld/internal/base/privatefs"
	"repld/internal/node"
	"repld/internal/operate/config"
	"repld/internal/redis/sentinel"
	"repld/internal/redis/server"
	"repld/internal/restore/sealing"
)

// groupSupervisor runs a daemon for each group of a node.
type groupSupervisor struct {
	*node.Groups
	parent     *daemon
	logLimiter *connlimit.LogLimiter
	ready      chan struct{}
	retry      map[string]chan struct{} // by group, capacity 1: reopen it now if it has failed
	// restores has an entry for each group. It is empty until one that is not a shard has joined.
	restores map[string]*atomic.Pointer[sealing.Service]
}

func newGroupSupervisor(d *daemon) (g *groupSupervisor, err error) {
	c := d.config
	if d.process.o.Embedded {
		if err := checkPeerPort(c); err != nil {
			return nil, err
		}
	}
	if len(c.Groups) > 1 {
		aligntick.Enable()
	}
	g = &groupSupervisor{parent: d, logLimiter: connlimit.NewLogLimiter(d.logger, nil), ready: make(chan struct{})}
	sharding, err := shardingOptions(c, d.logger)
	if err != nil {
		return nil, err
	}
	if sharding != nil {
		sharding.WithRestores = g.withShardRestores
		sharding.Restores = http.HandlerFunc(g.serveRestore)
	}
	g.retry = map[string]chan struct{}{}
	g.restores = map[string]*atomic.Pointer[sealing.Service]{}
	var masterNames []string
	for _, name := range c.GroupNames() {
		g.restores[name] = new(atomic.Pointer[sealing.Service])
		g.retry[name] = make(chan struct{}, 1)
		group, _ := c.ForGroup(name) // cannot fail: name comes from this configuration
		masterNames = append(masterNames, group.SentinelName())
	}
	g.Groups, err = node.NewGroups(node.GroupsOptions{
		Cluster:    c.Cluster,
		Node:       c.Node,
		Names:      c.GroupNames(),
		Sharding:   sharding,
		Profiles:   d.process.o.Profiles,
		LogLimiter: g.logLimiter,
		Sentinel: sentinel.Options{
			Names:      masterNames,
			Password:   server.Secret(c.Sentinel.Password),
			MaxClients: max(c.Client.MaxClients, sentinel.DefaultMaxClients),
			Files:      d.process.files,
			LogLimiter: g.logLimiter,
			Logger:     d.logger,
		},
	})
	if err == nil {
		g.addShards()
	}
	return g, errors.Join(err, durable.MakeDir(privatefs.Default, c.Data))
}

// checkPeerPort returns an error if the groups cannot open their port. They would only log that,
// and try again. The port does not stay open, because peers take it as a sign of life (R14).
func checkPeerPort(c *config.Config) error {
	for _, name := range c.GroupNames() {
		group, _ := c.ForGroup(name) // cannot fail: name comes from this configuration
		if len(group.OtherPeers()) == 0 {
			continue
		}
		l, err := tcpListener(group.Listen)()
		if err != nil {
			return fmt.Errorf("listen for peers: %w", err)
		}
		return l.Close()
	}
	return nil
}

func (g *groupSupervisor) LogLimiter() *connlimit.LogLimiter { return g.logLimiter }

// Ready returns a channel that is closed once every group has started or failed.
func (g *groupSupervisor) Ready() <-chan struct{} { return g.ready }

// Run runs the groups until ctx ends, none of them can run any more, or one needs a restart.
func (g *groupSupervisor) Run(ctx context.Context) error {
	defer g.logLimiter.Close()
	names := g.parent.config.GroupNames()
	errs := make([]error, len(names))
	ctx, end := context.WithCancel(ctx)
	defer end()
	var stopped atomic.Int64
	addStopped := func(n int64) {
		if stopped.Add(n) == int64(len(names)) {
			end()
		}
	}
	// The directory outlives the groups, so that it announces their switchovers at shutdown.
	directoryCtx, stopDirectory := context.WithCancel(context.WithoutCancel(ctx))
	directoryDone := make(chan error, 1)
	go func() {
		err := g.RunDirectory(directoryCtx)
		if err != nil {
			end()
		}
		directoryDone <- err
	}()
	var all, tried sync.WaitGroup
	for i, name := range names {
		tried.Add(1)
		all.Go(func() {
			errs[i] = g.superviseGroup(ctx, name, sync.OnceFunc(tried.Done), addStopped)
			c, _ := g.parent.config.ForGroup(name) // cannot fail, as in superviseGroup
			if g.parent.process.awaitRestart(ctx, errs[i], privatefs.Default, c.Data, c.Limits.Stall) {
				g.parent.logger.Error("stopping all groups, so that a restart reopens one", "group", name)
				end()
			}
		})
	}
	tried.Wait()
	close(g.ready)
	all.Wait()
	stopDirectory()
	removed := func(err error) bool { return errors.Is(err, node.ErrRemoved) }
	if slices.ContainsFunc(errs, func(err error) bool { return !removed(err) }) {
		// The node must still be restarted for its other groups.
		errs = slices.DeleteFunc(errs, removed)
	}
	return errors.Join(errors.Join(errs...), <-directoryDone, g.Close())
}

// superviseGroup keeps one group running. It calls addStopped with 1 when the group will not be
// retried automatically, and with -1 when an operator triggers a retry.
func (g *groupSupervisor) superviseGroup(ctx context.Context, name string, tried func(), addStopped func(int64)) error {
	defer tried()
	logger := g.parent.logger.With("group", name)
	load := func() (*config.Config, error) {
		c, err := g.parent.load()
		if err != nil {
			return nil, err
		}
		return c.ForGroup(name)
	}
	newDaemon := func(c *config.Config) *daemon {
		d := &daemon{process: g.parent.process, config: c, load: load, logger: logger, siblings: g}
		d.files = g.parent.files
		d.restores = g.restores[name].Load()
		d.onRunning = func() {
			g.MarkUp(name, d.member)
			tried()
		}
		return d
	}
	c, _ := g.parent.config.ForGroup(name) // cannot fail: name comes from this configuration
	closed := func(why error) {
		g.MarkDown(name, why)
		tried()
	}
	if c.Sharded() {
		defer g.restores[name].Load().StartExpiry()()
	}
	var member *unsharded
	defer func() {
		if member != nil {
			member.stop()
		}
	}()
	stopped := false
	return g.parent.process.supervise(ctx, g.retry[name], func() (err error) {
		if stopped {
			addStopped(-1)
		}
		if c == nil { // like any restart, reload the configuration
			if c, err = load(); err != nil {
				return err
			}
		}
		defer func() { c = nil }()
		if c.Sharded() {
			return followPlacement(ctx, c, newDaemon, closed)
		}
		if c.HasToJoin() {
			closed(errors.New("it is waiting to join: run replctl node add"))
			joining := newDaemon(c)
			if err := joining.joinCluster(ctx); err != nil || ctx.Err() != nil {
				return err
			}
			c = joining.config
		}
		if member == nil || member.restores.Dirs().Data != c.Data {
			if member, err = g.replaceUnsharded(member, c); err != nil {
				return err
			}
		}
		return member.run(ctx, c, newDaemon, closed)
	}, func(why error) {
		logger.Error("group is not running", "error", why)
		closed(why)
		if stopped = errors.Is(why, node.ErrRemoved) || MayStillWrite(why); stopped {
			addStopped(1)
		}
	})
}

// replaceUnsharded stops old, which may be nil, and prepares the group of c for restores.
func (g *groupSupervisor) replaceUnsharded(old *unsharded, c *config.Config) (*unsharded, error) {
	if old != nil {
		old.stop()
	}
	u, err := newUnsharded(c, g.restoreOptions(c), g.PeerPort())
	if err == nil {
		g.restores[c.Group].Store(u.restores)
	}
	return u, err
}

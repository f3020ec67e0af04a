package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"repld/failover"
	"repld/internal/base/admit"
	"repld/internal/node"
	"repld/internal/operate/admin"
	"repld/internal/operate/config"
	"repld/internal/operate/hooks"
	"repld/internal/redis/server"
)

// errUnclean means that the node did not stop in time. The log and the state recover as after a
// crash.
var errUnclean = errors.New("no clean stop")

// daemon runs a node, or one of its groups, together with its sockets.
type daemon struct {
	*program
	config *config.Config
	load   func() (*config.Config, error) // reads config again
	logger *slog.Logger
	notify notifier
	among  *groups // set if this daemon runs one of several groups
	runs   func()  // called once the node is ready; may be nil

	node  served
	one   single         // same as node; nil if node hosts several groups
	data  *node.Node     // same as member; nil for a witness
	token failover.Store // nil if the node opens its own store

	inForce atomic.Pointer[config.Config]    // config with reloaded settings applied
	offered atomic.Pointer[failover.Service] // derived from effectiveConfig
	waiting admin.Waiting
}

// nodeServer is what a daemon's sockets serve: a data node, a witness or a set of groups.
type served interface {
	Run(ctx context.Context) error
	Close() error
	Notes() *admit.Notes
	Ready() <-chan struct{}
	Handler() http.Handler
	Web() http.Handler
	ServeSentinel(l net.Listener) error
}

// single is a data node or a witness.
type single interface {
	served
	node.Hosted
	ReloadCertificates() error
	SetPasswords(client, sentinel server.Secret) (closed int)
	SetHooks(o hooks.Options)
}

// open opens the node that is configured.
func (d *daemon) open() (err error) {
	d.putInForce(d.config)
	if len(d.config.Groups) > 0 {
		d.node, err = newGroups(d)
		return err
	}
	o, err := nodeOptions(d.config, d.logger)
	if err != nil {
		return err
	}
	o.LogLost, o.Waiting, d.token = d.pipe.Lost, &d.waiting, o.Token
	o.Service = d.offered.Load
	o.Examine = func(ctx context.Context) admin.Checkup { return examine(ctx, d.inForce.Load()) }
	if o.CloseToken != nil {
		o.CloseToken = sync.OnceValue(o.CloseToken)
		defer func() {
			if err != nil { // the node may not have taken ownership yet
				_ = o.CloseToken()
			}
		}()
	}
	d.shareFiles(&o)
	if d.among != nil {
		o.Among, o.OpenFiles = d.among.Groups, o.OpenFiles/len(d.among.of.config.Groups)
	}
	if d.config.Client.Shutdown {
		o.Client.OnShutdown = d.stop // SHUTDOWN from a client is a clean stop too
	}
	d.one, d.data, err = openNode(d.config, o)
	d.node = d.one
	return err
}

// openNode opens a witness or a data node. data is nil for a witness.
func openNode(c *config.Config, o node.Options) (one single, data *node.Node, err error) {
	if c.Role == config.RoleWitness {
		one, err = node.OpenWitness(o)
		return one, nil, err
	}
	data, err = node.Open(o)
	return data, data, err
}

// start opens the node. If ctx ends it returns immediately and leaves recovery running until the
// process exits, which is safe because recovery may be interrupted at any point.
func (d *daemon) start(ctx context.Context) error {
	d.notify.send("STATUS=recovering the log and the state")
	opened := make(chan error, 1)
	go func() { opened <- d.open() }()
	select {
	case err := <-opened:
		return err
	case <-ctx.Done():
		go func() { // the process may keep running for other clusters
			if <-opened == nil {
				_ = d.node.Close()
			}
		}()
		return fmt.Errorf("%w: a stop was requested during the start", errUnclean)
	}
}

// run opens and serves the node until ctx ends. It returns nil after a requested stop.
func (d *daemon) run(ctx context.Context) error {
	reread := d.reread()
	if d.config.HasToJoin() {
		if err := d.join(ctx); err != nil || ctx.Err() != nil {
			return err
		}
	}
	if err := d.start(ctx); err != nil {
		return err
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	services, err := d.listen()
	if err != nil {
		return errors.Join(err, d.node.Close())
	}
	ended := make(chan error, 1)
	go func() { ended <- d.node.Run(ctx) }()
	var wg sync.WaitGroup
	wg.Go(func() { d.tell(ctx) })
	for _, s := range services {
		wg.Go(func() {
			if err := s.serve(); err != nil {
				d.logger.Error("listener failed", "listener", s.name, "error", err)
				fail(fmt.Errorf("listener %s: %w", s.name, err))
			}
		})
	}
	err = d.wait(ctx, reread, ended)
	fail(nil)
	if cause := context.Cause(ctx); !errors.Is(cause, context.Canceled) {
		err = errors.Join(cause, err) // the stop was not requested, even if it was clean
	}
	if errors.Is(err, errUnclean) {
		return err // stopping the listeners could hang too
	}
	for _, s := range services {
		s.stop()
	}
	wg.Wait()
	return err
}

// wait handles reloads until the node exits, or until stop.timeout after ctx has ended.
func (d *daemon) wait(ctx context.Context, reread <-chan struct{}, ended <-chan error) error {
	var deadline <-chan time.Time
	for stopping := ctx.Done(); ; {
		select {
		case err := <-ended:
			if stopping != nil && ctx.Err() != nil { // the node was faster than this loop
				d.notify.send("STOPPING=1")
			}
			return err
		case <-stopping:
			stopping, deadline = nil, time.After(d.config.Stop.Timeout)
			d.notify.send("STOPPING=1", "STATUS=draining clients")
		case <-deadline:
			return fmt.Errorf("%w within %v", errUnclean, d.config.Stop.Timeout)
		case <-reread:
			reread = d.reread()
			d.reload()
		}
	}
}

// statusInterval is how often the role is reported to the service manager.
const statusEvery = 5 * time.Second

// singleNodeStartTimeout is how long a single node may take to accept clients before it reports
// readiness anyway. An alarm then gives the reason.
const loneStart = 5 * time.Second

// awaitSingleNodeActive waits until a node without peers has promoted itself, because anything that
// waits for its start expects to write.
func (d *daemon) awaitLone(ctx context.Context) {
	if d.data == nil || len(d.config.Peers) > 0 || d.config.Ship.URL != "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, loneStart)
	defer cancel()
	look := time.NewTicker(10 * time.Millisecond)
	defer look.Stop()
	for {
		for _, n := range d.one.Status(ctx, true).Nodes {
			if n.Role == admin.RoleActive {
				return
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-look.C:
		}
	}
}

// reportStatus reports readiness to the service manager, and then the role periodically.
func (d *daemon) tell(ctx context.Context) {
	select {
	case <-ctx.Done():
		return
	case <-d.node.Ready():
	}
	d.awaitLone(ctx)
	if d.runs != nil {
		d.runs()
	}
	d.logger.Info("node is running", "clients", d.config.Client.Socket, "admin", d.config.Admin.Socket)
	d.notify.send("READY=1")
	if !d.notify.enabled() || d.one == nil {
		return
	}
	tick := time.NewTicker(statusEvery)
	defer tick.Stop()
	for {
		for _, n := range d.one.Status(ctx, true).Nodes {
			d.notify.send(fmt.Sprintf("STATUS=%s in epoch %d, applied %d of %d records", n.Role, n.Epoch, n.Applied.LSN, n.End.LSN))
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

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

// errUnclean: the node did not end in time. The log and the state recover from that as from a crash.
var errUnclean = errors.New("no clean stop")

// daemon is a node with its sockets, or one of its groups.
type daemon struct {
	*program
	config *config.Config
	load   func() (*config.Config, error) // reads config again
	logger *slog.Logger
	notify notifier
	among  *groups // nil unless it is one of several
	runs   func()  // is told so; may be nil

	node  served
	one   single         // node, unless that has several groups
	data  *node.Node     // one, unless that is a witness
	token failover.Store // nil: the node has its own

	inForce atomic.Pointer[config.Config]    // config, with what was read again since
	offered atomic.Pointer[failover.Service] // follows from inForce
	waiting admin.Waiting
}

// served is what is behind the sockets of a daemon.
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
			if err != nil { // perhaps before the node took it over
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

// start opens the node. A stop ends that at once: recovery may be cut off anywhere, so what goes on ends with the process.
func (d *daemon) start(ctx context.Context) error {
	d.notify.send("STATUS=recovering the log and the state")
	opened := make(chan error, 1)
	go func() { opened <- d.open() }()
	select {
	case err := <-opened:
		return err
	case <-ctx.Done():
		go func() { // should the process go on, for other clusters
			if <-opened == nil {
				_ = d.node.Close()
			}
		}()
		return fmt.Errorf("%w: a stop was requested during the start", errUnclean)
	}
}

// run opens and serves the node until ctx ends. It returns nil after a stop that was asked for.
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
		err = errors.Join(cause, err) // nobody asked for this stop, however clean it was
	}
	if errors.Is(err, errUnclean) {
		return err // whatever hangs would hang here too
	}
	for _, s := range services {
		s.stop()
	}
	wg.Wait()
	return err
}

// wait returns when the node has ended, or stop.timeout after ctx has.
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

// statusEvery is how often the service manager is told the role.
const statusEvery = 5 * time.Second

// loneStart is how long a node that stands alone may take to open to clients before it says that it runs all the same: an alarm tells why it does not.
const loneStart = 5 * time.Second

// awaitLone waits until a node without peers, which promotes itself at once, accepts writes: whoever waits for its start wants to write.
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

// tell reports readiness, then the role from time to time.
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

package daemon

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
	"repld/internal/base/certfiles"
	"repld/internal/base/connlimit"
	"repld/internal/base/privatefs"
	"repld/internal/group/users"
	"repld/internal/node"
	"repld/internal/operate/admin"
	"repld/internal/operate/config"
	"repld/internal/operate/settings"
	"repld/internal/redis/server"
	"repld/internal/restore/sealing"
)

// ErrUnclean means that the node did not stop in time. The log and the state recover as after a
// crash.
var ErrUnclean = errors.New("no clean stop")

// daemon runs a node, or one of its groups, together with its sockets.
type daemon struct {
	process   *Process
	config    *config.Config
	load      func() (*config.Config, error) // reads config again
	files     *fileWatcher                   // shared by the groups of the node
	logger    *slog.Logger
	notify    systemdNotifier
	siblings  *groupSupervisor // set if this daemon runs one of several groups
	host      *groupHost       // set if it runs the only one
	restores  *sealing.Service // of the group
	onRunning func()           // called once the node is ready; may be nil

	admitClients chan struct{}    // if not nil, clients wait until it is closed
	saveProgress func() time.Time // nil unless the node is in place of Redis

	loadingLimiter *connlimit.LogLimiter // set only by [Process.AnswerLoading], which has no node

	node   nodeServer
	member groupMember    // same as node; nil if node hosts several groups
	data   *node.Node     // same as member; nil for a witness
	token  failover.Store // nil if the node opens its own store

	clientTLS, sentinelTLS *certfiles.Loader // nil without TLS

	effectiveConfig atomic.Pointer[config.Config]    // config with reloaded settings applied
	offeredService  atomic.Pointer[failover.Service] // derived from effectiveConfig
	pending         admin.PendingChanges
}

// nodeServer is what a daemon's sockets serve: a data node, a witness or a set of groups.
type nodeServer interface {
	Run(ctx context.Context) error
	Close() error
	Abandon() // see [node.Node.Abandon]
	LogLimiter() *connlimit.LogLimiter
	Ready() <-chan struct{}
	AdminHandler() http.Handler
	MonitoringHandler() http.Handler
	ServeSentinel(l net.Listener) error
}

// groupMember is a data node or a witness.
type groupMember interface {
	nodeServer
	node.HostedGroup
	HasFailed() bool
	ReloadCertificates() error
	SetPasswords(client, sentinel server.Secret) (closed int)
	SetFileFault(fault error)
	UsesPeers(listed failover.Roster) bool
	SetHooks(o settings.Hooks)
}

// open opens the node that is configured.
func (d *daemon) open() (err error) {
	d.setEffectiveConfig(d.config)
	if err := d.openListenerCertificates(); err != nil {
		return err
	}
	if len(d.config.Groups) > 0 {
		d.node, err = newGroupSupervisor(d)
		return err
	}
	if err := d.checkUnlistedGroups(); err != nil {
		return err
	}
	o, err := nodeOptions(d.config, d.logger)
	if err != nil {
		return err
	}
	o.LogLost, o.Pending, d.token = d.process.o.LogLost, &d.pending, o.Token
	o.Certificates = append(o.Certificates, inUse(d.clientTLS, d.sentinelTLS)...)
	o.Version, o.Service = d.process.o.Version, d.offeredService.Load
	o.DiagnoseHost = d.diagnose
	o.Profiles = d.process.o.Profiles
	o.ACLFile = aclFile{d}
	if o.CloseToken != nil {
		o.CloseToken = sync.OnceValue(o.CloseToken)
		defer func() {
			if err != nil { // the node may not have taken ownership yet
				_ = o.CloseToken()
			}
		}()
	}
	if err := d.bindToRestores(&o); err != nil {
		return err
	}
	d.budgetFileDescriptors(&o)
	o.Memory = d.process.memory
	o.Client.TLS = d.clientTLS != nil
	if d.siblings != nil {
		o.Groups = d.siblings.Groups
		dirs := groupsWithSameACLFile(d.siblings.parent.config, d.config)
		o.FirstUsers = func() map[string]string { return users.FirstRows(privatefs.Default, dirs) }
	}
	if r := d.process.o.Redis; r != nil {
		r.configure(&o, d.config)
	}
	if d.config.Client.Shutdown {
		o.Client.OnShutdown = d.process.o.Stop // SHUTDOWN from a client is a clean stop too
	}
	d.member, d.data, err = openNode(d.config, o)
	d.node = d.member
	if o.Redis != nil {
		d.saveProgress = d.data.LastSaveProgress
	}
	if err == nil && d.data != nil {
		logMemoryBudget(d.logger, d.config, o.Memory, d.data.MaxClients())
	}
	return err
}

// openNode opens a witness or a data node. data is nil for a witness.
func openNode(c *config.Config, o node.Options) (one groupMember, data *node.Node, err error) {
	if c.Role == config.RoleWitness {
		one, err = node.OpenWitness(o)
		return one, nil, err
	}
	data, err = node.Open(o)
	return data, data, err
}

// start opens the node. If ctx ends it returns immediately and leaves recovery running until the
// process exits, which is safe because recovery may be interrupted at any point. An embedded node
// first gets stop.timeout to finish it, so that the program can start it again.
func (d *daemon) start(ctx context.Context) error {
	d.notify.send("STATUS=recovering the log and the state")
	opened := make(chan error, 1)
	go func() { opened <- d.open() }()
	select {
	case err := <-opened:
		return err
	case <-ctx.Done():
	}
	if d.process.o.Embedded {
		select {
		case err := <-opened:
			return err
		case <-time.After(d.config.Stop.Timeout):
		}
	}
	go func() { // the process may keep running for other clusters
		if <-opened == nil {
			_ = d.node.Close()
		}
	}()
	return fmt.Errorf("%w: a stop was requested during the start", ErrUnclean)
}

// run opens and serves the node until ctx ends. It returns nil after a requested stop.
func (d *daemon) run(ctx context.Context) error {
	reread := d.process.reloadSinceLoad()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	defer d.files.claim(d.config)()
	if err := d.start(ctx); err != nil {
		return err
	}
	if d.member != nil {
		defer d.files.add(d, reread)()
	}
	services, err := d.listen()
	if err != nil {
		return errors.Join(err, d.node.Close())
	}
	ended := make(chan error, 1)
	go func() { ended <- d.node.Run(ctx) }()
	var wg sync.WaitGroup
	wg.Go(func() { d.notifyServiceManager(ctx) })
	for _, s := range services {
		wg.Go(func() { d.runService(s, fail) })
	}
	err = d.awaitExit(ctx, ended)
	fail(nil)
	if cause := context.Cause(ctx); !errors.Is(cause, context.Canceled) {
		err = errors.Join(cause, err) // the stop was not requested, even if it was clean
	}
	if d.data != nil {
		defer d.data.AnswerShutdown(err) // last, because a script may then start the next server
	}
	if d.process.o.Embedded && MayStillWrite(err) {
		d.node.Abandon()
	}
	d.process.stopServices(services, &wg, err)
	return err
}

// serviceStopGrace is how long an embedded node waits for its listeners after [ErrUnclean].
const serviceStopGrace = time.Second

// stopServices stops the services of a node that has ended with err, and waits for serving. After
// [ErrUnclean] that could hang too, so it is left to the exit of the process if there is one.
func (p *Process) stopServices(services []service, serving *sync.WaitGroup, err error) {
	if !errors.Is(err, ErrUnclean) {
		for _, s := range services {
			s.stop()
		}
		serving.Wait()
		return
	}
	if !p.o.Embedded {
		return
	}
	stopped := make(chan struct{}, len(services))
	for _, s := range services {
		go func() {
			s.stop()
			stopped <- struct{}{}
		}()
	}
	late := time.After(serviceStopGrace)
	for range services {
		select {
		case <-stopped:
		case <-late:
			return
		}
	}
}

// awaitExit waits until the node exits, or until stop.timeout after ctx has ended.
// See also [daemon.extendStop].
func (d *daemon) awaitExit(ctx context.Context, ended <-chan error) error {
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
			var err error
			if deadline, err = d.extendStop(); err != nil {
				return err
			}
		}
	}
}

// statusInterval is how often the role is reported to the service manager.
const statusInterval = 5 * time.Second

// singleNodeStartTimeout is how long a single node may take to accept clients before it reports
// readiness anyway. An alarm then gives the reason.
const singleNodeStartTimeout = 5 * time.Second

// awaitSingleNodeActive waits until a node without peers has promoted itself, because anything that
// waits for its start expects to write.
func (d *daemon) awaitSingleNodeActive(ctx context.Context) {
	if d.data == nil || len(d.config.Peers) > 0 || d.config.Ship.URL != "" {
		return
	}
	_ = awaitStatus(ctx, d.member, singleNodeStartTimeout, func(s admin.NodeStatus) bool {
		// Queue libraries check maxmemory-policy once, when they connect.
		return isActive(s) && (d.admitClients == nil || hasSizeLimitOf(s, d.config))
	})
}

// notifyServiceManager reports readiness to the service manager, and then the role periodically.
func (d *daemon) notifyServiceManager(ctx context.Context) {
	select {
	case <-ctx.Done():
		return
	case <-d.node.Ready():
	}
	if d.member != nil && d.member.HasFailed() {
		return
	}
	d.awaitSingleNodeActive(ctx)
	if d.process.o.Redis != nil {
		defer d.loadModules(ctx)()
		d.data.BeginSaves()
	}
	if d.onRunning != nil {
		d.onRunning()
	}
	d.logger.Info("node is running", "clients", d.config.Client.Socket, "admin", d.config.Admin.Socket)
	d.notify.ready()
	if !d.notify.enabled() || d.member == nil {
		return
	}
	tick := time.NewTicker(statusInterval)
	defer tick.Stop()
	for {
		for _, n := range d.member.Status(ctx, true).Nodes {
			d.notify.send(fmt.Sprintf("STATUS=%s in epoch %d, applied %d of %d records", n.Role, n.Epoch, n.Applied.LSN, n.End.LSN))
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

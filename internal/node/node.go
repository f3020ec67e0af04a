package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"os"
	"sync"
	"time"

	"repld/internal/archive/restore"
	"repld/internal/base/connlimit"
	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/group"
	"repld/internal/group/alarms"
	"repld/internal/group/election"
	"repld/internal/group/origin"
	"repld/internal/group/peers"
	"repld/internal/migrate"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/internal/redis/acl"
	"repld/internal/redis/backend"
	"repld/internal/redis/resp"
	"repld/internal/redis/server"
	"repld/internal/sharding"
	"repld/replicate"
)

// Node is a data node of a cluster. Open recovers it from disk, and Run serves until it is stopped.
type Node struct {
	o          Options
	logger     *slog.Logger
	lock       io.Closer
	id         datadir.Identity
	members    *election.Members
	origin     *origin.Guard
	mesh       *replicate.Mesh
	group      *group.Group
	importer   *migrate.Importer
	server     *server.Server
	slots      *sharding.Owner // nil if cluster mode is off
	events     *events.Log
	alarms     *alarms.Registry
	logLimiter *connlimit.LogLimiter

	sentinelService

	certificate certificateMonitor

	failed    chan struct{} // closed by fail
	forwarder *forwarder

	failure error // set before failed is closed
	once    sync.Once
	ready   chan struct{} // closed once everything runs
}

// Open locks the data directory and recovers log, state and epoch. The caller calls Run next, or
// Close.
func Open(o Options) (_ *Node, err error) {
	o.Complete()
	if err := o.Validate(); err != nil {
		return nil, err
	}
	n := &Node{o: o, logger: o.Logger.With("node", o.Name), failed: make(chan struct{}), ready: make(chan struct{})}
	n.o.Logger = n.logger
	if d := o.directory(); d != nil {
		n.o.Archive.Replaced = func(history string) bool { return d.IsReplaced(o.Group, history) }
	}
	defer func() {
		if err != nil && n.lock != nil {
			err = errors.Join(err, n.lock.Close())
		}
		err = markIfLeftOpen(datadir.ExplainPermissionError(err, o.Dir))
	}()
	if err := durable.MakeDir(o.FS, o.Dir); err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	if n.lock, err = datadir.Lock(o.FS, o.Dir); err != nil {
		return nil, err
	}
	// Free the reserve file, since startup may need the space. Package diskspace recreates it at
	// the configured size once the node runs.
	if err := o.FS.Remove(o.FS.PathJoin(o.Dir, datadir.Reserve)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("remove the disk reserve file: %w", err)
	}
	if durable.Exists(o.FS, o.FS.PathJoin(o.Dir, datadir.Restoring)) {
		return nil, fmt.Errorf("%s: %w: run replctl restore for it, or empty the directory", o.Dir, restore.ErrUnfinished)
	}
	var fresh bool
	n.id, fresh, err = datadir.OpenIdentity(o.FS, o.Dir, o.Cluster, o.Name, time.Now())
	if err != nil {
		return nil, err
	}
	if err := n.openEventJournal(); err != nil {
		return nil, err
	}
	if n.members, err = election.OpenMembers(o.FS, o.FS.PathJoin(o.Dir, datadir.Groups, o.Group), o.Name, n.id.Incarnation, n.logger, n.fail); err != nil {
		return nil, err
	}
	n.o.SetMembers(n.members)
	n.origin = n.o.NewGuard()
	n.members.DistrustWitnesses(n.o.ConfiguredNodes())
	n.mesh, err = replicate.NewMesh(n.meshOptions(n.peerChanged))
	if err != nil {
		return nil, err
	}
	logger := n.logger
	if o.Groups == nil { // otherwise the logger already names the group
		logger = logger.With("group", o.Group)
	}
	n.group, err = group.Open(&n.o.Options, group.NodeDeps{
		Identity: n.id, Fresh: fresh, Mesh: n.mesh, RepairMesh: func() (*replicate.Mesh, error) { return replicate.NewMesh(n.meshOptions(nil)) },
		Logger: logger, Members: n.members, Origin: n.origin, Events: n.events, Alarms: n.alarms, Fail: n.fail, Fork: openDrillFork, Load: n.clientLoad, CertificateExpiry: n.o.certificateExpiry,
		NewImporter: func(g *group.Group) group.Importer {
			n.importer = n.newImporter(g, logger)
			return n.importer
		},
	})
	if err != nil {
		return nil, err
	}
	n.certificate.id, n.certificate.events, n.certificate.alarms = o.TLS, n.events, n.alarms
	if err := n.newServers(); err != nil {
		return nil, errors.Join(err, n.group.Close())
	}
	alarmOnUnsafeSettings(n.alarms, n.o.UnsafeSettings)
	return n, nil
}

// meshOptions returns the options for a mesh of this node. Only one mesh runs at a time.
func (n *Node) meshOptions(onPeer func(string, bool)) replicate.MeshOptions {
	o := &n.o
	m := replicate.MeshOptions{
		Cluster: o.Cluster, Node: o.Name, Incarnation: n.id.IncarnationBytes(), Peers: o.MeshPeers(), Listen: o.Listen, LinkListen: o.ListenHeartbeat, Dial: o.Dial,
		OnPeer: onPeer, Logger: n.logger,
	}
	configureMeshTLS(&m, o.TLS, n.events)
	restrictStreamsByRole(&m, o, n.logLimiter)
	o.bindMeshToGroup(&m)
	n.members.AddHandshakeChecks(&m)
	n.origin.AddHandshakeChecks(&m)
	return m
}

func (n *Node) newServers() (err error) {
	if err := n.openSlots(); err != nil {
		return err
	}
	opts := n.o.Client
	opts.Backend = &serverBackend{Backend: group.NewBackend(n.group), importer: n.importer, guard: n.slotGuard()}
	opts.OnReply, opts.Setting = n.group.ObserveReplyLatency, n.group.Setting
	opts.ClockCorrection = n.group.Voter.Clocks.Correction
	opts.Logger = n.logger
	opts.Files, opts.LogLimiter = n.o.Files, n.logLimiter
	n.forwarder = &forwarder{Group: n.group, node: n.o.Name, name: n.o.Group}
	opts.Messages = n.forwarder
	if n.o.Forward {
		opts.Forward = n.forwarder
	}
	n.server, err = server.New(opts)
	if err != nil {
		return err
	}
	n.group.SetServer(n.server)
	n.mesh.Handle(peers.StreamForward, n.serveForwarded)
	n.serveImportExport()
	n.mesh.HandleLink(replicate.LinkJoin, n.sendInvitation)
	return n.sentinelService.open(&n.o, n.group.Roles, n.group.RenewLease, n.group.API(), n.logLimiter, n.logger)
}

// clientLoad implements group.NodeDeps.Load.
func (n *Node) clientLoad() (clients int, commands uint64) {
	if n.server == nil {
		return 0, 0 // the node is still being opened
	}
	s := n.server.Stats()
	return s.Clients, s.Commands
}

// fail stops the node with err. After a restart it recovers from what is on disk (R10).
func (n *Node) fail(err error) {
	n.once.Do(func() {
		if !n.o.movedAway(err) {
			n.logger.Error("stopping the node after a fatal error", "error", err)
		}
		n.failure = err
		close(n.failed)
	})
}

// peerChanged is called for each session that comes up or goes away.
func (n *Node) peerChanged(name string, up bool) {
	n.events.Record(events.Peer, "session with a peer changed", slog.String("peer", name), slog.Bool("up", up))
	n.o.ActivitySignal().Wake()
	if up && n.group != nil {
		n.group.PeerConnected()
	}
}

// AdminHandler returns the handler of the admin socket, which serves the admin API and, under
// /debug/pprof/, Go's profiles.
func (n *Node) AdminHandler() http.Handler { return adminMux(n.withSlotRoutes(n.group.API())) }

func adminMux(api http.Handler) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/", api)
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	return mux
}

// Ready returns a channel that is closed once all tasks have started.
func (n *Node) Ready() <-chan struct{} { return n.ready }

// ServeClients serves the Redis protocol on l until the node stops; with auth, clients must give
// the password first.
func (n *Node) ServeClients(l net.Listener, auth bool) error {
	return ignoreClosed(n.server.Serve(l, auth))
}

// ServeAsActive is like [Node.ServeClients], but the clients of l can use this node as the active
// in every role.
func (n *Node) ServeAsActive(l net.Listener, auth bool) error {
	return ignoreClosed(n.server.ServeAsActive(l, auth))
}

func ignoreClosed(err error) error {
	if errors.Is(err, backend.ErrClosed) {
		return nil
	}
	return err
}

// SetACL applies a reloaded ACL file, if the node uses one, and returns the number of connections
// closed as a result.
func (n *Node) SetACL(a *acl.List) int { return n.server.SetACL(a) }

// Promote makes this node the active, as replctl promote does.
func (n *Node) Promote(ctx context.Context, req admin.PromoteRequest) (admin.PromoteResult, error) {
	return admin.Promote.Run(ctx, n.group.API(), req, nil)
}

// Status returns this node's view of the cluster. If local is set, it covers only this node.
func (n *Node) Status(ctx context.Context, local bool) admin.ClusterStatus {
	return n.group.ClusterStatus(ctx, local)
}

// tasks lists every long-lived goroutine, in the order in which they start; they stop in reverse.
func (n *Node) tasks() []group.Task {
	peerHTTP := &http.Server{Handler: restrictCallsByRole(&n.o, n.group.PeerHandler(n.group.API())), ReadHeaderTimeout: 10 * time.Second, ErrorLog: slog.NewLogLogger(n.logger.Handler(), slog.LevelDebug), ConnContext: admin.WithCaller}
	role, services := n.group.Tasks()
	tasks := []group.Task{
		{Name: "events", Run: n.events.Run},
		{Name: "data directory", Run: func(ctx context.Context) error { return datadir.WatchForRemoval(ctx, n.o.FS, n.o.Dir) }},
	}
	tasks = append(tasks, role...)
	tasks = append(tasks,
		group.Task{Name: "peer calls", Run: func(ctx context.Context) error { return peers.Serve(ctx, peerHTTP, n.mesh.Listener(peers.StreamHTTP)) }},
		group.Task{Name: "sessions", Run: n.mesh.Run},
		group.Task{Name: "links to the active", Run: n.forwarder.run},
		group.Task{Name: "client moves", Run: func(ctx context.Context) error { return n.group.Gate.DisconnectAfterFailover(ctx, n.server) }},
		n.sentinelTask,
	)
	if n.o.TLS != nil {
		tasks = append(tasks, group.Task{Name: "certificates", Run: n.certificate.run})
	}
	tasks = append(tasks, n.slotTasks()...)
	return append(tasks, services...)
}

// runningTask is a task that has been started.
type runningTask struct {
	group.Task
	cancel context.CancelFunc
	done   chan error
}

// startTasks runs each task on its own goroutine. Canceling ctx does not stop them, because they
// must be stopped in order. If a task fails on its own, fail is called.
func startTasks(ctx context.Context, tasks []group.Task, fail func(error)) []runningTask {
	all := make([]runningTask, 0, len(tasks))
	for _, p := range tasks {
		pctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
		r := runningTask{Task: p, cancel: cancel, done: make(chan error, 1)}
		go func() {
			err := p.Run(pctx)
			if err != nil && pctx.Err() == nil {
				fail(fmt.Errorf("%s: %w", p.Name, err))
			}
			r.done <- err
		}()
		all = append(all, r)
	}
	return all
}

// Run serves until ctx ends or a fatal error occurs. It then shuts down gracefully: it drains the
// clients and closes the log and the state. It returns nil after a requested stop.
func (n *Node) Run(ctx context.Context) error {
	all := startTasks(ctx, n.tasks(), n.fail)
	n.group.StartAsStandby()
	close(n.ready)
	select {
	case <-ctx.Done():
		n.group.SwitchoverOnShutdown(n.o.Limits.Stall)
	case <-n.failed:
	}
	n.group.MarkStopping()
	ended := make(chan error, 1)
	go func() { ended <- n.stop(all) }()
	select {
	case err := <-ended:
		return err
	case <-n.failed:
	}
	// A hung disk would also hang the shutdown. Return the error after a timeout and rely on
	// recovery (R10, R12).
	late := time.NewTimer(n.o.Limits.Stall + failedStopGrace)
	defer late.Stop()
	select {
	case err := <-ended:
		return err
	case <-late.C:
		return fmt.Errorf("%w (and %w)", n.failure, ErrShutdownIncomplete)
	}
}

// failedStopGrace is how long a failed node may take to close, in addition to its stall limit.
const failedStopGrace = 3 * time.Second

// stop shuts the node down in reverse start order.
func (n *Node) stop(all []runningTask) error {
	n.recordStop()
	n.stopClients()
	return n.close(stopTasks(all))
}

// stopTasks stops the tasks in reverse order.
func stopTasks(all []runningTask) (errs []error) {
	for i := len(all) - 1; i >= 0; i-- {
		all[i].cancel()
		if all[i].End != nil {
			errs = append(errs, all[i].End())
		}
		select {
		case <-all[i].done:
		case <-time.After(stopTimeout):
			errs = append(errs, fmt.Errorf("%w: task %q did not stop", ErrShutdownIncomplete, all[i].Name))
		}
	}
	return errs
}

// stopTimeout limits the wait for each task at shutdown.
const stopTimeout = 10 * time.Second

// stopClients lets running batches finish and then refuses writes.
func (n *Node) stopClients() {
	n.group.SetWriteRefusal(resp.Errorf("LOADING", "node %s is shutting down", n.o.Name))
	ctx, cancel := context.WithTimeout(context.Background(), n.o.Limits.Stall)
	defer cancel()
	if err := n.server.Shutdown(ctx); err != nil {
		n.logger.Warn("client requests did not finish before shutdown", "error", err)
	}
	n.group.RejectWrites(resp.Errorf("LOADING", "node %s is shutting down", n.o.Name))
}

func (n *Node) close(errs []error) error {
	n.group.CloseIdlePeerConns()
	errs = append(errs, n.server.Close(), n.group.Sender.Close(), n.mesh.Close())
	select {
	case <-n.failed:
		errs = append([]error{n.failure}, errs...)
	default:
	}
	errs = append(errs, n.group.Close(), n.lock.Close())
	err := markIfLeftOpen(errors.Join(errs...))
	n.logger.Info("node closed", "error", err)
	return err
}

// Close closes a node that was opened but not run.
func (n *Node) Close() error { return n.close(nil) }

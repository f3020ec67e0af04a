package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/base/connlimit"
	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/group"
	"repld/internal/group/alarms"
	"repld/internal/group/election"
	"repld/internal/group/origin"
	"repld/internal/group/peers"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/replicate"
)

// member is the part of a [Node] and a [Witness] that makes it a member of a group: the locked data
// directory, identity, event journal, alarms, membership record, sessions with peers, certificate
// and Sentinel API, and the first fatal error.
//
// Its owner opens it in steps, because it writes files of its own in between, and crash recovery
// depends on the order of those writes:
//
//  1. [member.lockDirectory]
//  2. [member.readIdentity]; the owner writes a new identity only once its epoch file is durable
//  3. [member.openJournal]
//  4. [member.openMembership]; [member.meshOptions] works from here on
//
// The owner closes the lock and the mesh. Once the owner is open, the fields do not change and all
// methods are safe for concurrent use.
type member struct {
	o          Options
	kind       string // "node" or "witness", for messages
	logger     *slog.Logger
	lock       io.Closer
	id         datadir.Identity
	events     *events.Log
	alarms     *alarms.Registry
	logLimiter *connlimit.LogLimiter
	members    *election.Members
	origin     *origin.Guard
	mesh       *replicate.Mesh

	certificate certificateMonitor
	sentinelService

	drain    *drainState // shared by the groups of a process
	stopping atomic.Bool // set once a shutdown has begun

	listening     chan struct{} // closed once the ports for peers have been opened
	markListening func()

	ready    chan struct{} // closed by markReady
	failed   chan struct{} // closed by fail
	failure  error         // set before failed is closed
	failOnce sync.Once

	// See [member.abandon].
	abandonOnce sync.Once
	tasksCtx    context.Context // the parent of each task's context
	cancelTasks context.CancelFunc
	peerPorts   sync.Mutex // keeps the ports for peers from closing
}

// init sets the fields that need no disk.
func (m *member) init(kind string, o Options) {
	o.Logger = o.Logger.With("node", o.Name)
	if m.drain = new(drainState); o.Groups != nil {
		m.drain = &o.Groups.drain
	}
	o.Stopping = func() bool { return m.stopping.Load() || m.drain.announced.Load() }
	m.o, m.kind, m.logger = o, kind, o.Logger
	m.ready, m.failed = make(chan struct{}), make(chan struct{})
	m.listening = make(chan struct{})
	m.markListening = sync.OnceFunc(func() { close(m.listening) })
	m.tasksCtx, m.cancelTasks = context.WithCancel(context.Background())
}

// groupDir returns the directory of the group's files.
func (m *member) groupDir() string { return m.o.FS.PathJoin(m.o.Dir, datadir.Groups, m.o.Group) }

// journalDir returns the directory of the event journal.
func (m *member) journalDir() string { return m.o.FS.PathJoin(m.o.Dir, datadir.Events) }

// lockDirectory creates the data directory if necessary, and locks it.
func (m *member) lockDirectory() (err error) {
	if err := durable.MakeDir(m.o.FS, m.o.Dir); err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	m.lock, err = datadir.Lock(m.o.FS, m.o.Dir)
	return err
}

// readIdentity reads the identity of the directory. If it has none, it makes one, which is not
// written yet, and reports that the directory is fresh.
func (m *member) readIdentity() (fresh bool, err error) {
	m.id, fresh, err = datadir.OpenIdentity(m.o.FS, m.o.Dir, m.o.Cluster, m.o.Name, time.Now())
	return fresh, err
}

// openJournal opens the event journal in [member.journalDir], which must exist, and creates what
// reports to it. Later errors of the journal raise an alarm but never stop the node.
func (m *member) openJournal() (err error) {
	m.events, err = events.Open(events.Options{FS: m.o.FS, Dir: m.journalDir(), Logger: m.logger, OnWriteError: m.updateJournalAlarm})
	if err != nil {
		return err
	}
	m.logLimiter, m.alarms = newLogLimiter(m.logger, m.events), alarms.New(m.events)
	m.certificate.loaders = m.o.allCertificates()
	m.certificate.events, m.certificate.alarms = m.events, m.alarms
	return nil
}

const alarmJournal = "event-journal"

func (m *member) updateJournalAlarm(err error) {
	if err == nil {
		m.alarms.Clear(alarmJournal)
		return
	}
	m.alarms.Raise(alarmJournal, fmt.Sprintf("the event journal cannot be written: %v", err))
}

// openMembership reads the membership record (R16), and creates the guard of the history (R23).
func (m *member) openMembership() (err error) {
	if m.members, err = election.OpenMembers(m.o.FS, m.groupDir(), m.o.Name, m.id.Incarnation, m.logger, m.fail); err != nil {
		return err
	}
	m.o.SetMembers(m.members)
	m.inheritArchive()
	m.origin = m.o.NewGuard(m.o.Lineage)
	return nil
}

// meshOptions returns the options for a mesh of this member. Only one mesh runs at a time. onPeer
// may be nil.
func (m *member) meshOptions(onPeer func(name string, up bool)) replicate.MeshOptions {
	o := &m.o
	mesh := replicate.MeshOptions{
		Cluster:     o.Cluster,
		Node:        o.Name,
		Incarnation: m.id.IncarnationBytes(),
		Peers:       o.MeshPeers(),
		Listen:      o.Listen,
		LinkListen:  o.ListenHeartbeat,
		Dial:        o.Dial,
		OnPeer:      onPeer,
		IsTooOld:    peers.IsTooOld,
		Logger:      m.logger,
	}
	o.Timeouts().ConfigureMesh(&mesh)
	configureMeshTLS(&mesh, o.TLS, m.events)
	o.bindMeshToGroup(&mesh)
	mesh.Listen = holdable(m.noteListening(mesh.Listen), &m.peerPorts)
	mesh.LinkListen = holdable(mesh.LinkListen, &m.peerPorts)
	m.members.AddHandshakeChecks(&mesh)
	m.origin.AddHandshakeChecks(&mesh)
	return mesh
}

// recordPeerChange is called for each session that comes up or goes away.
func (m *member) recordPeerChange(name string, up bool) {
	m.events.Record(events.Peer, "session with a peer changed", slog.String("peer", name), slog.Bool("up", up))
	m.o.Quiescence().Wake()
}

// directoryTasks returns the tasks that start first and stop last.
func (m *member) directoryTasks() []group.Task {
	return []group.Task{
		{Name: "events", Run: m.events.Run},
		{Name: "data directory", Run: func(ctx context.Context) error { return datadir.WatchForRemoval(ctx, m.o.FS, m.o.Dir) }},
		{Name: "drain alarm", Run: func(ctx context.Context) error { return m.drain.watch(ctx, m.alarms) }},
	}
}

// peerTasks returns the tasks that keep sessions with the peers and pass their calls to h.
func (m *member) peerTasks(h http.Handler) []group.Task {
	calls := &http.Server{
		Handler:           h,
		ReadHeaderTimeout: 10 * time.Second,
		ErrorLog:          slog.NewLogLogger(m.logger.Handler(), slog.LevelDebug),
		ConnContext:       admin.WithCaller,
	}
	return []group.Task{
		{Name: "peer calls", Run: func(ctx context.Context) error { return peers.Serve(ctx, calls, m.mesh.Listener(peers.StreamHTTP)) }},
		{Name: "sessions", Run: m.mesh.Run},
	}
}

// noteListening wraps the function with which a mesh opens its last port.
func (m *member) noteListening(listen listenFunc) listenFunc {
	if listen == nil {
		m.markListening()
		return nil
	}
	return func() (net.Listener, error) {
		l, err := listen()
		if err == nil {
			m.markListening()
		}
		return l, err
	}
}

// markReady is called once all tasks have started. It waits for the ports for peers.
func (m *member) markReady() {
	select {
	case <-m.listening:
	case <-m.tasksCtx.Done():
	case <-m.failed:
	}
	close(m.ready)
}

// Ready returns a channel that is closed once the member runs, or has failed in its start.
func (m *member) Ready() <-chan struct{} { return m.ready }

// HasFailed reports whether the member is stopping after a fatal error.
func (m *member) HasFailed() bool { return m.fatalError() != nil }

// fail stops the member with err, unless it has failed already. After a restart it recovers from
// what is on disk (R10).
func (m *member) fail(err error) {
	m.failOnce.Do(func() {
		if !m.o.movedAway(err) && !ClosedByRestore(err) {
			m.logger.Error("stopping the "+m.kind+" after a fatal error", "error", err)
		}
		m.failure = err
		close(m.failed)
	})
}

// fatalError returns the error of the first call to [member.fail], or nil.
func (m *member) fatalError() error {
	select {
	case <-m.failed:
		return m.failure
	default:
		return nil
	}
}

// failedStopGrace is how long a failed node may take to close, in addition to its stall limit.
const failedStopGrace = 3 * time.Second

// shutDown records why the member stops, and returns the result of stop. A hung disk would also
// hang the shutdown, so after a failure it waits only for a limited time and then relies on
// recovery (R10, R12).
func (m *member) shutDown(stop func() error) error {
	ended := make(chan error, 1)
	go func() {
		m.recordStop()
		ended <- stop()
	}()
	select {
	case err := <-ended:
		return err
	case <-m.failed:
	}
	late := time.NewTimer(m.o.Limits.Stall + failedStopGrace)
	defer late.Stop()
	select {
	case err := <-ended:
		return err
	case <-late.C:
		return fmt.Errorf("%w (and %w)", m.failure, ErrShutdownIncomplete)
	}
}

func (m *member) recordStop() {
	m.logLimiter.Close()
	if ClosedByRestore(m.fatalError()) {
		m.events.Record(events.Stop, m.kind+" closing for a restore")
		return
	}
	if err := m.fatalError(); err != nil {
		m.events.Record(events.Stop, m.kind+" stopping after a failure", slog.Any("error", err))
		return
	}
	m.events.Record(events.Stop, m.kind+" stopping on request")
}

// finishClose runs closeFiles, the last step of a shutdown. It returns the fatal error that
// occurred before, if any, joined with errs and the error of closeFiles.
func (m *member) finishClose(errs []error, closeFiles func() error) error {
	fatal := m.fatalError()
	err := markIfLeftOpen(errors.Join(fatal, errors.Join(errs...), closeFiles()))
	m.logger.Info(m.kind+" closed", "error", err)
	return err
}

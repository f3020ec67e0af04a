package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"sync"
	"time"

	"repld/failover"
	"repld/failover/raftstore"
	"repld/internal/base/connlimit"
	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/group"
	"repld/internal/group/alarms"
	"repld/internal/group/election"
	"repld/internal/group/heartbeat"
	"repld/internal/group/maintenancefile"
	"repld/internal/group/origin"
	"repld/internal/group/peers"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/internal/operate/hooks"
	"repld/internal/operate/settings"
	"repld/replicate"
	"repld/wal"
)

// Witness is a node without data. It votes on the token and in elections, persists the highest
// epoch (R3), and reports its view to clients and operators. It is never promoted and never counts
// for R5.
type Witness struct {
	o          Options
	dir        string
	logger     *slog.Logger
	lock       io.Closer
	id         datadir.Identity
	started    time.Time
	mesh       *replicate.Mesh
	members    *election.Members
	origin     *origin.Guard
	fence      *failover.Fence
	raft       *raftstore.Store // nil with an external token store
	voter      *election.Voter
	peers      *peers.Client
	roster     *peers.RoleTracker
	alarms     *alarms.Registry
	events     *events.Log
	hooks      *hooks.Runner
	logLimiter *connlimit.LogLimiter
	sentinelService
	admin *admin.Server

	peerPositions election.PeerPositions
	maintenance   maintenancefile.Maintenance
	certificate   certificateMonitor

	failed  chan struct{} // closed by fail
	failure error         // set before failed is closed
	once    sync.Once
	ready   chan struct{} // closed once everything runs
}

// OpenWitness locks the data directory and recovers epoch and token log. The caller calls Run next,
// or Close.
func OpenWitness(o Options) (_ *Witness, err error) {
	o.Complete()
	o.Own.Witness = true
	if err := o.validateWitness(); err != nil {
		return nil, err
	}
	w := &Witness{
		o: o, logger: o.Logger.With("node", o.Name), started: time.Now(), failed: make(chan struct{}), ready: make(chan struct{}),
	}
	defer func() {
		if err != nil {
			err = datadir.ExplainPermissionError(errors.Join(err, w.closeDisk()), o.Dir)
		}
	}()
	if err := w.openDisk(); err != nil {
		return nil, err
	}
	if err := w.openComponents(); err != nil {
		return nil, err
	}
	w.logger.Info("witness opened", "incarnation", w.id.Incarnation, "epoch", w.fence.Epoch())
	w.events.Record(events.Start, "witness opened", slog.String("node", o.Name), slog.String("version", o.Version), slog.String("incarnation", w.id.Incarnation),
		slog.Uint64("epoch", uint64(w.fence.Epoch())), slog.String("holder", w.fence.Holder()))
	return w, nil
}

// validateWitness returns an error if the options are invalid for a witness.
func (o *Options) validateWitness() error {
	data := 0
	for _, p := range o.Peers {
		if !p.Witness {
			data++
		}
	}
	switch {
	case o.Cluster == "" || o.Name == "" || o.Dir == "" || o.Listen == nil:
		return errors.New("witness options: cluster, name, dir and a listener for peers are required")
	case data == 0:
		return errors.New("witness options: no peer holds data")
	case !o.TokenShared():
		return errors.New("witness options: a witness requires a token store that all nodes share")
	}
	return nil
}

// openDisk recovers the witness's persistent state.
func (w *Witness) openDisk() error {
	o := &w.o
	w.dir = o.FS.PathJoin(o.Dir, datadir.Groups, o.Group)
	if err := durable.MakeDir(o.FS, o.Dir); err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	var err error
	if w.lock, err = datadir.Lock(o.FS, o.Dir); err != nil {
		return err
	}
	id, fresh, err := datadir.OpenIdentity(o.FS, o.Dir, o.Cluster, o.Name, time.Now())
	if err != nil {
		return err
	}
	w.id = id
	for _, d := range []string{o.FS.PathJoin(o.Dir, datadir.Groups), w.dir, o.FS.PathJoin(o.Dir, datadir.Events)} {
		if err := durable.MakeDir(o.FS, d); err != nil {
			return err
		}
	}
	if durable.Exists(o.FS, o.FS.PathJoin(w.dir, "wal")) {
		return fmt.Errorf("data directory %s holds the log of a data node: give the witness an empty one", o.Dir)
	}
	slots, rec, err := failover.OpenSlots(failover.StateFileOptions{FS: o.FS, Dir: w.dir, Name: "epoch", Create: fresh})
	if err != nil {
		return fmt.Errorf("open epoch file: %w", err)
	}
	for _, bad := range rec.Bad {
		w.logger.Warn("epoch slot damaged, the other one is used", "error", bad)
	}
	w.fence = failover.NewFence(slots)
	if fresh {
		if err := datadir.WriteIdentity(o.FS, o.Dir, id); err != nil {
			return err
		}
	}
	if err := w.peerPositions.Open(o.FS, w.dir, w.logger); err != nil {
		return err
	}
	if err := w.maintenance.Open(o.FS, w.dir); err != nil {
		return err
	}
	w.events, err = events.Open(events.Options{FS: o.FS, Dir: o.FS.PathJoin(o.Dir, datadir.Events), Logger: w.logger, OnWriteError: func(err error) {
		w.alarms.Clear(alarmJournal)
		if err != nil {
			w.alarms.Raise(alarmJournal, fmt.Sprintf("the event journal cannot be written: %v", err))
		}
	}})
	if err == nil {
		w.alarms, w.hooks, w.logLimiter = alarms.New(w.events), hooks.NewRunner(o.Hooks, hooks.Input{Cluster: o.Cluster, Group: o.Group, Node: o.Name}, w.events, w.logger), newLogLimiter(w.logger, w.events)
		alarmOnUnsafeSettings(w.alarms, o.UnsafeSettings)
	}
	return err
}

// openComponents creates the components that communicate with other nodes.
func (w *Witness) openComponents() (err error) {
	o := &w.o
	if w.members, err = election.OpenMembers(o.FS, w.dir, o.Name, w.id.Incarnation, w.logger, w.fail); err != nil {
		return err
	}
	o.SetMembers(w.members)
	w.origin = o.NewGuard()
	if err := w.origin.Recover(origin.LocalState{Fence: w.fence, Empty: func() bool { return true }}); err != nil {
		return err
	}
	mesh := replicate.MeshOptions{
		Cluster: o.Cluster, Node: o.Name, Incarnation: w.id.IncarnationBytes(), Peers: o.MeshPeers(), Listen: o.Listen, LinkListen: o.ListenHeartbeat, Dial: o.Dial,
		OnPeer: func(name string, up bool) {
			w.events.Record(events.Peer, "session with a peer changed", slog.String("peer", name), slog.Bool("up", up))
			o.ActivitySignal().Wake()
		},
		Logger: w.logger,
	}
	configureMeshTLS(&mesh, o.TLS, w.events)
	o.bindMeshToGroup(&mesh)
	w.members.AddHandshakeChecks(&mesh)
	w.origin.AddHandshakeChecks(&mesh)
	w.certificate.id, w.certificate.events, w.certificate.alarms = o.TLS, w.events, w.alarms
	if w.mesh, err = replicate.NewMesh(mesh); err != nil {
		return err
	}
	if o.Raft != nil && o.Token == nil {
		parent := o.FS.PathJoin(w.dir, "token")
		if w.raft, err = group.OpenRaft(&o.Options, parent, o.FS.PathJoin(parent, "raft"), w.mesh, w.logger, w.fail, func(peer string) bool { return w.voter.Suspected(peer) }); err != nil {
			return err
		}
	}
	w.fence.OnRise(func(e wal.Epoch, holder string) {
		w.events.Record(events.Epoch, "epoch promised", slog.Uint64("epoch", uint64(e)), slog.String("holder", holder))
		w.roster.RoleChanged()
	})
	w.peers = peers.New(w.mesh, o.DataPeers)
	w.roster = peers.NewRoleTracker(w.advertisedProfile, w.peers, func(string) bool { return false }, o.Heartbeat.Epochs)
	if err := w.newVoter(); err != nil {
		return err
	}
	w.admin = w.newAdminServer()
	return w.sentinelService.open(o, w.roster, nil, w.admin, w.logLimiter, w.logger)
}

func (w *Witness) newVoter() (err error) {
	o := w.o.VoterOptions(w.mesh, witnessElectionAdapter{w}, w.logger)
	o.Foreign = w.origin.IsForeignHeartbeat
	if w.voter, err = election.New(o); err == nil {
		w.roster.EnableQuiescing(w.o.ActivitySignal(), w.voter.LastAlive)
	}
	return err
}

// witnessElectionAdapter implements election.Node for a witness.
type witnessElectionAdapter struct{ *Witness }

// Self implements election.Node.
func (w witnessElectionAdapter) Self() failover.Self {
	st := w.fence.State()
	return failover.Self{Beat: failover.Beat{
		Node: w.o.Name, Inc: w.id.Incarnation, Role: failover.RoleWitness, Epoch: st.Epoch(), Holder: st.Holder(), Sync: st.Sync(), Zone: w.o.Failover.Zone, Paused: w.maintenance.Get(), Members: w.members.Get(),
	}}
}

// CurrentEpoch implements election.Node.
func (w witnessElectionAdapter) CurrentEpoch() (wal.Epoch, string) {
	st := w.fence.State()
	return st.Epoch(), st.Holder()
}

// OnHeartbeat implements election.Node.
func (w witnessElectionAdapter) OnHeartbeat(b failover.Beat) {
	w.observeEpoch(peers.NodeState{Epoch: b.Epoch, Holder: b.Holder, Sync: b.Sync})
	w.peerPositions.Observe(b)
	w.members.MergeHeartbeat(b)
	w.adoptMaintenance(b.Paused)
}

// OnAck implements election.Node.
func (w witnessElectionAdapter) OnAck(_ string, a heartbeat.Ack, _ failover.Mono) {
	w.voter.Clocks.UpdateAlarm(w.alarms, w.o.Name)
	w.observeEpoch(peers.NodeState{Epoch: a.Epoch, Holder: a.Holder})
}

// OnSuspected implements election.Node.
func (w witnessElectionAdapter) OnSuspected(peer string, proof bool) {
	group.RaftFailureNotifier(w.raft)(peer, proof)
}

// observeEpoch persists a newer epoch before it is answered (R3).
func (w *Witness) observeEpoch(s peers.NodeState) {
	if s.Epoch == 0 || s.Holder == "" || s.Epoch < w.fence.Epoch() {
		return
	}
	err := w.fence.Observe(s.Epoch, s.Holder, s.Sync)
	switch {
	case errors.Is(err, failover.ErrFailed):
		w.fail(fmt.Errorf("epoch file: %w", err))
	case err != nil && !errors.Is(err, failover.ErrStaleEpoch) && !errors.Is(err, failover.ErrConflict):
		w.logger.Warn("could not record the epoch", "epoch", s.Epoch, "holder", s.Holder, "error", err)
	}
}

// adoptMaintenance stores next if it is newer than the current maintenance setting.
func (w *Witness) adoptMaintenance(next failover.Maintenance) {
	if next.Version == 0 || !next.Newer(w.maintenance.Get()) {
		return
	}
	if _, err := w.maintenance.Set(next); err != nil {
		// The next heartbeat retries.
		w.logger.Warn("could not record the maintenance setting", "error", err)
	}
}

// exchangeEpochs records a peer's epoch and returns the witness's own.
func (w *Witness) exchangeEpochs(_ context.Context, theirs peers.NodeState) (peers.NodeState, error) {
	w.observeEpoch(theirs)
	st := w.fence.State()
	return peers.NodeState{Epoch: st.Epoch(), Holder: st.Holder(), Sync: st.Sync()}, nil
}

// surveyResponse returns the witness's response to a survey.
func (w *Witness) surveyResponse() group.SurveyResponse {
	a := w.fence.State().Answer(w.o.Name)
	a.Incarnation, a.Role, a.Voter, a.Blank = w.id.Incarnation, failover.RoleWitness, false, true
	a.LeaseOf, a.LeaseLeft = w.voter.OutstandingLease(a.Epoch)
	a.Seen = w.peerPositions.All()
	s := failover.FailoverStatus{Automatic: w.o.Failover.Mode == settings.FailoverAutomatic, Paused: w.maintenance.Get().On, Voteless: group.NonVotingReason(group.TokenStatus(w.raft))}
	s.Nodes, s.Witnesses = w.o.NodesByRole()
	return group.SurveyResponse{Answer: a, Stand: &s}
}

// advertisedProfile returns the state that the witness advertises to its peers.
func (w *Witness) advertisedProfile() peers.Profile {
	st := w.fence.State()
	return peers.Profile{Node: w.o.Name, Incarnation: w.id.Incarnation, Epoch: st.Epoch(), Holder: st.Holder(), Sentinel: w.o.Sentinel.Announce}
}

// status returns the witness's own row of the status table.
func (w *Witness) status() admin.NodeStatus {
	st := w.fence.State()
	return admin.NodeStatus{
		Node: w.o.Name, Role: admin.RoleWitness, Incarnation: w.id.Incarnation, Version: w.o.Version, PID: os.Getpid(), Started: w.started,
		Epoch: st.Epoch(), Holder: st.Holder(), Sync: st.Sync(), Alarms: w.alarms.List(), AlarmNames: w.alarms.Names(), CertificateExpiry: w.o.certificateExpiry(), Token: group.TokenStatus(w.raft), Monitor: alarms.MonitorStatus(w.alarms, len(w.hooks.Options().OnAlarm) > 0), PendingRestart: w.o.PendingRestart.Get(),
	}
}

// Status returns the witness's view of the cluster. If local is set, it covers only the witness.
func (w *Witness) Status(ctx context.Context, local bool) admin.ClusterStatus {
	c := group.GatherStatus(ctx, &w.o.Options, w.status(), w.peers, local)
	token := w.o.Token
	if w.raft != nil {
		token = w.raft
	}
	if !local {
		group.AddTakeoverForecast(&c, group.GatherTakeoverInput(ctx, &w.o.Options, w.surveyResponse, w.peers, token, w.members, c.Active))
	}
	return c
}

func (w *Witness) peerHandler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST "+peers.PathState, peers.JSONHandler(w.exchangeEpochs))
	mux.HandleFunc("GET "+peers.PathSurvey, peers.JSONHandler(func(context.Context, struct{}) (group.SurveyResponse, error) { return w.surveyResponse(), nil }))
	mux.HandleFunc("GET "+peers.PathStatus, peers.JSONHandler(func(context.Context, struct{}) (admin.NodeStatus, error) { return w.status(), nil }))
	mux.HandleFunc("POST "+peers.PathRoster, peers.JSONHandler(w.roster.HandlePoll))
	mux.Handle(peers.PathAdmin+"/", http.StripPrefix(peers.PathAdmin, w.admin))
	return mux
}

// tasks lists every long-lived goroutine, in the order in which they start; they stop in reverse.
func (w *Witness) tasks() []group.Task {
	peerHTTP := &http.Server{Handler: w.peerHandler(), ReadHeaderTimeout: 10 * time.Second, ErrorLog: slog.NewLogLogger(w.logger.Handler(), slog.LevelDebug)}
	tasks := []group.Task{
		{Name: "events", Run: w.events.Run},
		{Name: "data directory", Run: func(ctx context.Context) error { return datadir.WatchForRemoval(ctx, w.o.FS, w.o.Dir) }},
		{Name: "peer calls", Run: func(ctx context.Context) error { return peers.Serve(ctx, peerHTTP, w.mesh.Listener(peers.StreamHTTP)) }},
		{Name: "sessions", Run: w.mesh.Run},
		{Name: "peers", Run: func(ctx context.Context) error { return w.o.SyncMeshPeers(ctx, w.mesh) }},
		{Name: "roster", Run: w.roster.Run},
		w.sentinelTask,
		{Name: "peer positions", Run: w.peerPositions.Run},
		{Name: "failure detector", Run: w.voter.Run},
		{Name: "heartbeats", Run: w.voter.RunHeartbeats},
		{Name: "paths", Run: func(ctx context.Context) error { return w.voter.RunPathSelection(ctx, w.alarms) }},
		{Name: "hooks", Run: w.hooks.Run},
		{Name: "cluster monitor", Run: alarms.NewClusterMonitor(w.o.Name, w.alarms, func(ctx context.Context) admin.ClusterStatus { return w.Status(ctx, false) }, w.voter.Suspects, w.o.ActivitySignal()).Run},
		{Name: "unknown nodes", Run: func(ctx context.Context) error {
			return w.members.WatchIdentities(ctx, w.mesh, w.alarms, w.o.ActivitySignal(), func() {}, func() {})
		}},
	}
	if w.o.TLS != nil {
		tasks = append(tasks, group.Task{Name: "certificates", Run: w.certificate.run})
	}
	if w.raft != nil {
		tasks = append(tasks, group.Task{Name: "token store", Run: w.raft.Run})
	}
	return append(tasks, w.o.placementTasks(w.members, w.alarms)...)
}

// Run serves until ctx ends or the disk fails. It returns nil after a requested stop.
func (w *Witness) Run(ctx context.Context) error {
	all := startTasks(ctx, w.tasks(), w.fail)
	close(w.ready)
	defer w.logLimiter.Close()
	select {
	case <-ctx.Done():
		w.events.Record(events.Stop, "witness stopping on request")
	case <-w.failed:
		w.events.Record(events.Stop, "witness stopping after a failure", slog.Any("error", w.failure))
	}
	return w.close(stopTasks(all))
}

// fail stops the witness with the reason (R10).
func (w *Witness) fail(err error) {
	w.once.Do(func() {
		if !w.o.movedAway(err) {
			w.logger.Error("stopping the witness after a fatal error", "error", err)
		}
		w.failure = err
		close(w.failed)
	})
}

func (w *Witness) close(errs []error) error {
	w.peers.Close()
	errs = append(errs, w.mesh.Close())
	select {
	case <-w.failed:
		errs = append([]error{w.failure}, errs...)
	default:
	}
	err := errors.Join(append(errs, w.closeDisk())...)
	w.logger.Info("witness closed", "error", err)
	return err
}

func (w *Witness) closeDisk() error {
	var errs []error
	if w.raft != nil {
		errs = append(errs, w.raft.Close())
	}
	if w.o.CloseToken != nil {
		errs = append(errs, w.o.CloseToken())
	}
	if w.fence != nil {
		errs = append(errs, w.fence.Close())
	}
	if w.lock != nil {
		errs = append(errs, w.lock.Close())
	}
	return errors.Join(errs...)
}

// Close closes a witness that was opened but not run.
func (w *Witness) Close() error { return w.close(nil) }

// Ready returns a channel that is closed once all tasks have started.
func (w *Witness) Ready() <-chan struct{} { return w.ready }

// AdminHandler returns the handler of the admin socket.
func (w *Witness) AdminHandler() http.Handler { return adminMux(w.withProxy(w.admin)) }

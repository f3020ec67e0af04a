package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"slices"
	"time"

	"repld/failover"
	"repld/failover/raftstore"
	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/group"
	"repld/internal/group/alarms"
	"repld/internal/group/api"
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
	member
	admin   *admin.Server
	started time.Time
	fence   *failover.Fence
	raft    *raftstore.Store // nil with an external token store
	voter   *election.Voter
	peers   *peers.Client
	roster  *peers.RoleTracker
	hooks   *hooks.Runner

	load          api.LoadHistory
	peerPositions election.PeerPositions
	maintenance   maintenancefile.Maintenance
}

// OpenWitness locks the data directory and recovers epoch and token log. The caller calls Run next,
// or Close.
func OpenWitness(o Options) (_ *Witness, err error) {
	o.Complete()
	o.Own.Witness = true
	if err := o.validateWitness(); err != nil {
		return nil, err
	}
	w := &Witness{started: time.Now()}
	w.init("witness", o)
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
	w.events.Record(events.Start, "witness opened",
		slog.String("node", o.Name), slog.String("version", o.Version), slog.String("incarnation", w.id.Incarnation),
		slog.Uint64("epoch", uint64(w.fence.Epoch())), slog.String("holder", w.fence.Holder()))
	return w, nil
}

// validateWitness returns an error if the options are invalid for a witness.
func (o *Options) validateWitness() error {
	if err := o.CheckSet(); err != nil {
		return err
	}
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
	if err := w.lockDirectory(); err != nil {
		return err
	}
	if err := w.setAsideSingleNode(); err != nil {
		return err
	}
	fresh, err := w.readIdentity()
	if err != nil {
		return err
	}
	for _, d := range []string{o.FS.PathJoin(o.Dir, datadir.Groups), w.groupDir(), w.journalDir()} {
		if err := durable.MakeDir(o.FS, d); err != nil {
			return err
		}
	}
	slots, rec, err := failover.OpenSlots(failover.StateFileOptions{FS: o.FS, Dir: w.groupDir(), Name: "epoch", Create: fresh})
	if err != nil {
		return fmt.Errorf("open epoch file: %w", err)
	}
	for _, bad := range rec.Bad {
		w.logger.Warn("one slot of the epoch file is damaged; using the other", "error", bad)
	}
	w.fence = failover.NewFence(slots)
	if fresh {
		if err := datadir.WriteIdentity(o.FS, o.Dir, w.id); err != nil {
			return err
		}
	}
	if err := w.peerPositions.Open(o.FS, w.groupDir(), w.logger); err != nil {
		return err
	}
	if err := w.maintenance.Open(o.FS, w.groupDir()); err != nil {
		return err
	}
	if err := w.openJournal(); err != nil {
		return err
	}
	w.hooks = hooks.NewRunner(o.Hooks, hooks.Input{Cluster: o.Cluster, Group: o.Group, Node: o.Name}, w.events, w.logger)
	alarmOnUnsafeSettings(w.alarms, o.UnsafeSettings)
	return nil
}

// openComponents creates the components that communicate with other nodes.
func (w *Witness) openComponents() (err error) {
	o := &w.o
	if err := w.openMembership(); err != nil {
		return err
	}
	if err := w.origin.Recover(origin.LocalState{Fence: w.fence, Empty: func() bool { return true }}); err != nil {
		return err
	}
	if w.mesh, err = replicate.NewMesh(w.meshOptions(w.recordPeerChange)); err != nil {
		return err
	}
	if o.Raft != nil && o.Token == nil {
		parent := o.FS.PathJoin(w.groupDir(), datadir.Token)
		w.raft, err = group.OpenRaft(&o.Options, parent, o.FS.PathJoin(parent, "raft"), w.mesh, w.logger,
			w.fail, &w.peerPositions.Disk, func() *election.Voter { return w.voter })
		if err != nil {
			return err
		}
	}
	w.fence.OnRise(func(e wal.Epoch, holder string) {
		w.events.Record(events.Epoch, "epoch promised", slog.Uint64("epoch", uint64(e)), slog.String("holder", holder))
		w.roster.RoleChanged()
	})
	w.peers = peers.New(w.mesh, o.DataPeers, o.Timeouts())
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
		w.roster.EnableQuiescing(w.o.Quiescence(), w.voter.LastAlive)
	}
	return err
}

// condition describes this witness in heartbeats and survey answers.
func (w *Witness) condition() failover.Condition {
	c := failover.Condition{Blank: true, Incomplete: true, Voteless: w.raft != nil && !w.raft.Votes()}
	return w.peerPositions.Disk.Describe(c)
}

// witnessElectionAdapter implements election.Node for a witness.
type witnessElectionAdapter struct{ *Witness }

// Self implements election.Node.
func (w witnessElectionAdapter) Self() failover.Self {
	st := w.fence.State()
	return failover.Self{Beat: failover.Beat{
		Node:    w.o.Name,
		Inc:     w.id.Incarnation,
		Role:    failover.RoleWitness,
		Epoch:   st.Epoch(),
		Holder:  st.Holder(),
		Sync:    st.Sync(),
		Zone:    w.o.Failover.Zone,
		Paused:  w.maintenance.Get(),
		Members: w.members.Get(),

		Reported: new(w.condition()),
	}}
}

// CurrentEpoch implements election.Node.
func (w witnessElectionAdapter) CurrentEpoch() (wal.Epoch, string) {
	st := w.fence.State()
	return st.Epoch(), st.Holder()
}

// MustSave implements election.Node.
func (w witnessElectionAdapter) MustSave(b failover.Beat) bool {
	st := w.fence.State()
	newSyncSet := b.Epoch == st.Epoch() && b.Sync.Version > st.Sync().Version
	return b.Epoch > st.Epoch() || newSyncSet || b.Paused.Newer(w.maintenance.Get())
}

// Save implements election.Node.
func (w witnessElectionAdapter) Save(b failover.Beat) {
	w.observeEpoch(peers.NodeState{Epoch: b.Epoch, Holder: b.Holder, Sync: b.Sync})
	w.adoptMaintenance(b.Paused)
}

// OnHeartbeat implements election.Node.
func (w witnessElectionAdapter) OnHeartbeat(b failover.Beat) { w.peerPositions.Observe(b) }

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
	a.Incarnation, a.Role = w.id.Incarnation, failover.RoleWitness
	a.SetCondition(w.condition())
	a.LeaseOf, a.LeaseLeft = w.voter.OutstandingLease(a.Epoch)
	a.Seen = w.peerPositions.All()
	s := failover.FailoverStatus{
		Automatic: w.o.Failover.Mode == settings.FailoverAutomatic,
		Paused:    w.maintenance.Get().On,
		Voteless:  group.NonVotingReason(api.TokenStatus(w.raft)),
		Stopping:  w.o.Stopping(),
	}
	s.Nodes, s.Witnesses = w.o.NodesByRole()
	return group.SurveyResponse{Answer: a, Stand: &s}
}

// advertisedProfile returns the state that the witness advertises to its peers.
func (w *Witness) advertisedProfile() peers.Profile {
	st := w.fence.State()
	return peers.Profile{
		Node:        w.o.Name,
		Incarnation: w.id.Incarnation,
		Epoch:       st.Epoch(),
		Holder:      st.Holder(),
		Sentinel:    w.o.Sentinel.Announce,
	}
}

// status returns the witness's own row of the status table.
func (w *Witness) status() admin.NodeStatus {
	st := w.fence.State()
	alarmNames, alarmTexts := w.alarms.Snapshot()
	return admin.NodeStatus{
		Node:              w.o.Name,
		Role:              admin.RoleWitness,
		Incarnation:       w.id.Incarnation,
		Version:           w.o.Version,
		PID:               os.Getpid(),
		Started:           w.started,
		Epoch:             st.Epoch(),
		Holder:            st.Holder(),
		Sync:              st.Sync(),
		Alarms:            alarmTexts,
		AlarmNames:        alarmNames,
		CertificateExpiry: w.o.certificateExpiry(),
		Token:             api.TokenStatus(w.raft),
		Monitor:           alarms.MonitorStatus(w.alarms, len(w.hooks.Options().OnAlarm) > 0),
		PendingRestart:    w.o.Pending.Get().Restart,
		PendingReload:     w.o.Pending.Get().Reload,
	}
}

// Status returns the witness's view of the cluster. If local is set, it covers only the witness.
func (w *Witness) Status(ctx context.Context, local bool) admin.ClusterStatus {
	c := w.o.ClusterView(w.peers).Status(ctx, w.status(), local)
	if !local {
		w.load.Record(c)
		group.AddTakeoverForecast(&c, w.takeoverInput(ctx, c.Active))
	}
	return c
}

// takeoverInput collects the input of a forecast in which the node named by without is gone.
func (w *Witness) takeoverInput(ctx context.Context, without string) failover.TakeoverInput {
	token := w.o.Token
	if w.raft != nil {
		token = w.raft
	}
	return group.GatherTakeoverInput(ctx, &w.o.Options, w.surveyResponse, w.peers, token, w.members, w.voter, without)
}

func (w *Witness) peerHandler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST "+peers.PathState, peers.JSONHandler(w.exchangeEpochs))
	mux.HandleFunc("GET "+peers.PathSurvey, peers.JSONHandler(func(context.Context, struct{}) (group.SurveyResponse, error) {
		return w.surveyResponse(), nil
	}))
	mux.HandleFunc("GET "+peers.PathStatus, peers.JSONHandler(func(context.Context, struct{}) (admin.NodeStatus, error) {
		return w.status(), nil
	}))
	mux.HandleFunc("POST "+peers.PathRoster, peers.JSONHandler(w.roster.HandlePoll))
	mux.Handle(peers.PathAdmin+"/", http.StripPrefix(peers.PathAdmin, w.admin))
	return mux
}

// tasks lists every long-lived goroutine, in the order in which they start; they stop in reverse.
func (w *Witness) tasks() []group.Task {
	status := func(ctx context.Context) admin.ClusterStatus { return w.Status(ctx, false) }
	tasks := slices.Concat(w.directoryTasks(), w.peerTasks(w.peerHandler()), []group.Task{
		{Name: "peers", Run: func(ctx context.Context) error { return w.o.SyncMeshPeers(ctx, w.mesh) }},
		{Name: "roster", Run: w.roster.Run},
		w.sentinelTask,
		{Name: "peer positions", Run: w.peerPositions.Run},
		w.o.DiskHealthTask(&w.peerPositions.Disk, nil, w.voter, w.alarms),
		{Name: "failure detector", Run: w.voter.Run},
		{Name: "heartbeats", Run: w.voter.RunHeartbeats},
		{Name: "paths", Run: func(ctx context.Context) error { return w.voter.RunPathSelection(ctx, w.alarms) }},
		{Name: "hooks", Run: w.hooks.Run},
		{Name: "cluster monitor", Run: alarms.NewClusterMonitor(w.o.Name, w.alarms, status, w.voter.Suspects, w.o.Quiescence()).Run},
		{Name: "unknown nodes", Run: func(ctx context.Context) error {
			return w.members.WatchIdentities(ctx, w.mesh, w.alarms, w.o.Quiescence(), func() {}, func() {})
		}},
	}, w.certificate.tasks())
	if w.raft != nil {
		tasks = append(tasks, group.Task{Name: "token store", Run: w.raft.Run})
	}
	return slices.Concat(tasks, w.o.placementTasks(w.members, w.alarms), w.restoreTasks(w, nil))
}

// Run serves until ctx ends or the disk fails. It returns nil after a requested stop.
func (w *Witness) Run(ctx context.Context) error {
	all := startTasks(w.tasksCtx, w.tasks(), w.fail)
	w.markReady()
	select {
	case <-ctx.Done():
	case <-w.failed:
	}
	w.stopping.Store(true)
	return w.shutDown(func() error { return w.close(stopTasks(all)) })
}

func (w *Witness) close(errs []error) error {
	w.peers.Close()
	return w.finishClose(append(errs, w.mesh.Close()), w.closeDisk)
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

// AdminHandler returns the handler of the admin socket.
func (w *Witness) AdminHandler() http.Handler {
	return adminMux(w.withStopRoutes(w, w.withProxy(w.admin)), w.o.Profiles)
}

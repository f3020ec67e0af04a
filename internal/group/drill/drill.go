package drill

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/base/stall"
	"repld/internal/group/alarms"
	"repld/internal/group/peers"
	"repld/internal/group/store"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/internal/recovery"
	"repld/snapshot"
	"repld/wal"
)

const (
	AlarmDrill = "drill"

	// stallLimit is how long a drill may make no progress.
	stallLimit = 30 * time.Minute
)

// Options configure a Runner.
type Options struct {
	Node, Cluster, Group string
	Others               int // number of other nodes in the cluster
	FS                   vfs.FS
	Dir                  string // data directory
	Reserve              int64  // bytes of disk space to keep free

	Every    time.Duration // interval of scheduled drills; 0: none
	Command  []string      // runs after the fork has answered SET and GET; may be empty
	Timeout  time.Duration // of Command
	RTO, RPO time.Duration // objectives, as in the configuration
	Detect   time.Duration // failure detection time of a real failover

	Store  *store.Store
	Log    wal.Options // only the sizes are used
	Peers  *peers.Client
	Host   Group
	Open   func(Sandbox) (ForkedNode, error) // opens a separate node in the sandbox
	Stage  func(string)                      // for tests; may be nil
	Alarms *alarms.Registry
	Events *events.Log
	Logger *slog.Logger
}

// Group is the part of the local group that a drill uses.
type Group interface {
	Active() bool
	RemoteEpochHolder() string
	// FailoverBlocker returns why no node would take over from holder automatically, or "" if one
	// would.
	FailoverBlocker(ctx context.Context, holder string) string
}

// Sandbox is the isolated environment in which a fork runs.
type Sandbox struct {
	Cluster string // cluster name, used by no other cluster
	Dir     string
	FS      vfs.FS
	Logger  *slog.Logger
}

// ForkedNode is a node that runs in a sandbox.
type ForkedNode interface {
	Run(ctx context.Context) error
	Ready() <-chan struct{}
	ServeClients(l net.Listener, auth bool) error
	// AppliedLSN returns how far the fork has replayed its log.
	AppliedLSN() wal.LSN
	// DrillStats returns the fork's epoch, its number of keys, and the time that its log replay
	// took.
	DrillStats() (epoch wal.Epoch, keys int64, replay time.Duration)
}

// Runner runs the drills of a node.
type Runner struct {
	o       Options
	running sync.Mutex
	last    atomic.Pointer[admin.DrillResult]
}

func New(o Options) *Runner { return &Runner{o: o} }

// LastResult returns the result of the last drill, or nil if there was none.
func (g *Runner) LastResult() *admin.DrillResult { return g.last.Load() }

type drill struct {
	o   *Options
	fs  vfs.FS
	dir string
	out admin.DrillResult

	failoverBlocker string // why a real failover would not happen even if the fork serves

	copiedBatches atomic.Int64
	fork          atomic.Pointer[ForkedNode] // nil until it is open
}

// progress grows while the drill hashes tables, copies the log or replays it.
func (d *drill) progress(context.Context) int64 {
	if fork := d.fork.Load(); fork != nil {
		return replayBegun + int64((*fork).AppliedLSN())
	}
	return d.o.Store.HashSteps() + d.copiedBatches.Load()
}

// replayBegun exceeds any progress of the steps before the replay.
const replayBegun = 1 << 62

// RemoveSandbox removes the files left by a drill. The directory belongs to this node and is used
// for nothing else.
func RemoveSandbox(fs vfs.FS, dir string) error {
	path := fs.PathJoin(dir, datadir.Drill)
	if found, err := durable.Exists(fs, path); !found {
		return err
	}
	if err := fs.RemoveAll(path); err != nil {
		return fmt.Errorf("remove leftover drill files in %s: %w", path, err)
	}
	return durable.SyncDir(fs, dir)
}

// errDrillRunning rejects a concurrent drill.
var errDrillRunning = &admin.Error{Code: admin.CodeRefused, Message: "a drill is already running on this node"}

// Drill runs one drill on this node. It returns an error if the drill could not be completed.
// Missed objectives are reported in the result.
func (g *Runner) Drill(ctx context.Context, scheduled bool, emit func(string)) (admin.DrillResult, error) {
	if g.o.Host.Active() && g.o.Others > 0 {
		return admin.DrillResult{}, &admin.Error{Code: admin.CodeRefused, Message: fmt.Sprintf("node %s is the active; run the drill on a standby", g.o.Node)}
	}
	if why := g.o.Store.State.MissingReason(); why != "" {
		return admin.DrillResult{}, &admin.Error{Code: admin.CodeRefused, Message: "this node has no state now: " + why}
	}
	if !g.running.TryLock() {
		return admin.DrillResult{}, errDrillRunning
	}
	defer g.running.Unlock()
	d := &drill{o: &g.o, fs: linkedFS{g.o.FS}, dir: g.o.FS.PathJoin(g.o.Dir, datadir.Drill)}
	ctx, stop := stall.Watch(ctx, stallLimit, fmt.Errorf("the drill made no progress for %s", stallLimit), d.progress)
	defer stop()
	d.out = admin.DrillResult{Node: g.o.Node, Scheduled: scheduled, At: time.Now(), ObjectiveRTO: g.o.RTO.Seconds(), ObjectiveRPO: g.o.RPO.Seconds()}
	err := RemoveSandbox(g.o.FS, g.o.Dir)
	if err == nil {
		err = d.run(ctx, emit)
		err = errors.Join(err, RemoveSandbox(g.o.FS, g.o.Dir))
	}
	if err != nil {
		if cause := context.Cause(ctx); cause != nil && ctx.Err() != nil {
			err = fmt.Errorf("%w: %w", cause, err)
		}
		d.out.Error = err.Error()
	}
	d.checkObjectives()
	g.recordResult(d.out)
	return d.out, err
}

func (d *drill) run(ctx context.Context, emit func(string)) error {
	d.measureLoss(ctx)
	d.checkFailover(ctx)
	began := time.Now()
	at, end, err := d.createSandbox(ctx)
	if err != nil {
		return fmt.Errorf("fork: %w", err)
	}
	d.out.Position, d.out.End, d.out.Records, d.out.ForkSeconds = at, end, uint64(end.LSN-at.LSN), time.Since(began).Seconds()
	emit(fmt.Sprintf("forked: state at LSN %d, log up to LSN %d, in %.2f s", at.LSN, end.LSN, d.out.ForkSeconds))
	d.callStageHook("forked")
	return d.runAndProbeFork(ctx, emit)
}

// callStageHook calls the test hook, if there is one.
func (d *drill) callStageHook(name string) {
	if at := d.o.Stage; at != nil {
		at(name)
	}
}

// measureLoss records what this node would lose if the active failed now: the records that are
// committed there but not durable here. Other standbys are ignored, as in a real promotion of the
// only surviving node.
func (d *drill) measureLoss(ctx context.Context) {
	holder := d.o.Host.RemoteEpochHolder()
	if holder == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, peers.StatusTimeout)
	defer cancel()
	s := d.o.Peers.Status(ctx, holder)
	have := d.o.Store.Log.Durable()
	switch {
	case s.Error != "":
		d.out.Unknown = append(d.out.Unknown, fmt.Sprintf("the active, %s, is unreachable (%s), so the data loss is unknown", holder, s.Error))
	case s.Committed > have.LSN:
		d.out.RPORecords, d.out.RPO = uint64(s.Committed-have.LSN), max(d.o.Store.FrameAgeSeconds(have.LSN), 1e-3)
	}
}

// createSandbox creates the sandbox's files.
func (d *drill) createSandbox(ctx context.Context) (at, end wal.Position, err error) {
	home := d.fs.PathJoin(d.dir, "groups", d.o.Group)
	if err := durable.MakeDir(d.fs, d.fs.PathJoin(home, datadir.State)); err != nil {
		return at, end, err
	}
	if at, err = d.forkState(ctx, d.fs.PathJoin(home, datadir.State)); err != nil {
		return at, end, err
	}
	// The records that the state lacks need their space twice, in the log and in the state.
	disk := recovery.Options{FS: d.o.FS, Dir: d.dir, Leave: d.o.Reserve + 2*d.o.Log.SegmentBytes}
	if err := disk.CheckSpace(2 * d.o.Store.LogBytesAfter(at.LSN)); err != nil {
		return at, end, err
	}
	id, err := datadir.NewIdentity(d.forkClusterName(), "drill", time.Now())
	if err != nil {
		return at, end, err
	}
	if end, err = d.forkLog(ctx, d.fs.PathJoin(home, datadir.Log), id, at); err != nil {
		return at, end, err
	}
	if err := datadir.WriteIdentity(d.fs, d.dir, id); err != nil {
		return at, end, err
	}
	return at, end, recovery.GrantEpochs(d.fs, home, "drill", end.Epoch, 0)
}

// forkClusterName returns the fork's cluster name. No other cluster may have this name, so it has a
// form that an operator would not choose.
func (d *drill) forkClusterName() string {
	name := "drill-of-" + d.o.Cluster
	return name[:min(len(name), 32)]
}

// forkState hard-links the tables of a checkpoint and copies the files that Pebble may modify.
func (d *drill) forkState(ctx context.Context, to string) (wal.Position, error) {
	snap, err := d.o.Store.Snapshot(ctx)
	if err != nil {
		return wal.Position{}, err
	}
	defer snap.Release()
	return snap.Manifest().Position, snapshot.Fork(d.o.FS, snap.Dir(), to)
}

// forkLog copies the durable frames after the state's position into a new log for the fork.
func (d *drill) forkLog(ctx context.Context, to string, id datadir.Identity, at wal.Position) (wal.Position, error) {
	if err := durable.MakeDir(d.fs, to); err != nil {
		return at, err
	}
	log, _, err := wal.Open(wal.Options{
		FS: d.fs, Dir: to, Identity: wal.Identity{Cluster: d.forkClusterName(), Group: d.o.Group, Incarnation: id.IncarnationBytes()},
		SegmentBytes: d.o.Log.SegmentBytes, MaxFrameBytes: d.o.Log.MaxFrameBytes, Logger: d.o.Logger,
	})
	if err != nil {
		return at, err
	}
	if err := log.Reset(at, wal.SaveOptions{}); err != nil {
		return at, errors.Join(err, log.Close())
	}
	batches := wal.Batches{MaxBytes: recovery.BatchBytes, Take: func(b []*wal.Frame) error {
		d.copiedBatches.Add(1)
		_, err := log.AppendFrames(b)
		return err
	}}
	source := d.o.Store.Log
	err = errors.Join(recovery.FromLog(ctx, source, source.Durable().LSN)(at, batches.Add), batches.Flush())
	end := log.End()
	return end, errors.Join(err, log.Close())
}

// runAndProbeFork opens the fork, lets it promote itself, and probes it.
func (d *drill) runAndProbeFork(ctx context.Context, emit func(string)) (err error) {
	opened := time.Now()
	n, err := d.o.Open(Sandbox{Cluster: d.forkClusterName(), Dir: d.dir, FS: d.fs, Logger: d.o.Logger.With("drill", true)})
	if err != nil {
		return fmt.Errorf("open the fork: %w", err)
	}
	d.fork.Store(&n)
	d.out.OpenSeconds = time.Since(opened).Seconds()
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	var why error // result of Run
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		why = n.Run(running)
	}()
	defer func() {
		stop()
		if <-ended; why != nil {
			err = errors.Join(err, fmt.Errorf("the fork ended with: %w", why))
		}
	}()
	select {
	case <-n.Ready():
	case <-ended:
		return errors.New("the fork could not be run")
	}
	d.callStageHook("opened")
	socket, closeSocket, err := d.listen(n)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, closeSocket()) }()
	if err := d.probe(ctx, socket, ended); err != nil {
		return err
	}
	d.out.ServeSeconds = time.Since(opened).Seconds()
	epoch, keys, replay := n.DrillStats()
	d.out.Epoch, d.out.Keys, d.out.ReplaySeconds = epoch, keys, replay.Seconds()
	if replay > 0 {
		d.out.ReplayRate = float64(d.out.Records) / d.out.ReplaySeconds
	}
	emit(fmt.Sprintf("the fork served after %.3f s: opened in %.3f s, %d records replayed in %.3f s", d.out.ServeSeconds, d.out.OpenSeconds, d.out.Records, d.out.ReplaySeconds))
	d.callStageHook("served")
	return d.runCommand(ctx, socket)
}

// checkObjectives compares the measurements with the objectives.
func (d *drill) checkObjectives() {
	o, out := d.o, &d.out
	out.DetectSeconds = o.Detect.Seconds()
	out.RTO = out.DetectSeconds + out.ServeSeconds
	out.Took = time.Since(out.At).Seconds()
	if out.Error != "" {
		out.Missed = append(out.Missed, "the drill did not finish")
	} else if rto := o.RTO.Seconds(); rto > 0 && out.RTO > rto {
		out.Missed = append(out.Missed, fmt.Sprintf("RTO: %.3f s, the objective is %.3f s", out.RTO, rto))
	}
	if d.failoverBlocker != "" {
		out.Missed = append(out.Missed, d.failoverBlocker)
	}
	switch rpo := o.RPO.Seconds(); {
	case rpo < 0:
	case len(out.Unknown) > 0:
		out.Missed = append(out.Missed, "RPO: not known")
	case out.RPO > rpo:
		out.Missed = append(out.Missed, fmt.Sprintf("RPO: %d committed records covering %.3f s were missing, the objective is %.3f s", out.RPORecords, out.RPO, rpo))
	}
	out.OK = len(out.Missed) == 0
	slices.Sort(out.Missed)
}

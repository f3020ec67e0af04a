package repair

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"repld/failover"
	"repld/internal/group/peers"
	"repld/internal/group/store"
	"repld/replicate"
	"repld/wal"
)

// Repairer opens a log that may be damaged. If recovery rejects the log, the Repairer repairs it
// from peers before the node opens. Meanwhile the node is connected but does not vote, acknowledge
// or serve (R8, R11), and responds to all calls that it is being repaired.
//
//  1. If this node's own records identify both ends of a hole, the hole is filled with a peer's
//     frames (wal.Fill). No data is lost, no peer has to be trusted, and the node keeps its status.
//  2. Damage that cannot be filled is discarded only if another node is active and its history
//     passes Options.MayDiscard. The log is truncated at the damage (wal.Salvage) or, if the state
//     is ahead of that, restarts at the state's position (wal.Discard). All files are kept, and the
//     node is not a data voter until it has caught up.
//  3. Otherwise the node refuses to start, and reports the damage and each peer's response.
type Repairer struct {
	o Options

	peers  *peers.Client // nil until a repair starts
	stop   func()
	status atomic.Pointer[string] // current activity, reported to peers
}

const (
	repairPoll   = 50 * time.Millisecond
	repairRounds = 1000 // maximum number of holes in one log
)

// Options configure a Repairer.
type Options struct {
	Node   string
	Others []string // the other data nodes
	// Creates a separate mesh, as the node's is not running yet.
	Mesh        func() (*replicate.Mesh, error)
	Wait        time.Duration // how long to wait for a peer that can help
	Fence       Fence
	DivergedDir string // directory for quarantined files
	Counter     *Counter
	Logger      *slog.Logger
	// MayDiscard returns an error if active lacks the records up to committed without consent
	// (R23).
	MayDiscard func(ctx context.Context, c *peers.Client, active string, committed wal.Position) error
}

// Fence gives access to the node's epoch and its data voter flag.
type Fence interface {
	Epoch() wal.Epoch
	SetVoter(bool) error
}

func New(o Options) *Repairer { return &Repairer{o: o, stop: func() {}} }

// Open implements store.LogOpener.
func (r *Repairer) Open(o wal.Options, known wal.Position) (log *wal.Log, rec wal.Recovery, err error) {
	o.KnownDurable = known.LSN
	o.OnlyCopy = len(r.o.Others) == 0
	for range repairRounds {
		log, rec, err = wal.Open(o)
		if err == nil {
			return log, rec, nil
		}
		err = fmt.Errorf("open log: %w", err)
		var damage *wal.CorruptError
		if !errors.As(err, &damage) || !errors.Is(err, wal.ErrCorrupt) {
			return nil, rec, err
		}
		if repairErr := r.repair(o, damage, known); repairErr != nil {
			return nil, rec, fmt.Errorf("%w; not repaired: %w", err, repairErr)
		}
	}
	return nil, rec, err
}

// OpenForSnapshot implements store.LogOpener. A damaged log is restarted at the snapshot's
// position. That is safe because the node ceased to be a data voter before the snapshot got its
// final name (R11).
func (r *Repairer) OpenForSnapshot(o wal.Options, at wal.Position) (*wal.Log, wal.Recovery, error) {
	o.KnownDurable = 0
	log, rec, err := wal.Open(o)
	if !errors.Is(err, wal.ErrCorrupt) {
		return log, rec, err
	}
	if _, err := wal.Discard(o, at, err.Error(), r.o.DivergedDir); err != nil {
		return nil, rec, err
	}
	return wal.Open(o)
}

// repair handles one damaged region. The caller then opens the log again.
func (r *Repairer) repair(o wal.Options, damage *wal.CorruptError, known wal.Position) error {
	hole, holeErr := wal.FindHole(o, known)
	if holeErr == nil && hole.Empty() {
		err := r.fillHole(o, hole, "", func(wal.Hole) (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(nil)), nil })
		if !errors.Is(err, wal.ErrRoom) {
			return err
		}
	}
	if len(r.o.Others) == 0 {
		return errors.Join(holeErr, r.adviseWithoutPeers(damage, known))
	}
	r.o.Logger.Error("log is damaged", "error", damage, "hole", fmt.Sprint(hole), "to_be_filled", holeErr == nil)
	if err := r.connect(); err != nil {
		return err
	}
	return r.repairFromPeers(o, damage, hole, holeErr, known)
}

// adviseWithoutPeers returns the remedies for damage that no other node can repair.
func (r *Repairer) adviseWithoutPeers(damage *wal.CorruptError, known wal.Position) error {
	err := fmt.Errorf("this node has no peers, so only an intact copy of the file "+
		"keeps every write. Without one, restore a backup, which gives up the writes that the archive "+
		"lacks: %s --give-up %s", store.RestoreCommand, r.o.Node)
	if damage.Found == wal.FoundEmptyLog && known.LSN == 0 {
		return fmt.Errorf("%w\nGiving up the writes of this log leaves no data. The node then starts, but "+
			"serves only after replctl promote %s --bootstrap", err, r.o.Node)
	}
	return err
}

// repairFromPeers tries all peers until the damage is resolved or the time is up.
func (r *Repairer) repairFromPeers(o wal.Options, damage *wal.CorruptError, hole wal.Hole, holeErr error, known wal.Position) error {
	ctx, cancel := context.WithTimeout(context.Background(), r.o.Wait)
	defer cancel()
	half := time.Now().Add(r.o.Wait / 2)
	refusals := map[string]error{}
	tick := time.NewTicker(repairPoll)
	defer tick.Stop()
	committed := sync.OnceValues(func() (wal.Position, error) { return lastCommitted(o, known) })
	failure := fmt.Errorf("no peer could repair it within %s, and none is active", r.o.Wait)
	what := hole.String()
	if holeErr != nil {
		what = damage.Error()
	}
	for {
		r.setStatus("is repairing its log: %s", what)
		if holeErr == nil && r.fillFromPeers(ctx, o, hole, refusals) {
			return nil
		}
		// Every peer has refused, or the unreachable ones have had enough time.
		if len(refusals) == len(r.o.Others) || holeErr != nil || time.Now().After(half) {
			if active := r.activePeer(ctx); active != "" {
				at, err := committed()
				if err != nil {
					return err
				}
				// Reading a long log may have used up the time of ctx.
				if failure = r.o.MayDiscard(context.WithoutCancel(ctx), r.peers, active, at); failure == nil {
					return r.discardDamaged(o, damage, known, active, errors.Join(holeErr, joinRefusals(refusals)))
				}
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return errors.Join(holeErr, joinRefusals(refusals), failure)
		}
	}
}

// lastCommitted returns the last position that the state, which is at known, or the readable frames
// of a damaged log show to be committed.
func lastCommitted(o wal.Options, known wal.Position) (wal.Position, error) {
	o.EnsureDefaults()
	var pending []wal.Position
	_, err := wal.Verify(o.FS, o.Dir, wal.VerifyOptions{OnFrame: func(f *wal.Frame) error {
		if f.Last() > known.LSN {
			pending = append(pending, f.End())
		}
		for len(pending) > 0 && pending[0].LSN <= f.Committed {
			known, pending = pending[0], pending[1:]
		}
		return nil
	}})
	if errors.Is(err, wal.ErrCorrupt) {
		err = nil
	}
	return known, err
}

// fillFromPeers tries to fill the hole from each connected peer. It records permanent refusals in
// refusals, but not transient errors.
func (r *Repairer) fillFromPeers(ctx context.Context, o wal.Options, hole wal.Hole, refusals map[string]error) bool {
	for _, p := range r.peers.Mesh.Peers() {
		if !p.Connected || !slices.Contains(r.peers.Data(), p.Name) {
			continue
		}
		err := r.fillHole(o, hole, p.Name, func(h wal.Hole) (io.ReadCloser, error) { return r.peers.FetchFrames(ctx, p.Name, h.From, h.To.LSN) })
		var refused *peers.Error
		switch {
		case err == nil:
			return true
		case errors.As(err, &refused) && refused.Status == http.StatusConflict, errors.Is(err, wal.ErrDiverged):
			refusals[p.Name] = err
		default:
			r.o.Logger.Warn("failed to fetch frames from a peer", "peer", p.Name, "error", err)
		}
	}
	return false
}

// fillHole fills a hole from a source. If the frame after the hole is not at its expected offset,
// it extends the hole and retries.
func (r *Repairer) fillHole(o wal.Options, hole wal.Hole, peer string, frames func(wal.Hole) (io.ReadCloser, error)) error {
	for {
		in, err := frames(hole)
		if err != nil {
			return err
		}
		err = errors.Join(wal.Fill(o, hole, in, r.o.DivergedDir), in.Close())
		if errors.Is(err, wal.ErrRoom) {
			if hole, err = hole.Beyond(o); err == nil {
				continue
			}
		}
		if err == nil {
			r.o.Counter.record(hole, peer)
		}
		return err
	}
}

// discardDamaged drops the part of the log that cannot be repaired. The active's history has
// passed Options.MayDiscard. Everything is quarantined (R9), and this node durably ceases to
// be a data voter before anything is changed (R11).
func (r *Repairer) discardDamaged(o wal.Options, damage *wal.CorruptError, known wal.Position, active string, why error) error {
	r.o.Logger.Warn("log cannot be repaired in place; this node does not count in commits or promotions until it has caught up with the active", "active", active, "reason", why)
	if err := r.o.Fence.SetVoter(false); err != nil {
		return err
	}
	r.o.Counter.raiseAlarm("the log was damaged and could not be repaired in place, so this node is resynchronizing from the active; check the disk")
	if damage.Good.LSN > 0 && damage.Good.LSN >= known.LSN {
		if _, err := wal.Salvage(o, damage, r.o.DivergedDir); err == nil || !errors.Is(err, wal.ErrCorrupt) {
			return err
		}
	}
	_, err := wal.Discard(o, known, damage.Error(), r.o.DivergedDir)
	return err
}

// activePeer returns a peer that is active in an epoch not below ours, "" if there is none.
func (r *Repairer) activePeer(ctx context.Context) string {
	for _, a := range r.peers.Survey(ctx, false, peers.SurveyOptions{}, func(ctx context.Context, peer string) (a failover.Answer, err error) {
		err = r.peers.Call(ctx, peer, peers.PathSurvey, nil, &a)
		return a, err
	}) {
		if a.Reachable && a.Role == failover.RoleActive && a.Epoch >= r.o.Fence.Epoch() {
			return a.Node
		}
	}
	return ""
}

func joinRefusals(refusals map[string]error) error {
	var all []string
	for _, err := range refusals {
		all = append(all, err.Error())
	}
	slices.Sort(all)
	if len(all) == 0 {
		return nil
	}
	return errors.New(strings.Join(all, "; "))
}

func (r *Repairer) setStatus(format string, args ...any) {
	text := fmt.Sprintf("node %s ", r.o.Node) + fmt.Sprintf(format, args...)
	r.status.Store(&text)
}

// connect connects to the peers with a separate mesh, because the node's mesh is not running yet.
func (r *Repairer) connect() error {
	if r.peers != nil {
		return nil
	}
	mesh, err := r.o.Mesh()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	answer := &http.Server{Handler: http.HandlerFunc(r.serveUnavailable), ReadHeaderTimeout: 10 * time.Second}
	listener := mesh.Listener(peers.StreamHTTP)
	running.Go(func() { _ = peers.Serve(ctx, answer, listener) }) // it ends with ctx
	running.Go(func() {
		if err := mesh.Run(ctx); err != nil && ctx.Err() == nil {
			r.o.Logger.Warn("failed to connect to peers for log repair", "error", err)
		}
	})
	r.peers = peers.New(mesh, func() []string { return r.o.Others }, peers.Timeouts{})
	r.stop = func() {
		r.peers.Close()
		cancel()
		if err := mesh.Close(); err != nil {
			r.o.Logger.Warn("failed to close peer sessions", "error", err)
		}
		running.Wait()
		r.peers, r.stop = nil, func() {}
	}
	return nil
}

// serveUnavailable rejects every peer call during a repair.
func (r *Repairer) serveUnavailable(w http.ResponseWriter, _ *http.Request) {
	text := "is being repaired"
	if p := r.status.Load(); p != nil {
		text = *p
	}
	peers.WriteError(w, http.StatusServiceUnavailable, errors.New(text))
}

// Disconnect disconnects from the peers.
func (r *Repairer) Disconnect() { r.stop() }

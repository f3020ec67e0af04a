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
	"repld/replicate"
	"repld/wal"
)

// Repairer opens a log that may be damaged. What recovery refuses is mended with the help of peers before the node is open: until then it is connected to them, but
// does not vote, ack or serve (R8, R11); to all calls it answers that it is being repaired.
//
//  1. A hole whose both ends this node's own records know is filled with a peer's frames (wal.Fill): nothing is lost, nobody's word is needed, and the node is what it was.
//  2. What cannot be filled is given up only when another node is active: history was decided without this one. The log is cut at the damage (wal.Salvage), or, if the state is further, begins
//     anew at the state's position (wal.Discard); all its files are kept, and the node does not count before it has caught up.
//  3. Otherwise the node refuses to start, and says what is damaged and what each peer said.
type Repairer struct {
	o Options

	peers *peers.Others // once a repair began
	stop  func()
	now   atomic.Pointer[string] // what is being done, for the peers
}

const (
	repairPoll   = 50 * time.Millisecond
	repairRounds = 1000 // holes of one log
)

// Options are what a repair needs of its node.
type Options struct {
	Node   string
	Others []string                        // that hold data
	Mesh   func() (*replicate.Mesh, error) // sessions of its own: those of the node do not run yet
	Wait   time.Duration                   // for a peer that can help
	Fence  Fence
	Aside  string // directory for what is given up
	Ledger *Ledger
	Logger *slog.Logger
}

// Fence is the epoch that the node obeys, and whether its log counts.
type Fence interface {
	Epoch() wal.Epoch
	SetVoter(bool) error
}

func New(o Options) *Repairer { return &Repairer{o: o, stop: func() {}} }

// Open implements store.LogOpener.
func (r *Repairer) Open(o wal.Options, known wal.Position) (log *wal.Log, rec wal.Recovery, err error) {
	o.KnownDurable = known.LSN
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
		if repairErr := r.mend(o, damage, known); repairErr != nil {
			return nil, rec, fmt.Errorf("%w; not repaired: %w", err, repairErr)
		}
	}
	return nil, rec, err
}

// OpenFor implements store.LogOpener. A damaged log begins anew there: this node has not counted since before the snapshot had its name (R11).
func (r *Repairer) OpenFor(o wal.Options, at wal.Position) (*wal.Log, wal.Recovery, error) {
	o.KnownDurable = 0
	log, rec, err := wal.Open(o)
	if !errors.Is(err, wal.ErrCorrupt) {
		return log, rec, err
	}
	if _, err := wal.Discard(o, at, err.Error(), r.o.Aside); err != nil {
		return nil, rec, err
	}
	return wal.Open(o)
}

// mend does something about the damage, after which the log is opened again.
func (r *Repairer) mend(o wal.Options, damage *wal.CorruptError, known wal.Position) error {
	hole, holeErr := wal.FindHole(o, known)
	if holeErr == nil && hole.Empty() {
		err := r.fill(o, hole, "", func(wal.Hole) (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(nil)), nil })
		if !errors.Is(err, wal.ErrRoom) {
			return err
		}
	}
	if len(r.o.Others) == 0 {
		return errors.Join(holeErr, errors.New("this node has no peers"))
	}
	r.o.Logger.Error("log is damaged", "error", damage, "hole", fmt.Sprint(hole), "to_be_filled", holeErr == nil)
	if err := r.connect(); err != nil {
		return err
	}
	return r.ask(o, damage, hole, holeErr, known)
}

// ask tries all peers until one has helped or the time is up.
func (r *Repairer) ask(o wal.Options, damage *wal.CorruptError, hole wal.Hole, holeErr error, known wal.Position) error {
	ctx, cancel := context.WithTimeout(context.Background(), r.o.Wait)
	defer cancel()
	half := time.Now().Add(r.o.Wait / 2)
	said := map[string]error{}
	tick := time.NewTicker(repairPoll)
	defer tick.Stop()
	for {
		r.say("is repairing its log: %s", hole)
		if holeErr == nil && r.fillFromPeers(ctx, o, hole, said) {
			return nil
		}
		// Every peer was asked, or those that cannot be reached had their chance.
		if len(said) == len(r.o.Others) || holeErr != nil || time.Now().After(half) {
			if active := r.activePeer(ctx); active != "" {
				return r.giveUp(o, damage, known, active, errors.Join(holeErr, whatPeersSaid(said)))
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return errors.Join(holeErr, whatPeersSaid(said), fmt.Errorf("no peer could repair it within %s, and none is active", r.o.Wait))
		}
	}
}

// fillFromPeers asks the connected peers for the frames. said holds each peer's refusal; a peer that may say something else later has none.
func (r *Repairer) fillFromPeers(ctx context.Context, o wal.Options, hole wal.Hole, said map[string]error) bool {
	for _, p := range r.peers.Mesh.Peers() {
		if !p.Connected || !slices.Contains(r.peers.Data(), p.Name) {
			continue
		}
		err := r.fill(o, hole, p.Name, func(h wal.Hole) (io.ReadCloser, error) { return r.peers.Frames(ctx, p.Name, h.From, h.To.LSN) })
		var refused *peers.Error
		switch {
		case err == nil:
			return true
		case errors.As(err, &refused) && refused.Status == http.StatusConflict, errors.Is(err, wal.ErrDiverged):
			said[p.Name] = err
		default:
			r.o.Logger.Warn("failed to fetch frames from a peer", "peer", p.Name, "error", err)
		}
	}
	return false
}

// fill fills a hole from a source, and the one beyond it if a frame behind it is not where it belongs.
func (r *Repairer) fill(o wal.Options, hole wal.Hole, peer string, frames func(wal.Hole) (io.ReadCloser, error)) error {
	for {
		in, err := frames(hole)
		if err != nil {
			return err
		}
		err = errors.Join(wal.Fill(o, hole, in, r.o.Aside), in.Close())
		if errors.Is(err, wal.ErrRoom) {
			if hole, err = hole.Beyond(o); err == nil {
				continue
			}
		}
		if err == nil {
			r.o.Ledger.repaired(hole, peer)
		}
		return err
	}
}

// giveUp lets go what cannot be repaired: another node is active, so its history is the one that counts. Everything is kept aside (R9), and before anything is changed this node
// ceases to be a voter, durably (R11).
func (r *Repairer) giveUp(o wal.Options, damage *wal.CorruptError, known wal.Position, active string, why error) error {
	r.o.Logger.Warn("log cannot be repaired in place; this node does not count in commits or promotions until it has caught up with the active", "active", active, "reason", why)
	if err := r.o.Fence.SetVoter(false); err != nil {
		return err
	}
	r.o.Ledger.raise("the log was damaged and could not be repaired in place, so this node is resynchronizing from the active; check the disk")
	if damage.Good.LSN > 0 && damage.Good.LSN >= known.LSN {
		if _, err := wal.Salvage(o, damage, r.o.Aside); err == nil || !errors.Is(err, wal.ErrCorrupt) {
			return err
		}
	}
	_, err := wal.Discard(o, known, damage.Error(), r.o.Aside)
	return err
}

// activePeer returns a peer that is active in an epoch not below ours, "" if there is none.
func (r *Repairer) activePeer(ctx context.Context) string {
	for _, a := range r.peers.Survey(ctx, false, peers.Terms{}, func(ctx context.Context, peer string) (a failover.Answer, err error) {
		err = r.peers.Call(ctx, peer, peers.PathSurvey, nil, &a)
		return a, err
	}) {
		if a.Reachable && a.Role == failover.RoleActive && a.Epoch >= r.o.Fence.Epoch() {
			return a.Node
		}
	}
	return ""
}

func whatPeersSaid(said map[string]error) error {
	var all []string
	for _, err := range said {
		all = append(all, err.Error())
	}
	slices.Sort(all)
	if len(all) == 0 {
		return nil
	}
	return errors.New(strings.Join(all, "; "))
}

func (r *Repairer) say(format string, args ...any) {
	text := fmt.Sprintf("node %s ", r.o.Node) + fmt.Sprintf(format, args...)
	r.now.Store(&text)
}

// connect joins the peers with a mesh of its own: the node's is not running yet.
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
	answer := &http.Server{Handler: http.HandlerFunc(r.busy), ReadHeaderTimeout: 10 * time.Second}
	listener := mesh.Listener(peers.StreamHTTP)
	running.Go(func() { _ = peers.Serve(ctx, answer, listener) }) // it ends with ctx
	running.Go(func() {
		if err := mesh.Run(ctx); err != nil && ctx.Err() == nil {
			r.o.Logger.Warn("failed to connect to peers for log repair", "error", err)
		}
	})
	r.peers = peers.New(mesh, func() []string { return r.o.Others })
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

// busy answers every call of a peer: this node takes part in nothing.
func (r *Repairer) busy(w http.ResponseWriter, _ *http.Request) {
	text := "is being repaired"
	if p := r.now.Load(); p != nil {
		text = *p
	}
	peers.Fail(w, http.StatusServiceUnavailable, errors.New(text))
}

// End leaves the peers.
func (r *Repairer) End() { r.stop() }

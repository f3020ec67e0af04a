package verify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/base/quiesce"
	"repld/internal/base/sleep"
	"repld/internal/group/alarms"
	"repld/internal/group/peers"
	"repld/internal/group/store"
	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/internal/redis/backend"
	"repld/wal"
)

// Options configure a Verifier.
type Options struct {
	Node       string
	Others     func() []string // returns the other data nodes
	Every      time.Duration   // interval of periodic verifications; 0: never
	Rate       int64           // their read rate per node, in bytes/s; 0: adapt to client load
	DigestRate int64           // this node's maximum read rate for any digest; 0: unlimited
	ApplyDelay time.Duration   // of this node
	Store      *store.Store
	Now        func() time.Time // the agreed time
	Digests    *Digests
	Peers      *peers.Client
	Group      Group
	// Returns the log position in a peer's latest heartbeat.
	Head       func(peer string) (wal.Position, bool)
	Quiescence *quiesce.Signal
	Alarms     *alarms.Registry
	Events     *events.Log
	Logger     *slog.Logger
}

// Group is the part of the local group that a Verifier uses.
type Group interface {
	Active() bool
	// IsOnHold reports whether an operator has put this node on hold.
	IsOnHold() bool
	// RemoteEpochHolder returns the holder of the epoch, or "" if that is not another node.
	RemoteEpochHolder() string
	// AppendDigestMark appends a digest mark to the log and returns once it is applied. This node
	// must be the active.
	AppendDigestMark(ctx context.Context, id string) (wal.LSN, error)
	// ReplaceState replaces this standby's state with the active's.
	ReplaceState(ctx context.Context, reason, askedBy string) error
	// Submit behaves as in backend.Backend.
	Submit(ctx context.Context, fn func(backend.Sequence) error, done func(wal.LSN, error))
}

// Verifier checks that all data nodes have the same data.
type Verifier struct {
	o        Options
	marks    atomic.Uint64 // counter for mark IDs
	verified atomic.Pointer[admin.Verification]
}

func New(o Options) *Verifier { return &Verifier{o: o} }

// nodes lists all data nodes, this one first.
func (v *Verifier) nodes() []string { return append([]string{v.o.Node}, v.o.Others()...) }

// LastResult returns the result of the latest verification, or nil if none is known.
func (v *Verifier) LastResult() *admin.Verification { return v.verified.Load() }

// RegisterHandlers registers the peer calls of this package on mux.
func (v *Verifier) RegisterHandlers(mux *http.ServeMux) {
	mux.HandleFunc("POST "+peers.PathDigest, peers.JSONHandler(v.handleDigest))
	mux.HandleFunc("POST "+peerRanges, peers.JSONHandler(v.handleRanges))
	mux.HandleFunc("POST "+peerProgress, peers.JSONHandler(v.handleProgress))
	mux.HandleFunc("POST "+peerVerified, peers.JSONHandler(v.handleResult))
}

// handleDigest returns this node's digest at a mark.
func (v *Verifier) handleDigest(ctx context.Context, r peers.DigestMarkRequest) (admin.NodeDigest, error) {
	d, err := v.o.Digests.handleDigest(ctx, r)
	d.MarkedWrong = v.o.Store.State.Wrong()
	return d, err
}

// Verify checks that all data nodes have the same data. It appends a mark to the log, and each node
// computes a digest of its state at the mark. All digests and positions must be equal. Positions
// include the chain hash, so the logs then agree up to the mark too. States that differ are
// compared range by range, and replaced if requested.
func (v *Verifier) Verify(ctx context.Context, req admin.VerifyRequest, emit func(admin.Event)) (admin.VerifyResult, error) {
	if err := v.validateRequest(req); err != nil {
		return admin.VerifyResult{}, err
	}
	out, err := v.verifyOnce(ctx, req, false, emit)
	if err == nil && req.RepairKeys {
		return v.repairKeys(ctx, req, out, emit)
	}
	if err != nil || req.RepairFrom == "" || out.OK {
		return out, err
	}
	repaired, err := v.repairStates(ctx, req.RepairFrom, out, emit)
	if err != nil || len(repaired) == 0 {
		return out, err
	}
	again, err := v.verifyOnce(ctx, req, false, emit)
	again.Repaired = repaired
	return again, err
}

// verifyOnce runs one verification and sends the result to all nodes.
func (v *Verifier) verifyOnce(ctx context.Context, req admin.VerifyRequest, automatic bool, emit func(admin.Event)) (admin.VerifyResult, error) {
	active := v.o.Node
	if !v.o.Group.Active() {
		active = v.o.Group.RemoteEpochHolder()
	}
	if active == "" {
		return admin.VerifyResult{}, &admin.Error{Code: admin.CodeNoActive, Message: "cannot verify: there is no active node; see replctl status"}
	}
	began, id := time.Now(), v.newMarkID(verifyPrefix, req.BytesPerSec)
	watched, done := context.WithCancel(ctx)
	var keeping sync.WaitGroup
	keeping.Go(func() { v.keepSnapshotsAlive(watched, id) })
	defer keeping.Wait()
	defer done()
	results, err := v.collectDigests(ctx, active, id, v.nodes(), req, emit)
	if err != nil {
		return admin.VerifyResult{}, err
	}
	out := compareDigests(results, active)
	trusted := ""
	if req.AgainstMajority {
		trusted = req.RepairFrom
	}
	out.Wrong = wrongCopies(results, trusted)
	if len(mismatchedNodes(out)) > 0 {
		out.Notes = append(out.Notes, describeVerdict(out.Wrong))
	}
	v.bisect(ctx, id, req.Keys, &out)
	// Unless it has found a fault, a run that an operator has limited or interrupted must not
	// replace the last result in the metrics, or postpone the periodic run.
	foundFault := Discrepancy(results) != "" || DamagedNodes(results) != nil
	cutShort := equalButForSkipped(results) || (ctx.Err() != nil && !foundFault)
	if automatic || !cutShort {
		v.broadcastResult(ctx, summarize(out, v.o.Node, automatic, began))
	}
	return out, nil
}

// newMarkID returns a unique ID, which carries the read rate unless that is 0.
func (v *Verifier) newMarkID(prefix string, rate int64) string {
	id := fmt.Sprintf("%s%s/%d/%d", prefix, v.o.Node, time.Now().UnixNano(), v.marks.Add(1))
	if rate > 0 {
		id += fmt.Sprintf("%s%d", rateSeparator, rate)
	}
	return id
}

// collectDigests has the active append a mark, and returns the digest of each node at that mark.
func (v *Verifier) collectDigests(
	ctx context.Context, active, id string, nodes []string, req admin.VerifyRequest,
	emit func(admin.Event),
) ([]admin.NodeDigest, error) {
	began := time.Now()
	at, err := v.requestMark(ctx, active, id)
	if err != nil {
		return nil, fmt.Errorf("append digest mark on %s: %w", active, err)
	}
	emit(admin.Event{Message: fmt.Sprintf("verification marker at lsn %d written by %s; each node computes a digest of its state at that position", at, active)})
	var mu sync.Mutex
	c := arrivals{
		digests: make([]admin.NodeDigest, len(nodes)), waiting: slices.Clone(nodes),
		due: map[string]time.Time{},
	}
	update := func(change func()) {
		mu.Lock()
		defer mu.Unlock()
		change()
		report := c.interimReport(time.Now())
		for i, line := range report {
			emit(admin.Event{Message: line, AwaitsLagged: i == len(report)-1})
		}
	}
	var all sync.WaitGroup
	for i, node := range nodes {
		all.Go(func() {
			r := v.replayOf(ctx, node, active)
			d := admin.NodeDigest{Node: node, Skipped: true, Error: r.skipReason(req)}
			if d.Error == "" {
				if r.delay > 0 {
					update(func() { c.due[node] = began.Add(r.delay) })
				}
				d = v.nodeDigest(ctx, node, id, req.Wait(), r.delay)
			}
			update(func() {
				c.digests[i] = d
				c.waiting = slices.DeleteFunc(c.waiting, func(n string) bool { return n == node })
				if d.Error == "" {
					emit(admin.Event{Message: fmt.Sprintf("%s: digest %s of %d rows at %s", node, d.Digest, d.Rows, d.Position)})
				} else if isDamaged(d) {
					emit(admin.Event{Message: node + ": " + d.Error, Damaged: &d})
				}
			})
		})
	}
	watched, done := context.WithCancel(ctx)
	var reporting sync.WaitGroup
	reporting.Go(func() {
		runPeriodically(watched, progressInterval, func() {
			mu.Lock()
			defer mu.Unlock()
			reading := c.reading(time.Now())
			if len(reading) == 0 {
				return
			}
			running, percent := v.o.Digests.progress() // all nodes read the same rows
			doing := "still reading"
			if running != id && running != "" {
				doing += " for an earlier verification"
			}
			after := time.Since(began).Round(time.Second)
			emit(admin.Event{
				Message: fmt.Sprintf("after %s: %s %s", after, strings.Join(reading, ", "), doing),
				Percent: percent,
			})
		})
	})
	all.Wait()
	done()
	reporting.Wait()
	return c.digests, nil
}

func (v *Verifier) requestMark(ctx context.Context, active, id string) (wal.LSN, error) {
	if active == v.o.Node {
		return v.o.Group.AppendDigestMark(ctx, id)
	}
	var a peers.DigestMarkResponse
	err := v.o.Peers.Call(ctx, active, peers.PathMark, peers.DigestMarkRequest{ID: id}, &a)
	return a.LSN, err
}

// progressInterval is how often a long verification reports which nodes it is waiting for.
const progressInterval = 5 * time.Second

// runPeriodically calls fn at the given interval until ctx is done.
func runPeriodically(ctx context.Context, every time.Duration, fn func()) {
	t := time.NewTicker(every)
	defer t.Stop()
	for {
		select {
		case <-t.C:
			fn()
		case <-ctx.Done():
			return
		}
	}
}

// verifySlack is how long a node may take beyond its delay.
const verifySlack = 30 * time.Second

// nodeDigest polls a node for its digest, for the time wait. By default, it waits while the node
// reads. It then allows for the node's apply delay and for the time to read its state. An
// unreachable node gets only verifySlack.
func (v *Verifier) nodeDigest(ctx context.Context, node, id string, wait, delay time.Duration) admin.NodeDigest {
	limit, silence := wait, time.Duration(0)
	var cancel func()
	if limit > 0 {
		ctx, cancel = context.WithTimeoutCause(ctx, limit, fmt.Errorf("no digest within %s", limit))
	} else {
		rate := digestReadRate(id, v.o.DigestRate)
		rate = cmp.Or(rate, kv.YieldFloor)
		silence = verifySlack
		limit = verifySlack + delay + 2*time.Duration(float64(v.o.Store.State.Size())/float64(rate)*float64(time.Second))
		ctx, cancel = v.whileDigesting(ctx, node, limit, fmt.Errorf("no digest, and no progress for %s", limit))
	}
	defer cancel()
	heard := time.Now()
	for {
		var d admin.NodeDigest
		var err error
		if node == v.o.Node {
			d, err = v.handleDigest(ctx, peers.DigestMarkRequest{ID: id})
		} else {
			err = v.o.Peers.Call(ctx, node, peers.PathDigest, peers.DigestMarkRequest{ID: id}, &d)
		}
		if err == nil {
			return d
		}
		if ctx.Err() != nil {
			return admin.NodeDigest{Node: node, Error: fmt.Sprintf("%v: %v", context.Cause(ctx), err)}
		}
		var peerErr *peers.Error
		switch {
		case node == v.o.Node || errors.As(err, &peerErr): // reachable, but the digest is not ready
			heard = time.Now()
		case silence > 0 && time.Since(heard) > silence:
			return admin.NodeDigest{Node: node, Error: fmt.Sprintf("no digest within %s: %v", silence, err)}
		}
		sleep.AtMost(ctx, 50*time.Millisecond, nil)
	}
}

// compareDigests compares every digest with the active's, or with the first available one if the
// active has none.
func compareDigests(results []admin.NodeDigest, active string) admin.VerifyResult {
	v := admin.VerifyResult{Nodes: results, OK: true}
	var ref *admin.NodeDigest
	for i := range results {
		if d := &results[i]; d.Error == "" && (ref == nil || d.Node == active) {
			ref = d
		}
	}
	if ref != nil {
		v.Reference, v.Mark = ref.Node, ref.Position
	}
	for i := range results {
		d := &results[i]
		switch {
		case d.Error != "":
			v.OK = false
			v.Notes = append(v.Notes, fmt.Sprintf("%s: %s", d.Node, d.Error))
		case d.Position != ref.Position:
			v.OK = false
			v.Notes = append(v.Notes, fmt.Sprintf("logs differ: %s has %s, %s has %s", ref.Node, ref.Position, d.Node, d.Position))
		case !sameState(*d, *ref):
			v.OK = false
			v.Notes = append(v.Notes, fmt.Sprintf("states differ at lsn %d: %s has digest %s of %d rows, %s has %s of %d rows",
				d.Position.LSN, ref.Node, ref.Digest, ref.Rows, d.Node, d.Digest, d.Rows))
		}
	}
	for _, finding := range inconsistencies(v) {
		v.OK = false
		v.Notes = append(v.Notes, "inconsistent: "+finding)
	}
	return v
}

func sameState(a, b admin.NodeDigest) bool { return a.Digest == b.Digest && a.Rows == b.Rows }

// mismatchedNodes lists the nodes that differ from the reference.
func mismatchedNodes(v admin.VerifyResult) (names []string) {
	for _, ref := range v.Nodes {
		if ref.Node != v.Reference {
			continue
		}
		for _, d := range v.Nodes {
			if d.Error == "" && (d.Position != ref.Position || !sameState(d, ref)) {
				names = append(names, d.Node)
			}
		}
	}
	return names
}

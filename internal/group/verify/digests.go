package verify

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/group/peers"
	"repld/internal/kv"
	"repld/internal/operate/admin"
)

// Digests computes the digest of the state at each mark of the log, in the background, and keeps
// the latest. Every node applies the same marks at the same position, so the answers of all nodes
// can be compared.
type Digests struct {
	node   string
	rate   int64       // bytes per second, 0 = unlimited
	Busy   func() bool // reports whether to yield the CPU to clients; may be nil
	logger *slog.Logger

	work  chan queuedMark
	steps atomic.Int64 // see stepCounter

	mu struct {
		sync.Mutex
		installs uint64             // number of calls to Cancel
		abandons uint64             // number of calls to AbandonComparisons
		stop     context.CancelFunc // cancels the latest digest
		running  string             // the mark of the running digest
		percent  float64            // of the running digest
		order    []string
		results  map[string]admin.NodeDigest
		ranges   map[string]kv.RangeDigests
		kept     []*retainedSnapshot
		changed  chan struct{} // closed and replaced with each result
	}
}

// queuedMark is a mark that waits to be digested. installs identifies the generation of the state
// that it belongs to.
type queuedMark struct {
	kv.DigestMark
	installs, abandons uint64
}

// maxDigests limits both the stored results and the queued marks. If the queue is full, the oldest
// mark is dropped.
const maxDigests = 16

func NewDigests(node string, rate int64, logger *slog.Logger) *Digests {
	d := &Digests{node: node, rate: rate, logger: logger, work: make(chan queuedMark, maxDigests)}
	d.mu.results, d.mu.ranges = make(map[string]admin.NodeDigest), make(map[string]kv.RangeDigests)
	d.mu.changed = make(chan struct{})
	return d
}

// OnMark implements kv.Options.OnMark. It must not block the applier.
func (d *Digests) OnMark(m kv.DigestMark) {
	d.mu.Lock()
	w := queuedMark{m, d.mu.installs, d.mu.abandons}
	d.mu.Unlock()
	for {
		select {
		case d.work <- w:
			return
		default:
		}
		select {
		case oldest := <-d.work:
			d.fail(oldest.DigestMark, "too many digests are waiting")
		default: // Run has just dequeued it
		}
	}
}

// Run digests until ctx ends; then it closes the snapshots that are left.
func (d *Digests) Run(ctx context.Context) error {
	for {
		select {
		case m := <-d.work:
			d.digest(ctx, m)
		case <-ctx.Done():
			d.dropSnapshots()
			for {
				select {
				case m := <-d.work:
					m.Snapshot.Close()
				default:
					return nil
				}
			}
		}
	}
}

// reasonReplaced is the error for a mark whose state is being replaced.
const reasonReplaced = "the state is being replaced by a snapshot"

// Cancel aborts all queued and running digests before the state is replaced. The caller must ensure
// that no marks arrive meanwhile.
func (d *Digests) Cancel() {
	d.dropSnapshots()
	d.mu.Lock()
	d.mu.installs++
	if d.mu.stop != nil {
		d.mu.stop()
	}
	d.mu.Unlock()
	for {
		select {
		case w := <-d.work:
			d.fail(w.DigestMark, reasonReplaced)
		default:
			return
		}
	}
}

// AbandonComparisons aborts the digests for [Verifier.Compare], which would keep their snapshots
// after an interrupted caller has gone.
func (d *Digests) AbandonComparisons() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.abandons++
	if isComparison(d.mu.running) {
		d.mu.stop()
	}
}

// registerRunning registers the running digest, or says why it was aborted while it was queued.
func (d *Digests) registerRunning(w queuedMark, stop context.CancelFunc) (aborted string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case w.installs != d.mu.installs:
		return reasonReplaced
	case w.abandons != d.mu.abandons && isComparison(w.ID):
		return "the comparison was abandoned"
	}
	d.mu.stop, d.mu.running = stop, w.ID
	return ""
}

func (d *Digests) unregisterRunning() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.running, d.mu.percent = "", 0
}

func (d *Digests) fail(m kv.DigestMark, why string) {
	_ = m.Snapshot.Close() // nothing was read
	d.storeResult(m.ID, admin.NodeDigest{Node: d.node, Position: m.Position, Error: why})
}

func (d *Digests) digest(ctx context.Context, m queuedMark) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if aborted := d.registerRunning(m, cancel); aborted != "" {
		d.fail(m.DigestMark, aborted)
		return
	}
	defer d.unregisterRunning()
	m.Snapshot.ReportShare(d.setShare)
	r := admin.NodeDigest{Node: d.node, Position: m.Position}
	m.Snapshot.ThrottleWhile(d.Busy)
	sum, ranges, err := m.Snapshot.DigestRanges(stepCounter{ctx, &d.steps}, digestReadRate(m.ID, d.rate))
	if err != nil {
		_ = m.Snapshot.Close() // the result is discarded anyway
		r.Error = fmt.Sprintf("digest state: %v", err)
		if ctx.Err() == nil {
			d.logger.Error("state digest failed", "mark", m.ID, "position", m.Position, "error", err)
		}
	} else {
		r.Digest, r.Rows, r.Bytes = sum.Hash, uint64(sum.Rows), uint64(sum.Bytes)
		d.logger.Info("state digest", "mark", m.ID, "position", m.Position, "digest", sum.Hash, "rows", sum.Rows)
		for _, i := range reportableFindings(m.Snapshot.Inconsistencies()) {
			r.Inconsistent = append(r.Inconsistent, i.String())
		}
		d.retainSnapshot(m, ranges)
	}
	d.storeResult(m.ID, r)
}

func (d *Digests) setShare(share float64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.percent = 100 * share
}

// progress returns the mark of the running digest and how far that has come, or "" and 0.
func (d *Digests) progress() (id string, percent float64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.running, d.mu.percent
}

// rateSeparator separates the name of a mark from the read rate of its digests, in bytes per
// second. The rate is part of the ID because the log carries nothing else from a request. A version
// without this feature treats the whole ID as the name.
const rateSeparator = ";rate="

// digestReadRate returns the read rate for a mark's digests: the rate in its ID, capped at the
// node's own limit.
func digestReadRate(id string, own int64) int64 {
	_, text, _ := strings.Cut(id, rateSeparator)
	rate, err := strconv.ParseInt(text, 10, 64)
	if err != nil || rate <= 0 || (own > 0 && own < rate) {
		return own
	}
	return rate
}

func (d *Digests) storeResult(id string, r admin.NodeDigest) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, known := d.mu.results[id]; !known {
		d.mu.order = append(d.mu.order, id)
	}
	d.mu.results[id] = r
	for len(d.mu.order) > maxDigests {
		delete(d.mu.results, d.mu.order[0])
		delete(d.mu.ranges, d.mu.order[0])
		d.mu.order = d.mu.order[1:]
	}
	close(d.mu.changed)
	d.mu.changed = make(chan struct{})
}

// wait waits for the digest of mark id. It returns errNoDigest if ctx is done first.
func (d *Digests) wait(ctx context.Context, id string) (admin.NodeDigest, error) {
	for {
		d.mu.Lock()
		r, ok := d.mu.results[id]
		changed := d.mu.changed
		d.mu.Unlock()
		if ok {
			return r, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return admin.NodeDigest{}, errNoDigest
		}
	}
}

// errNoDigest means that this node has not yet applied or digested a mark.
var errNoDigest = errors.New("not digested yet")

// handleDigest waits up to digestPoll for the digest of a mark.
func (d *Digests) handleDigest(ctx context.Context, r peers.DigestMarkRequest) (admin.NodeDigest, error) {
	ctx, cancel := context.WithTimeout(ctx, digestPoll)
	defer cancel()
	return d.wait(ctx, r.ID)
}

// digestPoll is how long one call waits for a digest; the caller asks again.
const digestPoll = 2 * time.Second

package history

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/group/peers"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/internal/redis/backend"
	"repld/wal"
)

// Options are what the past is told from.
type Options struct {
	Node    string
	Others  func() []string // all other nodes with data
	FS      vfs.FS
	Aside   string // directory of what was given up
	Log     *wal.Log
	Applied func() wal.Position
	Tenures func() []failover.Tenure // of the epoch file
	Events  *events.Log
	Peers   *peers.Others
	Group   Group
	Logger  *slog.Logger
}

// Group is the group on this node, for a salvage.
type Group interface {
	Active() bool
	// Submit and Unwatch are those of backend.Backend.
	Submit(ctx context.Context, fn func(backend.Sequence) error, done func(wal.LSN, error))
	Unwatch(w *backend.Watcher)
}

// History tells what the log of a node tells people.
type History struct{ o Options }

func New(o Options) *History { return &History{o: o} }

// Epochs lists the epochs of the group; with local only what this node knows. Each node knows from its log which epochs began where, from its epoch file which were granted, and from its journal how
// long its own promotions took; together they know as much as there is.
func (h *History) Epochs(ctx context.Context, local bool) ([]admin.Epoch, error) {
	known := map[wal.Epoch]admin.Epoch{}
	own, err := h.ownHistory()
	if err != nil {
		return nil, err
	}
	merge(known, own)
	var unheard []string
	if !local {
		unheard = h.askOthers(ctx, known)
	}
	out := make([]admin.Epoch, 0, len(known))
	for _, e := range known {
		e.Unheard = unheard
		out = append(out, e)
	}
	slices.SortFunc(out, func(x, y admin.Epoch) int { return int(int64(x.Epoch) - int64(y.Epoch)) })
	return out, nil
}

// askOthers adds what the other nodes know, and returns those that did not answer.
func (h *History) askOthers(ctx context.Context, known map[wal.Epoch]admin.Epoch) (unheard []string) {
	ctx, cancel := context.WithTimeout(ctx, peers.StatusTimeout)
	defer cancel()
	var all sync.WaitGroup
	others := h.o.Others()
	answers, errs := make([][]admin.Epoch, len(others)), make([]error, len(others))
	for i, p := range others {
		all.Go(func() {
			errs[i] = h.o.Peers.Call(ctx, p, peers.PathAdmin+admin.PathHistory+"?local=1", nil, &answers[i])
		})
	}
	all.Wait()
	for i, p := range others {
		merge(known, answers[i])
		if errs[i] != nil {
			unheard = append(unheard, p)
		}
	}
	return unheard
}

// sources of an epoch, from the best.
const (
	FromLog     = "log"
	fromJournal = "journal"
	fromTenure  = "tenure"
)

// merge adds what more is known. What a log says is the history; the others only fill in.
func merge(known map[wal.Epoch]admin.Epoch, more []admin.Epoch) {
	rank := map[string]int{FromLog: 2, fromJournal: 1}
	for _, e := range more {
		have, ok := known[e.Epoch]
		if !ok {
			known[e.Epoch] = e
			continue
		}
		if rank[e.Source] > rank[have.Source] {
			have, e = e, have
		}
		if have.Holder == e.Holder {
			have.Millis = max(have.Millis, e.Millis)
			have.Records = max(have.Records, e.Records)
			if have.Time.IsZero() {
				have.Time = e.Time
			}
			if have.Reason == "" {
				have.Reason = e.Reason
			}
		}
		known[e.Epoch] = have
	}
}

// ownHistory is what this node knows by itself.
func (h *History) ownHistory() ([]admin.Epoch, error) {
	known := map[wal.Epoch]admin.Epoch{}
	logged, err := h.loggedEpochs()
	if err != nil {
		return nil, err
	}
	merge(known, logged)
	merge(known, h.journalEpochs())
	for _, t := range h.o.Tenures() {
		merge(known, []admin.Epoch{{Epoch: t.Epoch, Holder: t.Holder, Sync: t.Sync, Source: fromTenure}})
	}
	out := make([]admin.Epoch, 0, len(known))
	for _, e := range known {
		out = append(out, e)
	}
	return out, nil
}

// journalEpochs are this node's own promotions.
func (h *History) journalEpochs() []admin.Epoch {
	var out []admin.Epoch
	all, _ := h.o.Events.Since(0, 0)
	for _, e := range all {
		if e.Kind != events.Role || e.Text("new") != admin.RoleActive {
			continue
		}
		var epoch wal.Epoch
		var took float64
		_, _ = fmt.Sscan(e.Text("epoch"), &epoch) // 0 is dropped below
		_, _ = fmt.Sscan(e.Text("took_ms"), &took)
		if epoch > 0 {
			out = append(out, admin.Epoch{Epoch: epoch, Holder: h.o.Node, Time: e.Time, Reason: e.Text("reason"), Millis: took, Source: fromJournal})
		}
	}
	return out
}

// maxEpochs bounds how many epochs of the log are shown, the newest.
const maxEpochs = 1000

// loggedEpochs are those that the log knows, the newest first: it remembers where they began for longer than it has their records.
func (h *History) loggedEpochs() ([]admin.Epoch, error) {
	all, err := h.o.Log.Epochs()
	if err != nil {
		return nil, fmt.Errorf("history: %w", err)
	}
	end := all.End.LSN
	var out []admin.Epoch
	for _, o := range slices.Backward(all.List) {
		if len(out) == maxEpochs {
			return out, nil
		}
		e, err := h.openingOf(o)
		if err != nil {
			return out, fmt.Errorf("history: %w", err)
		}
		e.Records = uint64(end - o.After.LSN)
		out = append(out, e)
		end = o.After.LSN
	}
	if start := h.o.Log.Start(); end > start.LSN { // the log begins within an epoch whose beginning nobody remembers
		f, err := h.o.Log.FrameAt(end)
		if errors.Is(err, wal.ErrTrimmed) {
			return out, nil // meanwhile
		}
		if err != nil {
			return out, fmt.Errorf("history: %w", err)
		}
		out = append(out, admin.Epoch{Epoch: f.Epoch, Records: uint64(end - start.LSN), Source: FromLog})
	}
	return out, nil
}

// openingOf describes an epoch by its first record, if the log still has that.
func (h *History) openingOf(o wal.Opening) (admin.Epoch, error) {
	e := admin.Epoch{Epoch: o.First.Epoch, Source: FromLog}
	f, err := h.o.Log.FrameAt(o.After.LSN + 1)
	if errors.Is(err, wal.ErrTrimmed) {
		return e, nil
	}
	if err != nil {
		return e, err
	}
	return e, f.Each(func(r wal.Record) error {
		if r.LSN != f.First || r.Kind != wal.KindEpochStart {
			return nil
		}
		var s wal.EpochStart
		if err := json.Unmarshal(r.Payload, &s); err != nil {
			return fmt.Errorf("record %d: %w", r.LSN, err)
		}
		e.Holder, e.Reason, e.From, e.Sync, e.LostFrom, e.LostTo = s.Holder, s.Reason, s.Previous, s.Sync, s.LostFrom, s.LostTo
		e.Start, e.Time = r.LSN, f.Time.Round(time.Millisecond)
		return nil
	})
}

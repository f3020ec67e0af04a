package history

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"repld/failover"
	"repld/internal/group/peers"
	"repld/internal/group/restore/rules"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/wal"
)

// Options hold the dependencies of a History.
type Options struct {
	Node    string
	Others  func() []string // returns the other data nodes
	Log     *wal.Log
	Tenures func() []failover.Tenure // from the epoch file
	Events  *events.Log
	Peers   *peers.Client
}

// History answers operators' queries about a node's log.
type History struct{ o Options }

func New(o Options) *History { return &History{o: o} }

// Epochs lists the group's epochs, merged from all nodes unless local is set. Each node contributes
// the epoch boundaries from its log, the grants from its epoch file, and the durations of its own
// promotions from its journal.
func (h *History) Epochs(ctx context.Context, local bool) ([]admin.Epoch, error) {
	known := map[wal.Epoch]admin.Epoch{}
	own, err := h.localEpochs()
	if err != nil {
		return nil, err
	}
	mergeEpochs(known, own)
	var unreachable []string
	if !local {
		unreachable = h.mergePeerEpochs(ctx, known)
	}
	out := make([]admin.Epoch, 0, len(known))
	for _, e := range known {
		e.Unreachable = unreachable
		out = append(out, e)
	}
	slices.SortFunc(out, func(x, y admin.Epoch) int { return int(int64(x.Epoch) - int64(y.Epoch)) })
	markRestores(out)
	return out, nil
}

// markRestores finds the restores in a sorted list. They skip [rules.EpochGap] epochs. A promotion
// with data loss can too, but it serves in a multiple of that number ([failover.DataLossEpoch]).
func markRestores(epochs []admin.Epoch) {
	var before admin.Epoch
	for i := range epochs {
		e := &epochs[i]
		last := max(before.Epoch, e.From.Epoch)
		followsReserved := before.Restored && before.Source == fromTenure
		forced := e.Source != fromTenure && e.Epoch%rules.EpochGap == 0
		e.Restored = followsReserved || (last > 0 && e.Epoch >= last+rules.EpochGap && !forced)
		before = *e
		before.Restored = e.Restored && !followsReserved
	}
}

// mergePeerEpochs merges the other nodes' epochs into known and returns the nodes that did not
// respond.
func (h *History) mergePeerEpochs(ctx context.Context, known map[wal.Epoch]admin.Epoch) (unreachable []string) {
	ctx, cancel := context.WithTimeout(ctx, h.o.Peers.Timeouts.Status())
	defer cancel()
	var all sync.WaitGroup
	others := h.o.Others()
	answers, errs := make([][]admin.Epoch, len(others)), make([]error, len(others))
	for i, p := range others {
		all.Go(func() {
			errs[i] = h.o.Peers.Call(ctx, p, peers.PathAdmin+admin.EpochHistory.URL(admin.Scope{Local: true}), nil, &answers[i])
		})
	}
	all.Wait()
	for i, p := range others {
		mergeEpochs(known, answers[i])
		if errs[i] != nil {
			unreachable = append(unreachable, p)
		}
	}
	return unreachable
}

// Sources of information about an epoch, most authoritative first.
const (
	FromLog     = "log"
	fromJournal = "journal"
	fromTenure  = "tenure"
)

// mergeEpochs adds more to known. The log is authoritative; other sources only fill in missing
// fields.
func mergeEpochs(known map[wal.Epoch]admin.Epoch, more []admin.Epoch) {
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

// localEpochs returns the epochs known to this node.
func (h *History) localEpochs() ([]admin.Epoch, error) {
	known := map[wal.Epoch]admin.Epoch{}
	logged, err := h.loggedEpochs()
	if err != nil {
		return nil, err
	}
	mergeEpochs(known, logged)
	mergeEpochs(known, h.journalEpochs())
	for _, t := range h.o.Tenures() {
		mergeEpochs(known, []admin.Epoch{{Epoch: t.Epoch, Holder: t.Holder, Sync: t.Sync, Source: fromTenure}})
	}
	out := make([]admin.Epoch, 0, len(known))
	for _, e := range known {
		out = append(out, e)
	}
	return out, nil
}

// journalEpochs returns this node's own promotions from the event journal.
func (h *History) journalEpochs() []admin.Epoch {
	var out []admin.Epoch
	all, _ := h.o.Events.Since(0, 0)
	for _, e := range all {
		if e.Kind != events.Role || e.AttrText("new") != admin.RoleActive {
			continue
		}
		var epoch wal.Epoch
		var took float64
		_, _ = fmt.Sscan(e.AttrText("epoch"), &epoch) // 0 is dropped below
		_, _ = fmt.Sscan(e.AttrText("took_ms"), &took)
		if epoch > 0 {
			out = append(out, admin.Epoch{Epoch: epoch, Holder: h.o.Node, Time: e.Time, Reason: e.AttrText("reason"), Millis: took, Source: fromJournal})
		}
	}
	return out
}

// maxEpochs limits the epochs listed from the log. The newest are kept.
const maxEpochs = 1000

// loggedEpochs returns the epochs known to the log, newest first. The log retains epoch boundaries
// longer than the records.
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
		e, err := h.describeEpoch(o)
		if err != nil {
			return out, fmt.Errorf("history: %w", err)
		}
		e.Records = uint64(end - o.After.LSN)
		out = append(out, e)
		end = o.After.LSN
	}
	if start := h.o.Log.Start(); end > start.LSN {
		// The log starts inside an epoch whose boundary is not recorded.
		f, err := h.o.Log.FrameAt(end)
		if errors.Is(err, wal.ErrTrimmed) {
			return out, nil // trimmed concurrently
		}
		if err != nil {
			return out, fmt.Errorf("history: %w", err)
		}
		out = append(out, admin.Epoch{Epoch: f.Epoch, Records: uint64(end - start.LSN), Source: FromLog})
	}
	return out, nil
}

// describeEpoch describes an epoch, using its first record if the log still has it.
func (h *History) describeEpoch(o wal.EpochBoundary) (admin.Epoch, error) {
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

package origin

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"repld/failover"
	"repld/wal"
)

// History describes a node's log to a peer that is about to discard records in order to follow it.
type History struct {
	Node      string             `json:"node"`
	ID        failover.ClusterID `json:"id"`
	Epochs    wal.Epochs         `json:"epochs"`
	Consented []wal.Epoch        `json:"consented"` // see Record
}

// AlarmConflict is raised while a node keeps committed records that its source lacks. Its text is
// the error of [CheckDiscard].
const AlarmConflict = "history-conflict"

// CheckDiscard returns an error if replacing own by next would drop a committed record without
// consent (R23). common is the last LSN found in both logs, or 0 if none was found.
func CheckDiscard(own, next History, committed, common wal.LSN) error {
	a, b := HistoryClaim{Node: own.Node, ID: own.ID}, HistoryClaim{Node: next.Node, ID: next.ID}
	if err := checkCompatible(a, b); err != nil {
		return err
	}
	if common == 0 {
		common = cmp.Or(own.Epochs.Common(next.Epochs), commonInFirstEpoch(own.Epochs, next.Epochs))
	}
	switch {
	case committed <= common, next.AllowedLossAfter(own.Epochs.End.Epoch):
		return nil
	case common == 0 && !coversLastEpoch(own.Epochs, next.Epochs):
		// Logs of the first release do not record their trimmed epochs, so a standby that is only
		// behind has no proof. Its log and state are both saved before they are replaced (R9).
		return nil
	}
	return fmt.Errorf("node %s keeps its data and does not follow %s: that node lacks the "+
		"committed records %d to %d, and data loss was not allowed. %s",
		a, b, common+1, committed, reseedAdvice)
}

// commonInFirstEpoch returns the last LSN that both logs have of the epoch in which own begins, or
// 0 if next does not list the end of that epoch. A log seeded from a backup lacks the start of its
// first epoch.
func commonInFirstEpoch(own, next wal.Epochs) wal.LSN {
	end := own.End
	if len(own.List) > 0 {
		end = own.List[0].After
	}
	for _, opening := range next.List {
		if opening.After.Epoch == end.Epoch {
			return min(end.LSN, opening.After.LSN)
		}
	}
	return 0
}

// Omits reports whether h went past epoch before it reached committed, without consent to data
// loss.
func (h History) Omits(epoch wal.Epoch, committed wal.LSN) bool {
	return !h.AllowedLossAfter(epoch) && slices.ContainsFunc(h.Epochs.List, func(b wal.EpochBoundary) bool {
		return b.After.Epoch <= epoch && epoch < b.First.Epoch && b.After.LSN < committed
	})
}

// AllowedLossAfter reports whether the promotion that took h past epoch had consent to data loss. A
// later consent was about other records, and counts only if h no longer lists that promotion.
func (h History) AllowedLossAfter(epoch wal.Epoch) bool {
	for _, opening := range h.Epochs.List {
		if opening.After.Epoch <= epoch && epoch < opening.First.Epoch {
			return slices.Contains(h.Consented, opening.First.Epoch)
		}
	}
	return slices.ContainsFunc(h.Consented, func(e wal.Epoch) bool { return e > epoch })
}

// coversLastEpoch reports whether next would list the last epoch of own if it contained that epoch.
func coversLastEpoch(own, next wal.Epochs) bool {
	if len(own.List) == 0 { // seeded from a backup: only the number of the epoch is known
		return slices.ContainsFunc(next.List, func(o wal.EpochBoundary) bool {
			return o.After.Epoch < own.End.Epoch && own.End.Epoch < o.First.Epoch
		})
	}
	return len(next.List) > 0 && next.List[0].After.LSN <= own.List[len(own.List)-1].After.LSN
}

// History describes log, which is this node's. The epochs of a damaged log are left out.
func (g *Guard) History(log *wal.Log) History {
	epochs, err := log.Epochs()
	if err != nil {
		epochs = wal.Epochs{End: log.Durable()}
	}
	h := History{Node: g.o.Node, ID: g.o.Members.Get().Cluster, Epochs: epochs}
	for _, opening := range slices.Backward(epochs.List) {
		frame, err := log.FrameAt(opening.First.LSN)
		if errors.Is(err, wal.ErrTrimmed) {
			break
		}
		if err == nil && allowsDataLoss(frame) { // an unreadable frame shows no consent
			h.Consented = append(h.Consented, frame.Epoch)
		}
	}
	h.Consented = append(h.Consented, g.Record().Consented...)
	return h
}

// RecordConsentInFrames records any consent in the frames after from, so that it outlasts log
// trimming.
func (g *Guard) RecordConsentInFrames(from wal.Position, frames []*wal.Frame) error {
	epoch := from.Epoch
	for _, f := range frames {
		if f.Epoch != epoch && allowsDataLoss(f) {
			if err := g.RecordLossConsent(f.Epoch); err != nil {
				return err
			}
		}
		epoch = f.Epoch
	}
	return nil
}

// RecordLossConsent records that epochs of this history began with consent to data loss.
func (g *Guard) RecordLossConsent(epochs ...wal.Epoch) error {
	return g.Update(func(r *Record) {
		all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(r.Consented, epochs))))
		r.Consented = all[max(0, len(all)-maxConsents):]
	})
}

// allowsDataLoss reports whether a frame begins an epoch with consent to data loss.
func allowsDataLoss(f *wal.Frame) bool {
	var start wal.EpochStart
	err := f.Each(func(r wal.Record) error {
		if r.Kind != wal.KindEpochStart {
			return nil
		}
		return json.Unmarshal(r.Payload, &start)
	})
	return err == nil && (start.LostFrom != 0 || start.CutAt != 0)
}

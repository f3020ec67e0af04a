package verify

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"repld/internal/base/doze"
	"repld/internal/operate/events"
	"repld/wal"
)

const (
	alarmChain   = "history-differs-"
	compareHeads = time.Second // how often, at most
)

// CompareHeads compares the ends of the peers' logs as their heartbeats say them, (epoch, LSN, chain hash), with this log, until ctx ends. It runs apart from the heartbeats: finding a place in the
// log may read a segment, and they do not wait.
func (v *Verifier) CompareHeads(ctx context.Context) error {
	t := v.o.Bell.Ticker(compareHeads, doze.Seldom)
	defer t.Stop()
	last := map[string]wal.Position{} // compared already
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return nil
		}
		for _, peer := range v.o.Others() {
			if at, heard := v.o.Head(peer); heard && last[peer] != at {
				last[peer] = at
				v.compareHead(peer, at)
			}
		}
	}
}

// compareHead: one LSN of one epoch with two hashes cannot be, because who holds an epoch writes an LSN once (R2). Suffixes of different epochs are another matter, which the peers
// settle when they meet on a log stream (R9, R15). A head that this log does not reach is compared by the other side.
func (v *Verifier) compareHead(peer string, theirs wal.Position) {
	if theirs.LSN == 0 || theirs.LSN > v.o.Store.Log.End().LSN || theirs.LSN <= v.o.Store.Log.Start().LSN {
		return
	}
	ours, err := v.o.Store.Log.PositionAt(theirs.LSN)
	if err != nil || ours.LSN != theirs.LSN || ours.Epoch != theirs.Epoch {
		return
	}
	alarm := alarmChain + peer
	if ours.Hash == theirs.Hash {
		v.o.Alarms.Clear(alarm)
		return
	}
	if v.o.Alarms.Get(alarm) == "" {
		v.o.Logger.Error("log hash differs from a peer's at the same position", "peer", peer, "theirs", theirs, "ours", ours)
		v.o.Events.Record(events.Verified, "log hash differs from a peer's at the same position", slog.String("peer", peer), slog.Any("theirs", theirs), slog.Any("ours", ours), slog.Bool("ok", false))
	}
	v.o.Alarms.Raise(alarm, fmt.Sprintf("the log of %s differs from this node's: %s there, %s here. Keep both data directories, and run replctl verify DIR on each to find the damaged one", peer, theirs, ours))
}

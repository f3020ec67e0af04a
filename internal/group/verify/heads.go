package verify

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"repld/internal/base/quiesce"
	"repld/internal/operate/events"
	"repld/wal"
)

const (
	alarmChain        = "history-differs-"
	headCheckInterval = time.Second
)

// WatchPeerLogHashes compares the log positions (epoch, LSN, chain hash) in the peers' heartbeats
// with the local log until ctx is done. It runs on its own goroutine, because a log lookup may read
// a segment and must not delay heartbeats.
func (v *Verifier) WatchPeerLogHashes(ctx context.Context) error {
	t := v.o.Quiescence.Ticker(headCheckInterval, quiesce.Interval)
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
				v.checkPeerLogHash(peer, at)
			}
		}
	}
}

// checkPeerLogHash raises an alarm if a peer has a different hash at the same LSN and epoch. That
// must never happen, because the holder of an epoch writes each LSN once (R2). Suffixes from
// different epochs are normal and are resolved by the log stream handshake (R9, R15). A position
// beyond the local log is checked by the peer.
func (v *Verifier) checkPeerLogHash(peer string, theirs wal.Position) {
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

package failover

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"repld/wal"
)

// Record is the content of the token, the group's leader lock: the current epoch and its holder.
// Rev counts changes from 1. The zero Record is that of a group that has never had an active.
type Record struct {
	Epoch  wal.Epoch   `json:"epoch"`
	Holder string      `json:"holder"`
	Sync   wal.SyncSet `json:"sync"`
	Reason string      `json:"reason"`
	Time   time.Time   `json:"time"`
	Rev    uint64      `json:"rev"`
	// History lists up to MaxTenures tenures before Epoch, in ascending order. A promotion that is
	// interrupted after taking the token thus cannot hide the sync sets of older writes from the
	// next one (R6). Forgotten is the highest epoch that was dropped.
	History   []Tenure  `json:"history,omitempty"`
	Forgotten wal.Epoch `json:"forgotten,omitempty"`
}

// Anew returns the record with which node reinitializes a token store whose content is lost. seen
// is the highest epoch that node knows. Other nodes may have advanced beyond it, so the record uses
// a block of epochs reserved for node (R2). The earlier sync sets are unknown, so the next
// promotion requires consent to data loss (R5).
func Anew(node string, nodes []string, seen wal.Epoch, reason string, now time.Time) Record {
	e := reservedEpoch(node, nodes, seen, dataLossEpochBlock)
	return Record{Epoch: e, Holder: node, Reason: reason, Time: now, Forgotten: e - 1}
}

// Store stores the token. Implementations are safe for concurrent use, and behave the same whether
// callers share one Store or open the same location several times. tokentest.Run checks that.
type Store interface {
	// Load returns the current record, the zero Record if there is none yet.
	Load(ctx context.Context) (Record, error)
	// CompareAndSet durably replaces the record at revision rev with next, and returns it with its
	// new Rev. If the revision differs, or next would lower the epoch or give it a second holder,
	// CompareAndSet returns the current record and an error that matches ErrConflict. After any
	// other error the outcome is unknown.
	CompareAndSet(ctx context.Context, rev uint64, next Record) (Record, error)
	// Watch blocks until the revision exceeds after, and returns the newest locally known record.
	// The result may briefly lag behind Load.
	Watch(ctx context.Context, after uint64) (Record, error)
	// Shared reports whether all nodes of the cluster see the same token here.
	Shared() bool
}

// Advance validates a CompareAndSet. Every Store must apply it at the point where the record
// changes. It checks that the revision matches, the epoch does not decrease and the epoch keeps its
// holder, and it preserves tenures that the caller does not know. It returns the record to store,
// or ErrConflict or ErrInvalid.
func Advance(cur Record, rev uint64, next Record) (Record, error) {
	switch {
	case cur.Rev != rev:
		return Record{}, fmt.Errorf("token: %w: revision is %d, not %d", ErrConflict, cur.Rev, rev)
	case next.Epoch < cur.Epoch:
		return Record{}, fmt.Errorf("token: %w: epoch %d is below %d", ErrConflict, next.Epoch, cur.Epoch)
	case next.Epoch == cur.Epoch && next.Holder != cur.Holder:
		return Record{}, fmt.Errorf("token: %w", &ConflictError{Epoch: cur.Epoch, Holder: cur.Holder, Other: next.Holder})
	case next.Epoch == 0 || next.Holder == "":
		return Record{}, fmt.Errorf("token: %w: epoch %d held by %q", ErrInvalid, next.Epoch, next.Holder)
	}
	next.Rev = rev + 1
	next.History, next.Forgotten = mergeHistory(cur, next)
	return next, nil
}

// mergeHistory merges both histories and cur's own tenure. It returns the tenures below next's
// epoch in ascending order, each with its newest sync set.
func mergeHistory(cur, next Record) ([]Tenure, wal.Epoch) {
	all := slices.Concat(next.History, cur.History, []Tenure{{Epoch: cur.Epoch, Holder: cur.Holder, Sync: cur.Sync}})
	all = slices.DeleteFunc(all, func(t Tenure) bool { return t.Epoch == 0 || t.Epoch >= next.Epoch })
	slices.SortStableFunc(all, func(a, b Tenure) int {
		return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.Holder, b.Holder), cmp.Compare(b.Sync.Version, a.Sync.Version))
	})
	all = slices.CompactFunc(all, func(a, b Tenure) bool { return a.Epoch == b.Epoch && a.Holder == b.Holder })
	forgotten := max(cur.Forgotten, next.Forgotten)
	if extra := len(all) - MaxTenures; extra > 0 {
		forgotten = max(forgotten, all[extra-1].Epoch)
		all = slices.Delete(all, 0, extra)
	}
	return all, forgotten
}

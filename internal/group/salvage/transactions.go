package salvage

import (
	"context"
	"slices"

	"repld/internal/kv"
	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
	"repld/internal/operate/admin"
	"repld/wal"
)

// maxTransactionKeys limits each list of an [admin.SalvageTransaction].
const maxTransactionKeys = 8

// Reasons of an [admin.SalvageKey].
const (
	reasonNotSelected = "not selected"
	reasonNotRepeated = "not repeated"
)

// noteUnapplied remembers a key of which the salvage leaves out some or all changes.
func (s *job) noteUnapplied(k *netEffect) {
	if c := s.connections.of(k.Name); c != nil {
		c.isWritten = c.isWritten || k.changesState() || k.salvaged || k.maybeSalvaged
	}
	switch {
	case k.verdict == admin.SalvageConflict && !k.salvaged:
		s.conflicts.add(k.Name)
	case k.verdict == admin.SalvageExpired && k.touched && k.current.Type != 0:
		s.outlived.add(k.Name)
	case k.entry.Type == kv.TypeStream && (k.verdict == admin.SalvageApply || k.salvaged):
		s.streams.add(k.Name)
	}
}

// reportPartialTransactions adds the records to the result of which the salvage applies some
// changes and skips others. That takes --resolve, a client's write during the salvage of a large
// [component], or a change that needs no write.
func (s *job) reportPartialTransactions(ctx context.Context) error {
	skipsKeys := len(s.conflicts)+len(s.outlived)+len(s.streams) > 0 || s.except != nil || s.req.Keys != "*"
	if !skipsKeys && len(s.libraries) == 0 && !s.flushes && !slices.Contains(s.swapped[:], true) {
		return nil
	}
	r, withConflict := &s.result, 0
	return s.eachRecord(ctx, func(record wal.Record, changes keychange.Record) {
		if len(changes.Keys)+len(changes.Libraries)+len(changes.Databases) < 2 || isRemoval(changes) {
			return
		}
		x, hasConflict := s.describeTransaction(record.LSN, changes)
		if x.Applied == nil || x.Skipped == nil {
			return
		}
		r.Partial++
		at := len(r.Transactions)
		if hasConflict {
			at = min(at, withConflict)
			withConflict++
		}
		r.Transactions = slices.Insert(r.Transactions, at, x)
		r.Transactions = r.Transactions[:min(len(r.Transactions), s.req.Limit)]
	})
}

func (s *job) describeTransaction(
	lsn wal.LSN, changes keychange.Record,
) (x admin.SalvageTransaction, hasConflict bool) {
	x.LSN = lsn
	add := func(part admin.SalvageKey) {
		hasConflict = hasConflict || part.Reason == admin.SalvageConflict
		list := &x.Applied
		if part.Reason != "" {
			list = &x.Skipped
		}
		if len(*list) < maxTransactionKeys {
			*list = append(*list, part)
		} else {
			x.More++
		}
	}
	for _, e := range changes.Databases {
		part := admin.SalvageKey{Op: "flush", Database: max(e.Database, 0), Reason: reasonNotRepeated}
		if e.Op == layout.OpSwap {
			part.Op = "swap"
		}
		add(part)
	}
	for _, k := range changes.Keys {
		if !k.Expired && !k.Evicted { // no client has asked for that
			add(admin.SalvageKey{Database: k.Database, Key: shortKey(k.Key), Reason: s.whySkipped(k)})
		}
	}
	for _, l := range changes.Libraries {
		part := admin.SalvageKey{Op: "function", Key: l.Name}
		if last := s.libraries[l.Name]; s.req.Keys != "*" {
			part.Reason = reasonNotSelected
		} else if last != nil && !last.applied {
			part.Reason = admin.SalvageConflict
		}
		add(part)
	}
	return x, hasConflict
}

// whySkipped returns why the salvage lacks a change, or "" if it has it.
func (s *job) whySkipped(k *keychange.Key) string {
	isRemoved := func(e layout.Effect) bool { return e.Op == layout.OpDelete }
	switch {
	case s.excludesKey(k):
		return "excluded"
	case !s.selectsKey(k.Name):
		return reasonNotSelected
	case s.conflicts.has(k.Name), s.connections.of(k.Name).isUnwritten(): // even if unchanged
		return admin.SalvageConflict
	case s.outlived.has(k.Name):
		return admin.SalvageExpired
	case s.streams.has(k.Name) && (k.Groups || k.RangeRemoved || slices.ContainsFunc(k.Elements, isRemoved)):
		return reasonNotRepeated
	}
	return ""
}

// shortKey cuts a key to the length that a result shows.
func shortKey(key string) string { return key[:min(len(key), 256)] }

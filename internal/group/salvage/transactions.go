package salvage

import (
	"context"
	"slices"

	"repld/internal/kv/keychange"
	"repld/internal/operate/admin"
	"repld/wal"
)

// maxTransactionKeys limits each list of an [admin.SalvageTransaction].
const maxTransactionKeys = 8

// reportPartialTransactions adds the records to the result of which the salvage applies some keys
// and skips others. It decides on each key alone, so it can write half of a transfer.
func (s *job) reportPartialTransactions(ctx context.Context) error {
	if len(s.conflicts) == 0 && s.except == nil && s.req.Keys == "*" {
		return nil
	}
	r, withConflict := &s.result, 0
	return s.eachRecord(ctx, func(record wal.Record, changes keychange.Record) {
		if len(changes.Keys) < 2 || isRemoval(changes) {
			return
		}
		x, hasConflict := s.describeTransaction(record.LSN, changes.Keys)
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
	lsn wal.LSN, keys []*keychange.Key,
) (x admin.SalvageTransaction, hasConflict bool) {
	x.LSN = lsn
	for _, k := range keys {
		key := admin.SalvageKey{Database: k.Database, Key: shortKey(k.Key)}
		list := &x.Skipped
		switch {
		case k.Expired || k.Evicted: // no client has asked for that
			continue
		case s.excludesKey(k):
			key.Reason = "excluded"
		case !s.selectsKey(k.Name):
			key.Reason = "not selected"
		case s.conflicts.has(k.Name):
			key.Reason = admin.SalvageConflict
			hasConflict = true
		default:
			list = &x.Applied
		}
		if len(*list) < maxTransactionKeys {
			*list = append(*list, key)
		} else {
			x.More++
		}
	}
	return x, hasConflict
}

// shortKey cuts a key to the length that a result shows.
func shortKey(key string) string { return key[:min(len(key), 256)] }

package salvage

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"repld/internal/kv"
	"repld/internal/kv/keychange"
	"repld/internal/kv/layout"
	"repld/wal"
)

// unsalvagedReply replaces the result of a write that is missing. Its own reply would acknowledge
// it, and a retry that ran would repeat it once its conflicts are resolved.
const unsalvagedReply = "-ERR a rollback has undone this write, and salvage has left it as a conflict\r\n"

// savedResult is the reply of a REPLD.ONCE.
type savedResult struct {
	id []byte
	kv.Result
}

// resultsOf returns the results that a record of the suffix saves, unless they have expired.
func (s *job) resultsOf(r wal.Record) (results []savedResult) {
	parsed, _ := layout.Parse(r.Kind, r.Payload) // the record has been decoded before
	for rest := parsed.Ops; len(rest) > 0 && !s.inOtherRange; {
		var op layout.Operation
		op, rest, _ = layout.NextOperation(rest)
		if op.Kind != layout.KindSet || layout.RowClass(op.Key[0]) != layout.RowResult {
			continue
		}
		id := op.Key[1:]
		result, err := layout.DecodeResult(op.Value)
		if err == nil && !kv.IsReservedResultID(id) && !layout.ExpiredAt(result.ExpireAt, s.now.UnixMilli()) {
			result.Reply = bytes.Clone(result.Reply)
			results = append(results, savedResult{bytes.Clone(id), result})
		}
	}
	return results
}

// salvageResults saves the results of the suffix again, unless only some keys are asked for. A
// client that has missed its reply would otherwise repeat a write that is salvaged.
func (s *job) salvageResults(ctx context.Context) error {
	if !s.hasResults || !s.req.Apply || s.req.Keys != "*" {
		return nil
	}
	var failed error
	var batch []savedResult
	size := 0
	isConflict := func(k *keychange.Key) bool { return s.conflicts.has(k.Name) }
	err := s.eachRecord(ctx, func(r wal.Record, changes keychange.Record) {
		if failed != nil {
			return
		}
		for _, result := range s.resultsOf(r) {
			if len(result.Reply) > 0 && slices.ContainsFunc(changes.Keys, isConflict) {
				result.Reply = append(result.Reply[:1], unsalvagedReply...) // after its protocol
			}
			batch = append(batch, result)
			size += len(result.Reply)
		}
		if len(batch) >= salvageKeys || size >= salvageBytes {
			failed = s.saveResults(ctx, batch)
			batch, size = nil, 0
		}
	})
	if err := cmp.Or(failed, err); err != nil {
		return err
	}
	return s.saveResults(ctx, batch)
}

// saveResults leaves alone the ids that clients have used in the new history.
func (s *job) saveResults(ctx context.Context, results []savedResult) error {
	_, err := s.runTxn(ctx, func(t *kv.Txn) error {
		for _, r := range results {
			old, isUsed, err := t.IdempotentResult(r.id)
			wasMissing := len(old.Reply) > 0 && string(old.Reply[1:]) == unsalvagedReply
			if err == nil && (!isUsed || wasMissing) {
				err = t.PutIdempotentResult(r.id, r.Result)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	return err
}

package kv

import (
	"bytes"
	"time"

	"repld/internal/kv/layout"
	"repld/wal"
)

// The saved replies of forwarded commands are results with reserved ids, so older programs read,
// verify and expire them like any other. Result.Hash holds a stamp. The watermark is one more such
// result, whose Hash is above the stamp of every saved reply that has expired.
const (
	reservedPrefix  = "\x00repld:"
	replyPrefix     = reservedPrefix + "r"
	watermarkID     = reservedPrefix + "w"
	watermarkExpiry = 253402128000000 // 9999-12-30: tools can still print it as a date
)

// IsReservedResultID reports whether a client must not use id for a result.
func IsReservedResultID(id []byte) bool { return bytes.HasPrefix(id, []byte(reservedPrefix)) }

// SaveReply records that the command called name was executed, for at least keep. A reply longer
// than MaxReplyBytes is saved as empty.
func (t *Txn) SaveReply(name string, reply []byte, stamp wal.LSN, keep time.Duration) error {
	if len(reply) > MaxReplyBytes {
		reply = nil
	}
	r := Result{ExpireAt: t.nowMs + keep.Milliseconds(), Hash: uint64(stamp), Reply: reply}
	return t.PutIdempotentResult([]byte(replyPrefix+name), r)
}

// SavedReply returns a copy of what SaveReply has saved.
func (t *Txn) SavedReply(name string) (reply []byte, ok bool, err error) {
	r, ok, err := t.IdempotentResult([]byte(replyPrefix + name))
	return bytes.Clone(r.Reply), ok, err
}

// RepliesKeptSince reports whether every reply that was saved with this stamp or a higher one is
// still there. Only then does a missing reply prove that none was saved. The answer is right for
// any choice of stamps; a recently committed LSN makes it true for as long as replies are kept.
func (t *Txn) RepliesKeptSince(stamp wal.LSN) (bool, error) {
	watermark, _, err := t.IdempotentResult([]byte(watermarkID))
	return watermark.Hash <= uint64(stamp), err
}

// raiseReplyWatermark is called when the result of id expires.
func (t *Txn) raiseReplyWatermark(id []byte, expired Result) error {
	if !bytes.HasPrefix(id, []byte(replyPrefix)) {
		return nil
	}
	old, present, err := t.IdempotentResult([]byte(watermarkID))
	if err != nil || old.Hash > expired.Hash {
		return err
	}
	next := Result{ExpireAt: watermarkExpiry, Hash: expired.Hash + 1}
	if !present || old.ExpireAt != next.ExpireAt {
		return t.PutIdempotentResult([]byte(watermarkID), next)
	}
	// The row in the expiry index stays as it is.
	row := layout.ResultRow([]byte(watermarkID))
	t.payload.AppendResultOp(layout.KindSet, row, layout.AppendResult(nil, next))
	t.results = append(t.results, txnResult{id: watermarkID, result: next})
	return nil
}

package layout

import (
	"encoding/binary"
	"fmt"
)

// Result is what a write with an id was answered, kept so that a repetition of it is answered the same instead of being executed again. It is put in the
// same record as the write's effects, so that both survive or neither.
type Result struct {
	ExpireAt int64  // unix milliseconds, never 0: from then on it may be dropped
	Hash     uint64 // of the command: another command under the same id is a mistake
	Reply    []byte
}

const (
	// MaxIDBytes is the longest id.
	MaxIDBytes = 256
	// MaxReplyBytes is the longest reply that is kept.
	MaxReplyBytes = 1 << 20

	resultVersion = 1
	resultHead    = 1 + 8 + 8
)

// OnceOp writes one operation; value nil means that the kind has none.
func (p *Payload) OnceOp(kind byte, key, value []byte) {
	p.op(kind, len(key))
	p.Buf = append(p.Buf, key...)
	if value != nil {
		p.Buf = binary.AppendUvarint(p.Buf, uint64(len(value)))
		p.Buf = append(p.Buf, value...)
	}
}

func OnceRow(id []byte) []byte { return append([]byte{byte(RowOnce)}, id...) }

func OnceExpiryRow(expireAt int64, id []byte) []byte {
	b := binary.BigEndian.AppendUint64([]byte{byte(RowOnceExpiry)}, uint64(expireAt))
	return append(b, id...)
}

func AppendResult(b []byte, r Result) []byte {
	b = append(b, resultVersion)
	b = binary.BigEndian.AppendUint64(b, uint64(r.ExpireAt))
	b = binary.BigEndian.AppendUint64(b, r.Hash)
	return append(b, r.Reply...)
}

// DecodeResult splits the value of a RowOnce row; Reply aliases b.
func DecodeResult(b []byte) (Result, error) {
	switch {
	case len(b) > 0 && b[0] != resultVersion:
		return Result{}, fmt.Errorf("result of an idempotent write: %w: version %d, known %d", ErrVersion, b[0], resultVersion)
	case len(b) < resultHead || len(b) > resultHead+MaxReplyBytes || b[1]&0x80 != 0:
		return Result{}, fmt.Errorf("result of an idempotent write: %w: %d bytes", ErrCorrupt, len(b))
	}
	return Result{ExpireAt: int64(binary.BigEndian.Uint64(b[1:])), Hash: binary.BigEndian.Uint64(b[9:]), Reply: b[resultHead:]}, nil
}

// CheckOnce accepts exactly what a Txn writes into rows of results by id.
func (op Operation) CheckOnce() error {
	head := 1
	if Row(op.Key[0]) == RowOnceExpiry {
		head = ExpiryHead
	}
	if n := len(op.Key) - head; n < 1 || n > MaxIDBytes {
		return badEffects("id is empty or too long")
	}
	if head == ExpiryHead {
		if op.Key[1]&0x80 != 0 || len(op.Value) > 0 {
			return badEffects("invalid expiry row of an idempotent write")
		}
		return nil
	}
	if op.Kind == KindSet {
		if _, err := DecodeResult(op.Value); err != nil {
			return fmt.Errorf("%w: %w", ErrBadEffects, err)
		}
	}
	return nil
}

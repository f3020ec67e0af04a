package layout

import (
	"encoding/binary"
	"fmt"
)

// Result is the stored reply of an idempotent write. A retry with the same ID receives this reply
// instead of executing again. It is written in the same record as the write's effects, so both
// survive or neither does.
type Result struct {
	ExpireAt int64  // when it may be dropped, in Unix milliseconds; never 0
	Hash     uint64 // hash of the command, to detect reuse of the ID for another command
	// Request says whose reply it is: the number of a forwarded request or, under the ID of a
	// client, a hash of the user's name. Unless it is 0, it needs state version 6.
	Request uint64
	Reply   []byte
}

const (
	// MaxIDBytes is the maximum length of the ID of an idempotent write.
	MaxIDBytes = 256
	// MaxReplyBytes is the maximum length of a stored reply.
	MaxReplyBytes = 1 << 20

	resultVersion = 1
	resultHead    = 1 + 8 + 8

	// A result with a Request has its own encoding.
	requestResultVersion = 2
	requestResultHead    = resultHead + 8
)

// AppendResultOp appends one operation on a result row. value must be nil for a kind that has no
// value.
func (p *Payload) AppendResultOp(kind byte, key, value []byte) {
	p.beginOp(kind, len(key), len(value))
	p.Buf = append(p.Buf, key...)
	if value != nil {
		p.Buf = binary.AppendUvarint(p.Buf, uint64(len(value)))
		p.Buf = append(p.Buf, value...)
	}
}

// SetResult writes the row of a result. It returns the copy of r.Reply within the payload.
func (p *Payload) SetResult(id []byte, r Result) []byte {
	n := resultHead + len(r.Reply)
	if r.Request != 0 {
		n = requestResultHead + len(r.Reply)
	}
	p.beginOp(KindSet, 1+len(id), n)
	p.Buf = append(append(p.Buf, byte(RowResult)), id...)
	p.Buf = AppendResult(binary.AppendUvarint(p.Buf, uint64(n)), r)
	return p.last(len(r.Reply))
}

func ResultRow(id []byte) []byte { return append([]byte{byte(RowResult)}, id...) }

func ResultExpiryRow(expireAt int64, id []byte) []byte {
	b := binary.BigEndian.AppendUint64([]byte{byte(RowResultExpiry)}, uint64(expireAt))
	return append(b, id...)
}

func AppendResult(b []byte, r Result) []byte {
	version := byte(resultVersion)
	if r.Request != 0 {
		version = requestResultVersion
	}
	b = append(b, version)
	b = binary.BigEndian.AppendUint64(b, uint64(r.ExpireAt))
	b = binary.BigEndian.AppendUint64(b, r.Hash)
	if r.Request != 0 {
		b = binary.BigEndian.AppendUint64(b, r.Request)
	}
	return append(b, r.Reply...)
}

// DecodeResult decodes the value of a RowResult row. Reply aliases b.
func DecodeResult(b []byte) (Result, error) {
	head := resultHead
	switch {
	case len(b) == 0 || b[0] == resultVersion:
	case b[0] == requestResultVersion:
		head = requestResultHead
	default:
		return Result{}, fmt.Errorf("result of an idempotent write: %w: version %d, known %d",
			ErrVersion, b[0], requestResultVersion)
	}
	if len(b) < head || len(b) > head+MaxReplyBytes || b[1]&0x80 != 0 {
		return Result{}, fmt.Errorf("result of an idempotent write: %w: %d bytes", ErrCorrupt, len(b))
	}
	r := Result{
		ExpireAt: int64(binary.BigEndian.Uint64(b[1:])),
		Hash:     binary.BigEndian.Uint64(b[9:]),
		Reply:    b[head:],
	}
	if head == requestResultHead {
		r.Request = binary.BigEndian.Uint64(b[resultHead:])
	}
	return r, nil
}

// CheckResult validates an operation on a stored result or on the result expiry index.
func (op Operation) CheckResult() error {
	head := 1
	if RowClass(op.Key[0]) == RowResultExpiry {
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

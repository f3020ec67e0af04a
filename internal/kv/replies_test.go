package kv

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"repld/internal/kv/layout"
)

func replyOf(request uint64) ReplyID {
	return ReplyID{Link: [16]byte([]byte("0123456789abcdef")), Request: request, Index: 26}
}

func newSeqOfVersion(t *testing.T, version int) *seq {
	q := newSeq(t)
	q.record(t0, func(x *Txn) {
		if err := x.RaiseFormatTo(version); err != nil {
			t.Fatal(err)
		}
	})
	return q
}

// saveReply applies a record that saves a reply, and returns its payload.
func (q *seq) saveReply(now time.Time, request uint64, reply []byte) (payload []byte) {
	q.t.Helper()
	q.record(now, func(x *Txn) {
		if err := x.SaveReply(replyOf(request), reply, 7, time.Minute); err != nil {
			q.t.Fatal(err)
		}
		payload = x.Effects()
	})
	q.apply()
	return payload
}

// R21: other releases look for exactly these rows.
func TestSavedReplyRows(t *testing.T) {
	const stamp, request = "\x00\x00\x00\x00\x00\x00\x00\x07", "\x00\x00\x00\x00\x00\x00\x00\x1b"
	for version, want := range map[int][2]string{
		5: {"r30313233343536373839616263646566.1b.1a", "\x01\x00\x00\x01\xa3\x18\x5d\x3a\x60" + stamp},
		6: {"s0123456789abcdef\x1a", "\x02\x00\x00\x01\xa3\x18\x5d\x58\x4f" + stamp + request},
	} {
		payload := newSeqOfVersion(t, version).saveReply(t0, 27, []byte(":1\r\n"))
		op, _, err := layout.NextOperation(payload[1:])
		if string(op.Key) != "\x04\x00repld:"+want[0] || string(op.Value) != want[1]+":1\r\n" {
			t.Errorf("version %d writes %q = %q, %v", version, op.Key, op.Value, err)
		}
	}
}

func TestVersion5RefusesResultWithRequest(t *testing.T) {
	newSeqOfVersion(t, layout.PositionVersion5).record(t0, func(x *Txn) {
		err := x.PutIdempotentResult([]byte("id"), Result{ExpireAt: 1, Request: 1})
		if !errors.Is(err, ErrNotFinalized) {
			t.Error(err)
		}
	})
}

func TestSlotIsOverwrittenWithoutLookupOrExpiry(t *testing.T) {
	q := newSeqOfVersion(t, layout.PositionVersion6)
	for i, step := range []struct {
		after time.Duration
		rows  byte
	}{{0, 2}, {0, 1}, {7 * time.Second, 1}, {11 * time.Second, 3}, {12 * time.Second, 1}} {
		if rows := q.saveReply(t0.Add(step.after), uint64(i+1), nil)[0]; rows != step.rows {
			t.Errorf("request %d writes %d rows, want %d", i+1, rows, step.rows)
		}
	}
	if added := q.q.work.added[WorkResults]; added != 1 {
		t.Errorf("the expiry expects %d results", added)
	}
	if err := q.s.Close(); err != nil { // so that any read fails
		t.Fatal(err)
	}
	x := q.q.Begin(t0)
	defer x.Abort()
	if err := x.SaveReply(replyOf(9), nil, 7, time.Minute); err != nil {
		t.Errorf("overwriting reads the state: %v", err)
	}
}

// R21: a request never gets the reply of another, or any of its parts.
func TestSavedReplyBelongsToOneRequest(t *testing.T) {
	for _, version := range []int{layout.PositionVersion5, layout.PositionVersion6} {
		q := newSeqOfVersion(t, version)
		expect := func(request uint64, want []byte, wantOK bool) {
			t.Helper()
			q.record(t0, func(x *Txn) {
				got, ok, err := x.SavedReply(replyOf(request))
				if err != nil || ok != wantOK || !bytes.Equal(got, want) {
					t.Errorf("version %d, request %d: %d bytes, %t, %v", version, request, len(got), ok, err)
				}
			})
		}
		for i, size := range []int{0, 2 * MaxReplyBytes, MaxReplyBytes + 1, 0, MaxReplyBytes, 1} {
			request, reply := uint64(i+1), bytes.Repeat([]byte{byte(i)}, size)
			expect(request, nil, false)
			q.saveReply(t0, request, reply)
			expect(request, reply, true)
		}
		expect(1, nil, true)
	}
}

func TestOverlayKeepsLimitedSlots(t *testing.T) {
	o := newOverlay().results
	id := func(index int) []byte { return ReplyID{Index: index}.appendSlot(nil) }
	write := func(index int, at int64) {
		o.add(1, []txnResult{{id: string(id(index)), result: Result{ExpireAt: at}}})
		if o.get(id(index)) == nil {
			t.Fatalf("slot %d is not in flight", index)
		}
		o.dropUpTo(1)
		if o.get(id(index)) != nil || len(o.byID) > maxKeptResults {
			t.Fatalf("slot %d of %d is still in flight", index, len(o.byID))
		}
	}
	for i := range maxKeptResults + 1 {
		write(i, 1)
	}
	if write(0, 2); o.byID[string(id(0))].result.ExpireAt != 2 {
		t.Error("a full overlay keeps an earlier expiry")
	}
}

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

// newRaisedSeq returns a seq whose next record does not raise the state version.
func newRaisedSeq(t *testing.T) *seq {
	q := newSeq(t)
	q.record(t0, func(x *Txn) {
		if err := x.RaiseFormat(); err != nil {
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
	const row = "\x04\x00repld:s0123456789abcdef\x1a"
	const value = "\x02\x00\x00\x01\xa3\x18\x5d\x58\x4f" + stamp + request + ":1\r\n"
	payload := newRaisedSeq(t).saveReply(t0, 27, []byte(":1\r\n"))
	op, _, err := layout.NextOperation(payload[1:])
	if string(op.Key) != row || string(op.Value) != value {
		t.Errorf("writes %q = %q, %v", op.Key, op.Value, err)
	}
}

// R21: the replies that an earlier active has saved are found after the raise, and their expiry
// raises the watermark.
func TestSavedReplyOfVersion5(t *testing.T) {
	l := newOldFixture(t, "replies")
	l.record((*Txn).RaiseFormat)
	l.apply()
	x := l.q.Begin(t0)
	for i, size := range []int{0, 4, MaxReplyBytes + 1} {
		got, ok, err := x.SavedReply(replyOf(uint64(i + 1)))
		if err != nil || !ok || !bytes.Equal(got, bytes.Repeat([]byte("r"), size)) {
			t.Errorf("request %d: %d bytes, %t, %v", i+1, len(got), ok, err)
		}
	}
	if _, ok, err := x.SavedReply(replyOf(4)); ok || err != nil {
		t.Errorf("a request that has not run: %t, %v", ok, err)
	}
	x.Abort()

	later := t0.Add(time.Hour)
	ids, err := l.q.ExpiredResults(later, 10)
	if err != nil || len(ids) == 0 {
		t.Fatalf("%d replies have expired, %v", len(ids), err)
	}
	x = l.q.Begin(later)
	defer x.Abort()
	_, err = x.DropExpiredResult(ids[0])
	if kept, keptErr := x.RepliesKeptSince(7); kept || errors.Join(err, keptErr) != nil {
		t.Errorf("after the expiry, replies count as kept: %t, %v, %v", kept, err, keptErr)
	}
}

func TestSlotIsOverwrittenWithoutLookupOrExpiry(t *testing.T) {
	q := newRaisedSeq(t)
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
	q := newRaisedSeq(t)
	expect := func(request uint64, want []byte, wantOK bool) {
		t.Helper()
		q.record(t0, func(x *Txn) {
			got, ok, err := x.SavedReply(replyOf(request))
			if err != nil || ok != wantOK || !bytes.Equal(got, want) {
				t.Errorf("request %d: %d bytes, %t, %v", request, len(got), ok, err)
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

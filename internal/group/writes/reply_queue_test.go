package writes

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"repld/internal/redis/backend"
	"repld/wal"
)

// newTestSequencer returns a sequencer with unapplied records up to last. It has no log, so tests
// mark writes manually.
func newTestSequencer(last wal.LSN) *Sequencer {
	s := NewSequencer(func() wal.LSN { return 0 }, 1<<20, time.Hour, nil, nil)
	s.mu.gate, s.mu.last = gateOpen, last
	return s
}

// outcome records the replies that a submission received.
type outcome struct {
	calls int
	err   error
}

func (o *outcome) done(_ wal.LSN, err error) { o.calls, o.err = o.calls+1, err }

func noop(backend.Sequence) error { return nil }

// R1, R7: a submission that saw an unapplied record gets exactly one reply, when that record is
// applied and not when the previous one is.
func TestAnswerWaitsForItsRecord(t *testing.T) {
	s := newTestSequencer(5)
	var o, later outcome
	s.Submit(t.Context(), noop, o.done)
	s.mu.last = 6
	s.Submit(t.Context(), noop, later.done)
	for lsn := wal.LSN(1); lsn <= 7; lsn++ {
		s.ReplyUpTo(lsn)
		if want := lsn >= 5; (o.calls == 1) != want || o.calls > 1 || o.err != nil {
			t.Fatalf("the record is 5, applied up to %d: told %+v", lsn, o)
		}
		if want := lsn >= 6; (later.calls == 1) != want || later.calls > 1 {
			t.Fatalf("the record is 6, applied up to %d: told %+v", lsn, later)
		}
	}
}

// R7: replies are sent in log order. A submission with nothing to wait for still waits for earlier
// ones.
func TestAnswersKeepTheirOrder(t *testing.T) {
	s := newTestSequencer(5)
	var first, second outcome
	s.Submit(t.Context(), noop, first.done)
	s.replies.applied = func() wal.LSN { return 5 } // applied, and the applier is about to answer
	s.Submit(t.Context(), noop, second.done)
	if second.calls > 0 {
		t.Fatal("the second was answered before the first")
	}
	s.ReplyUpTo(5)
	if first.calls != 1 || second.calls != 1 {
		t.Fatalf("told %+v and %+v", first, second)
	}
}

// The applier sends a record's keyspace events and invalidations between applying it and ReplyUpTo.
// A reply must not overtake them.
func TestAnswerWaitsForNotifications(t *testing.T) {
	s := newTestSequencer(5)
	s.replies.applied = func() wal.LSN { return 5 }
	var o outcome
	if s.Submit(t.Context(), noop, o.done); o.calls > 0 {
		t.Fatal("answered before the notifications")
	}
	if s.ReplyUpTo(5); o.calls != 1 || o.err != nil {
		t.Fatalf("told %+v", o)
	}
}

// A script that holds the sequencer's lock does not delay the replies to earlier writes. The
// applier passes the script's records meanwhile and does not revisit them.
func TestLongEvaluationDoesNotDelayReplies(t *testing.T) {
	s := newTestSequencer(5)
	var before, long outcome
	s.Submit(t.Context(), noop, before.done)
	s.Submit(t.Context(), func(q backend.Sequence) error {
		s.mu.last, q.(*sequence).wrote, q.(*sequence).bytes = 6, true, 100
		s.replies.applied = func() wal.LSN { return 6 }
		s.ReplyUpTo(6)
		if before.calls != 1 {
			t.Errorf("during the turn the write before it was told %+v", before)
		}
		return nil
	}, long.done)
	if long.calls != 1 || long.err != nil || s.UnappliedBytes() != 0 {
		t.Errorf("told %+v, and %d bytes count as in flight", long, s.UnappliedBytes())
	}
}

// R13: when the node steps down, waiting submissions get an unknown outcome. Later ones are
// rejected as not written.
func TestOutcomesAtStepDown(t *testing.T) {
	s := newTestSequencer(1)
	var waits, late outcome
	refusal := backend.ReadOnlyError(2, "b")
	s.Submit(t.Context(), noop, waits.done)
	s.Stop(refusal)
	s.Submit(t.Context(), noop, late.done)
	if waits.calls != 1 || !errors.Is(waits.err, backend.ErrUnknown) {
		t.Fatalf("in flight: %+v, want unknown", waits)
	}
	if late.calls != 1 || !errors.Is(late.err, refusal) {
		t.Fatalf("after it: %+v, want the refusal", late)
	}
	s.ReplyUpTo(1)
	if waits.calls != 1 {
		t.Fatal("told twice")
	}
}

// R12, R13: a submission that times out gets an unknown outcome, not success or failure.
func TestCommitTimeoutIsUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestSequencer(1)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { _ = s.TimeOutWaiters(ctx, time.Second) }()
		told := make(chan error, 2)
		s.Submit(ctx, noop, func(_ wal.LSN, err error) { told <- err })
		time.Sleep(900 * time.Millisecond)
		synctest.Wait()
		if len(told) != 0 {
			t.Fatalf("told %v before the limit", <-told)
		}
		time.Sleep(time.Second)
		synctest.Wait()
		if n := len(told); n != 1 || !errors.Is(<-told, backend.ErrUnknown) {
			t.Fatalf("told %d times, want once and unknown", n)
		}
	})
}

// R13: a batch that fails after a part of it went into the log is unknown; one that wrote nothing
// is refused with its own error.
func TestPartialBatchIsUnknown(t *testing.T) {
	failed := errors.New("no")
	for _, wrote := range []bool{false, true} {
		s := newTestSequencer(1)
		var o outcome
		s.Submit(t.Context(), func(q backend.Sequence) error {
			q.(*sequence).wrote = wrote
			return failed
		}, o.done)
		want := failed
		if wrote {
			want = backend.ErrUnknown
		}
		if o.calls != 1 || !errors.Is(o.err, want) {
			t.Errorf("wrote %t: told %+v, want %v", wrote, o, want)
		}
	}
}

// R1: a node is idle, and may hand over, when all that was appended is applied here, whether or not
// a client waits for it.
func TestIdle(t *testing.T) {
	s := newTestSequencer(5)
	s.replies.applied = func() wal.LSN { return 4 }
	if s.Idle() {
		t.Error("idle with a record in flight for which nobody waits any more")
	}
	s.replies.applied = func() wal.LSN { return 5 }
	if !s.Idle() {
		t.Error("not idle with everything applied")
	}
}

// A submission that waits for capacity is canceled when its client disconnects.
func TestCapacityWaitIsCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewSequencer(func() wal.LSN { return 0 }, 10, time.Hour, nil, nil)
		s.mu.gate = gateOpen
		s.replies.bytes.Store(11)
		ctx, cancel := context.WithCancel(t.Context())
		refused := make(chan error, 1)
		go s.Submit(ctx, func(backend.Sequence) error { return errors.New("evaluated") }, func(_ wal.LSN, err error) { refused <- err })
		synctest.Wait()
		cancel()
		if err := <-refused; err == nil || !strings.HasPrefix(err.Error(), "NOREPLICAS") {
			t.Fatal(err)
		}
		refusal := backend.ReadOnlyError(3, "b")
		go s.Submit(t.Context(), func(backend.Sequence) error { return errors.New("evaluated") }, func(_ wal.LSN, err error) { refused <- err })
		synctest.Wait()
		s.Stop(refusal) // a step-down immediately ends the wait for capacity
		if err := <-refused; !errors.Is(err, refusal) {
			t.Fatal(err)
		}
	})
}

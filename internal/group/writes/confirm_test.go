package writes

import (
	"testing"

	"repld/internal/redis/backend"
	"repld/wal"
)

// testConfirmer keeps the requests for a confirmation.
type testConfirmer struct {
	acked   wal.LSN
	waiting []func(bool)
}

func (c *testConfirmer) HasAcked(lsn wal.LSN) bool            { return lsn <= c.acked }
func (c *testConfirmer) Needed() bool                         { return true }
func (c *testConfirmer) Confirm(_ wal.Epoch, done func(bool)) { c.waiting = append(c.waiting, done) }

// R14: a client's submission needs a confirmation, unless the quorum has acknowledged a record of
// its own. A switchover waits for it.
func TestSubmissionWaitsForConfirmation(t *testing.T) {
	write := func(seq backend.Sequence) error {
		seq.(*sequence).wrote = true
		return nil
	}
	for name, c := range map[string]struct {
		from  source
		fn    func(backend.Sequence) error
		acked wal.LSN
		waits bool
	}{
		"own record acknowledged":     {fromClient, write, 5, false},
		"own record only committed":   {fromClient, write, 4, true},
		"another record acknowledged": {fromClient, noop, 5, true},
		"internal":                    {fromGroup, noop, 0, false},
	} {
		for _, confirmed := range []bool{true, false} {
			s, confirmer := newTestSequencer(5), &testConfirmer{acked: c.acked}
			s.replies.applied = func() wal.LSN { return 5 }
			s.SetConfirmer(confirmer)
			var o outcome
			s.submit(t.Context(), c.from, c.fn, o.done)
			s.ReplyUpTo(5)
			if (o.calls == 0) != c.waits || s.Idle() == c.waits {
				t.Fatalf("%s: told %+v; idle: %t", name, o, s.Idle())
			}
			want := outcome{calls: 1}
			if c.waits && !confirmed {
				want.err = backend.ErrUnknown
			}
			for _, done := range confirmer.waiting {
				done(confirmed)
			}
			if o != want || !s.Idle() {
				t.Errorf("%s, confirmed %t: told %+v; idle: %t", name, confirmed, o, s.Idle())
			}
		}
	}
}

// R1, R14: a blocked command times out only once the records that may have emptied its keys are
// applied, and the epoch is confirmed.
func TestTimeoutWaitsForCommitAndConfirmation(t *testing.T) {
	timeout := backend.Errorf("ERR", "timeout")
	for confirmed, want := range map[bool]error{true: timeout, false: backend.ErrWaitUnconfirmed} {
		s, confirmer := newTestSequencer(5), &testConfirmer{acked: 5}
		s.SetConfirmer(confirmer)
		var o outcome
		w := blockOnList(s, &o)
		if !s.EndWait(w, timeout) || o.calls+len(confirmer.waiting) > 0 {
			t.Fatalf("before the commit: told %+v", o)
		}
		if s.ReplyUpTo(5); o.calls > 0 || len(confirmer.waiting) != 1 {
			t.Fatalf("before the confirmation: told %+v", o)
		}
		if confirmer.waiting[0](confirmed); o != (outcome{1, want}) {
			t.Errorf("confirmed %t: told %+v", confirmed, o)
		}
	}
}

// R12: a timeout waits for no later write, and a shutdown need not wait for its confirmation.
func TestTimeoutAwaitingConfirmationIsCanceled(t *testing.T) {
	s, confirmer := newTestSequencer(5), &testConfirmer{}
	s.SetConfirmer(confirmer)
	var o outcome
	w := blockOnList(s, &o)
	s.ReplyUpTo(5)
	s.mu.last = 6
	s.Submit(t.Context(), noop, func(wal.LSN, error) {})
	if s.EndWait(w, backend.Errorf("ERR", "timeout")); len(confirmer.waiting) != 1 {
		t.Fatal("the timeout waits for a later record")
	}
	canceled := s.EndWait(w, backend.ErrWaitCanceled)
	confirmer.waiting[0](true)
	if !canceled || o != (outcome{1, backend.ErrWaitCanceled}) {
		t.Errorf("canceled: %t; told %+v", canceled, o)
	}
}

func blockOnList(s *Sequencer, o *outcome) *backend.Waiter {
	w := &backend.Waiter{Done: o.done}
	s.mu.batch.Wait(0, [][]byte{[]byte("list")}, w)
	return w
}

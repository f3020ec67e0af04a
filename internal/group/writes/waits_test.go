package writes

import (
	"errors"
	"testing"

	"repld/internal/redis/backend"
)

// A blocking command is registered in the same evaluation that found no data, so no wake-up is
// lost. It is notified of a step-down, so that it does not keep waiting on a node that no longer
// serves.
func TestBlockedCommandsMissNoWakeup(t *testing.T) {
	s := newTestSequencer(0)
	var o outcome
	w := &backend.Waiter{Done: o.done}
	s.Submit(t.Context(), func(seq backend.Sequence) error {
		seq.Wait(0, [][]byte{[]byte("jobs")}, w)
		if n := s.mu.waits.Count(); n != 1 {
			t.Errorf("%d wait at the end of the turn", n)
		}
		return nil
	}, o.done)
	if o.calls > 0 {
		t.Fatalf("told %+v while it waits", o)
	}
	s.Stop(errors.New("deposed"))
	if o.calls != 1 || !errors.Is(o.err, backend.ErrNoLongerActive) {
		t.Errorf("told %+v", o)
	}
}

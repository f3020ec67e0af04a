package writes

import (
	"errors"
	"testing"

	"repld/internal/redis/backend"
)

// Who waits for a key does so from the turn on in which it found nothing, so that no wake-up is lost, and hears that the role is lost, so that nobody waits at a node that serves nobody.
func TestWaitersKeepTheirTurn(t *testing.T) {
	s := gated(0)
	var o outcome
	w := &backend.Waiter{Done: o.done}
	s.Submit(t.Context(), func(seq backend.Sequence) error {
		seq.Wait(0, [][]byte{[]byte("jobs")}, w)
		if n := s.turn.waits.Count(); n != 1 {
			t.Errorf("%d wait at the end of the turn", n)
		}
		return nil
	}, o.done)
	if o.told > 0 {
		t.Fatalf("told %+v while it waits", o)
	}
	s.Stop(errors.New("deposed"))
	if o.told != 1 || !errors.Is(o.err, backend.ErrMoved) {
		t.Errorf("told %+v", o)
	}
}

package replicate

import (
	"sync/atomic"
	"testing"

	"repld/wal"
)

// R1: an active takes itself for set back when a standby has records that it wrote itself, and for nothing that only looks so.
func TestSetBack(t *testing.T) {
	for name, x := range map[string]struct {
		shared    int  // records of epoch 2 that both have
		nextEpoch bool // a begins epoch 3 while the hello waits
		setBack   bool
	}{
		"the logs part within the epoch":            {shared: 3, setBack: true},
		"the number of the epoch is used again":     {},
		"an earlier life sent what it did not sync": {shared: 3, nextEpoch: true},
	} {
		t.Run(name, func(t *testing.T) {
			var setBack atomic.Bool
			asked, answer := make(chan struct{}, 1), make(chan struct{})
			_, a, b := pair(t, func(_ string, s *SenderOptions, _ *ReceiverOptions) {
				s.OnSetBack = func(error) { setBack.Store(true) }
				s.MayServe = func(Purpose) error {
					select {
					case asked <- struct{}{}:
					default:
					}
					<-answer
					return nil
				}
			})
			for _, n := range []*testNode{a, b} {
				n.extend(1, 3, "both")
				n.extend(2, x.shared, "both")
			}
			b.extend(2, 5, "only b")
			must(t, a.fence.Observe(2, "a", set(1, 1, "b")))
			b.keepFollowing("a", nil)
			<-asked
			epoch := wal.Epoch(2)
			if x.nextEpoch {
				epoch++
			}
			a.activate(epoch, set(2, 1, "b"))
			last := a.write(1)
			close(answer)
			eventually(t, "b to follow, or a to end", func() bool { return setBack.Load() || a.commit() == last })
			if setBack.Load() != x.setBack {
				t.Errorf("set back: %v", !x.setBack)
			}
		})
	}
}

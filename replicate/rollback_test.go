//go:build integration

package replicate

import (
	"sync/atomic"
	"testing"

	"repld/wal"
)

// An active detects a VM rollback if a standby has records that the active wrote but no longer has.
// Similar but harmless cases are not reported (R1).
func TestRollbackDetection(t *testing.T) {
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
				s.MayServe = func(StreamPurpose) error {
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

// A candidate does not replace its records with ones that a rolled-back active rewrote in the same
// epoch. In similar but harmless cases, it does copy the log (R1, R5).
func TestFastForwardFromRolledBackNode(t *testing.T) {
	for name, x := range map[string]struct {
		// Records of epoch 2 that both have, and that only the candidate b has.
		shared, own int
		goesOn      wal.Epoch // epoch of a's additional records
		active      string    // the active of epoch 2
		setBack     bool
	}{
		"the logs part within the epoch":            {shared: 3, own: 2, goesOn: 2, active: "a", setBack: true},
		"the candidate is only behind":              {shared: 3, goesOn: 2, active: "a"},
		"the candidate was set back itself":         {shared: 3, own: 2, goesOn: 2, active: "b"},
		"the number of the epoch was granted twice": {own: 1, goesOn: 2, active: "a"},
		"an earlier life sent what it did not sync": {shared: 3, own: 2, goesOn: 3, active: "a"},
	} {
		t.Run(name, func(t *testing.T) {
			var setBack atomic.Bool
			_, a, b := pair(t, func(node string, s *SenderOptions, _ *ReceiverOptions) {
				s.OnSetBack = func(error) { setBack.Store(true) }
				s.WasActive = func(e wal.Epoch) bool { return e == 2 && node == x.active }
			})
			for _, n := range []*testNode{a, b} {
				n.extend(1, 3, "both")
				n.extend(2, x.shared, "both")
				must(t, n.fence.Observe(4, "b", wal.SyncSet{}))
			}
			a.extend(x.goesOn, 9, "only a")
			b.extend(2, x.own, "only b")
			want := a.log.End()
			if x.setBack {
				want = b.log.End()
			}
			err := b.follow(t.Context(), "a", FastForward, a.log.End())
			if (err != nil) != x.setBack || setBack.Load() != x.setBack || b.log.End() != want {
				t.Errorf("set back: %v; the candidate ends at %v, want %v: %v", setBack.Load(), b.log.End(), want, err)
			}
		})
	}
}

// A former active detects a VM rollback if its log diverges, within one epoch, from that of a
// standby that acked to it (R1).
func TestCompare(t *testing.T) {
	var setBack atomic.Bool
	_, a, b := pair(t, func(_ string, s *SenderOptions, _ *ReceiverOptions) {
		s.OnSetBack = func(error) { setBack.Store(true) }
	})
	a.activate(2, set(1, 1, "b"))
	b.keepFollowing("a", nil)
	last := a.write(3)
	eventually(t, "b to ack", func() bool { return a.commit() == last })
	end := a.log.End()
	for name, x := range map[string]struct {
		standby string
		end     wal.Position
		setBack bool
	}{
		"another record":       {"b", wal.Position{Epoch: 2, LSN: end.LSN, Hash: end.Hash + 1}, true},
		"the same log":         {"b", end, false},
		"a longer log":         {"b", wal.Position{Epoch: 2, LSN: end.LSN + 1}, false},
		"an older epoch":       {"b", wal.Position{Epoch: 1, LSN: end.LSN}, false},
		"no answer":            {"b", wal.Position{}, false},
		"one that never acked": {"c", wal.Position{Epoch: 2, LSN: end.LSN, Hash: end.Hash + 1}, false},
	} {
		if err := a.sender.Compare(x.standby, x.end); setBack.Swap(false) != x.setBack || (err != nil) != x.setBack {
			t.Errorf("%s: set back is %v", name, !x.setBack)
		}
	}
}

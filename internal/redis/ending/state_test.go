package ending

import (
	"testing"
	"testing/synctest"
)

// In every order of reasons, each signal is given once, and exactly when its step is first denied.
func TestStateSignalsEachDenialOnce(t *testing.T) {
	kinds := []Reason{InputClosed, OutputFailed, Drained, Killed, SocketClosed}
	n := len(kinds)
	for i := range n * n * n {
		synctest.Test(t, func(t *testing.T) {
			checkSignals(t, kinds[i%n], kinds[i/n%n], kinds[i/n/n])
		})
	}
}

func checkSignals(t *testing.T, order ...Reason) {
	var s State
	var all Reason
	var waitsEnded, interrupts, closes int
	s.Init(t.Context(), func() { waitsEnded++ })
	s.Interrupt = func() { interrupts++ }
	for _, r := range order {
		if s.Record(r) {
			closes++
		}
		all |= r
		synctest.Wait()
		<-s.Gone()
		want := 1
		if all.Allows(Start) {
			want = 0
		}
		canceled := s.Context().Err() != nil
		if s.Reason() != all || waitsEnded != 1 || closes != want || interrupts != want || canceled != (want == 1) {
			t.Fatalf("%v of %v: %d waits ended, %d closes, %d interrupts, canceled %t",
				s.Reason(), order, waitsEnded, closes, interrupts, canceled)
		}
	}
}

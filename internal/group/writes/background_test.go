package writes

import (
	"runtime"
	"sync"
	"testing"
)

// R27: a job gets the lock next, however many submissions wait for it.
func TestJobLocksFirst(t *testing.T) {
	var s Sequencer
	var all sync.WaitGroup
	clients := 0
	s.mu.Lock()
	for range 50 {
		all.Go(func() {
			s.lockInTurn()
			defer s.mu.Unlock()
			clients++
		})
	}
	all.Go(func() {
		s.lockFirst()
		defer s.mu.Unlock()
		if clients != 0 {
			t.Errorf("%d clients went first", clients)
		}
	})
	for !s.overtaken.Load() {
		runtime.Gosched()
	}
	s.mu.Unlock()
	all.Wait()
}

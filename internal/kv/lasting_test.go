package kv

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Who wants files written anew may go while Pebble has chosen that compaction and waits for permission: it is done all the same, and nothing panics.
func TestReclaimLeftBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := Open(Options{FS: vfs.NewMem(), Dir: "state", OnFatal: func(err error) { t.Error(err) }})
		if err != nil {
			t.Fatal(err)
		}
		write(t, s, &chain{t: t}, setKeys(10, 10))
		permit := func(running int) {
			s.compactions.Mu.Lock()
			defer s.compactions.Mu.Unlock()
			s.compactions.Mu.Running = running
		}
		permit(1 << 20)
		ctx, leave := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- s.Reclaim(ctx, 1<<20) }()
		synctest.Wait() // it is chosen, and not permitted
		leave()
		synctest.Wait()
		permit(0)
		s.compactions.Ask()
		synctest.Wait()
		if err := <-ended; err != nil {
			t.Errorf("Reclaim: %v", err)
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
}

package kv

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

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

// R12: a compaction that is asked for and never permitted, as behind one for which the disk has no room, holds up neither the removal that would make room nor the state's end.
// Faults: D5 (files are to be written anew while compactions find no room)
func TestReclaimWithoutRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := Open(Options{FS: vfs.NewMem(), Dir: "state", OnFatal: func(err error) { t.Error(err) }})
		if err != nil {
			t.Fatal(err)
		}
		c := &chain{t: t}
		write(t, s, c, setKeys(10, 10))
		s.compactions.Mu.Lock()
		s.compactions.Mu.Running = 1 << 20
		s.compactions.Mu.Unlock()
		for range 2 { // the second finds the order of the first
			ended := make(chan error, 1)
			go func() { ended <- s.Reclaim(t.Context(), 1<<20) }()
			synctest.Wait()
			write(t, s, c, setKeys(10, 10))
			s.health.noRoom()
			if err := <-ended; !errors.Is(err, errNoRoom) {
				t.Errorf("Reclaim: %v", err)
			}
		}
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
}

// Compactions fill the disk for moments. Flushes that meet two such moments, and succeed in between, have not failed all the time.
// Faults: D5 (ENOSPC in flushes, for moments)
func TestFlushesFindRoomInTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var full atomic.Bool
		s, err := Open(Options{FS: fillable(&full), Dir: "state", StallLimit: 5 * time.Second, OnFatal: func(err error) { t.Error(err) }})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		c := &chain{t: t}
		for range 3 {
			write(t, s, c, setKeys(10, 10))
			full.Store(true)
			time.AfterFunc(100*time.Millisecond, func() { full.Store(false) })
			if err := s.Flush(); err != nil {
				t.Fatal(err)
			}
			time.Sleep(4 * time.Second) // simulated: the next moment falls within the same StallLimit
		}
	})
}

package tokentest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"testing"
	"time"

	"repld/failover"
	"repld/wal"
)

// World is a test environment with one token, its backend and several stores. It injects the faults
// that apply to its kind of store.
type World interface {
	// Store returns the i-th store, or nil while it is not running.
	Store(i int) failover.Store
	// Cut disconnects the i-th store from its storage, from etcd or from the other voters. The
	// failure may be silent.
	Cut(i int)
	// Heal undoes every Cut. Messages in flight may still arrive.
	Heal()
	// Crash kills everything at once, discards unsynced data, and restarts with new stores.
	Crash()
}

// WorldFactory creates an empty token with n stores and registers their cleanup with t.Cleanup.
type WorldFactory func(t *testing.T, n int) World

// RunFaults checks that faults cause only timely errors (R12), never wrong results: each epoch has
// one holder (R2), a successful update is durable (R3), and every later read sees it.
func RunFaults(t *testing.T, make WorldFactory) {
	t.Run("cut off", func(t *testing.T) { testCutOff(t, make(t, 3)) })
	t.Run("crash", func(t *testing.T) { testCrash(t, make(t, 3)) })
	t.Run("watch", func(t *testing.T) { testWatchOverFault(t, make(t, 3)) })
	t.Run("chaos", func(t *testing.T) { testChaos(t, make(t, 3)) })
}

// shortTimeout is how long a caller waits for a store that may be cut off.
const shortTimeout = 200 * time.Millisecond

// callWithShortTimeout calls do with a short deadline, and fails the test if do overruns it by far.
func callWithShortTimeout(t *testing.T, what string, do func(ctx context.Context) error) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), shortTimeout)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- do(ctx) }()
	late := time.NewTimer(waitTimeout)
	defer late.Stop()
	select {
	case err := <-done:
		return err
	case <-late.C:
		t.Fatalf("%s: no answer %s after the caller's time was over (R12)", what, waitTimeout)
		return nil
	}
}

// winNextEpoch retries until holder has acquired the next epoch through the i-th store.
func winNextEpoch(t *testing.T, w World, i int, holder string) (won failover.Record) {
	t.Helper()
	until(t, func() error {
		s := w.Store(i)
		if s == nil {
			return fmt.Errorf("store %d does not run", i)
		}
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
		defer cancel()
		cur, err := s.Load(ctx)
		if err == nil {
			won, err = s.CompareAndSet(ctx, cur.Rev, Next(cur.Epoch+1, holder))
		}
		return err
	})
	return won
}

// expectLoad waits until Load succeeds, and fails the test if the record is older than want.
func expectLoad(t *testing.T, w World, i int, want failover.Record) {
	t.Helper()
	var got failover.Record
	until(t, func() (err error) {
		s := w.Store(i)
		if s == nil {
			return fmt.Errorf("store %d does not run", i)
		}
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
		defer cancel()
		got, err = s.Load(ctx)
		return err
	})
	if got.Rev < want.Rev || got.Epoch < want.Epoch {
		t.Fatalf("store %d loads revision %d, epoch %d by %s after revision %d, epoch %d by %s was won", i, got.Rev, got.Epoch, got.Holder, want.Rev, want.Epoch, want.Holder)
	}
}

func until(t *testing.T, holds func() error) {
	t.Helper()
	tick := time.NewTicker(2 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(6 * waitTimeout); ; <-tick.C {
		err := holds()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			t.Fatal(err)
		}
	}
}

// testCutOff checks that a disconnected store reports neither success nor conflict, that the others
// continue, and that it catches up afterwards.
//
// Faults: W15 (each kind of token store cut off)
func testCutOff(t *testing.T, w World) {
	first := winNextEpoch(t, w, 0, "a")
	w.Cut(0)
	err := callWithShortTimeout(t, "load", func(ctx context.Context) error {
		_, err := w.Store(0).Load(ctx)
		return err
	})
	if err == nil {
		t.Error("a store that is cut off loads")
	}
	err = callWithShortTimeout(t, "set", func(ctx context.Context) error {
		_, err := w.Store(0).CompareAndSet(ctx, first.Rev, Next(first.Epoch+1, "lost"))
		return err
	})
	if err == nil || errors.Is(err, failover.ErrConflict) {
		t.Errorf("a store that is cut off answers: %v", err)
	}
	won := winNextEpoch(t, w, 1, "b")
	w.Heal()
	expectLoad(t, w, 0, won)
	expectLoad(t, w, 2, winNextEpoch(t, w, 0, "a"))
}

// testCrash checks that successful updates survive repeated crashes of all processes that lose
// unsynced data.
//
// Faults: P1, D22 (each kind of token store killed with everything)
func testCrash(t *testing.T, w World) {
	var won failover.Record
	for round := range 3 {
		for i := range 3 {
			won = winNextEpoch(t, w, (round+i)%3, fmt.Sprint("n", round))
		}
		w.Crash()
		expectLoad(t, w, round, won)
	}
	if won.Rev < 9 || uint64(won.Epoch) < 9 {
		t.Fatalf("after nine wins: %+v", won)
	}
}

// testWatchOverFault checks that a watch sees updates made while its store was disconnected.
func testWatchOverFault(t *testing.T, w World) {
	first := winNextEpoch(t, w, 0, "a")
	ctx, cancel := context.WithTimeout(t.Context(), 6*waitTimeout)
	defer cancel()
	seen := make(chan failover.Record, 1)
	failed := make(chan error, 1)
	go func() {
		for { // a watch may fail while its store is disconnected, so retry
			rec, err := w.Store(0).Watch(ctx, first.Rev)
			if err == nil {
				seen <- rec
				return
			}
			if ctx.Err() != nil {
				failed <- err
				return
			}
		}
	}()
	w.Cut(0)
	won := winNextEpoch(t, w, 1, "b")
	w.Heal()
	select {
	case rec := <-seen:
		if rec.Rev <= first.Rev || rec.Rev == won.Rev && rec.Holder != won.Holder {
			t.Fatalf("watched %+v after %+v, %+v was won", rec, first, won)
		}
	case err := <-failed:
		t.Fatalf("the watch saw nothing: %v", err)
	}
}

// testChaos raises the epoch through all stores during partitions and crashes, and checks every
// result.
//
// Faults: H7, W15 (callers of each kind of token store under cuts and crashes)
func testChaos(t *testing.T, w World) {
	rounds := 6
	if os.Getenv("NIGHTLY") != "" {
		rounds = 60
	}
	const callers = 4
	checker := &resultChecker{holders: map[wal.Epoch]string{}, won: map[uint64]string{}}
	ctx, stop := context.WithCancel(t.Context())
	var all sync.WaitGroup
	for n := range callers {
		all.Go(func() {
			rnd := rand.New(rand.NewPCG(1, uint64(n)))
			for ctx.Err() == nil {
				s := w.Store(rnd.IntN(3))
				answered := s != nil && checker.call(ctx, s, fmt.Sprint("n", n))
				checker.countAttempt()
				if !answered {
					pause(ctx)
				}
			}
		})
	}
	end := func() { stop(); all.Wait() }
	defer end()
	rnd := rand.New(rand.NewPCG(2, 0))
	for round := range rounds {
		checker.waitForProgress(t, 2, 0)
		switch round % 3 {
		case 2:
			w.Crash()
		default:
			w.Cut(rnd.IntN(3))
			if rnd.IntN(2) == 0 {
				w.Cut(rnd.IntN(3))
			}
			checker.waitForProgress(t, 0, 2*callers)
			w.Heal()
		}
	}
	checker.waitForProgress(t, 5, 0)
	end()
	for i := range 3 {
		expectLoad(t, w, i, checker.newest())
	}
	if wrong := checker.verdict(); wrong != "" {
		t.Fatal(wrong)
	}
	t.Logf("%d wins in %d tries", len(checker.won), checker.tries)
}

// pause delays a caller whose requests fail immediately, so that it does not starve the others.
func pause(ctx context.Context) {
	t := time.NewTimer(20 * time.Millisecond)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}

// resultChecker records the results that callers receive and checks them for consistency.
type resultChecker struct {
	mu        sync.Mutex
	tries     int
	floor     failover.Record      // newest record returned so far; later calls must see it
	holders   map[wal.Epoch]string // holder of each epoch in any result
	won       map[uint64]string    // by revision
	violation string
}

// call tries to acquire the next epoch for who, and reports whether the outcome is known.
func (l *resultChecker) call(ctx context.Context, s failover.Store, who string) bool {
	ctx, cancel := context.WithTimeout(ctx, shortTimeout)
	defer cancel()
	floor := l.newest()
	cur, err := s.Load(ctx)
	if err != nil {
		return false
	}
	l.checkResult("load", floor, cur)
	floor = l.newest()
	rec, err := s.CompareAndSet(ctx, cur.Rev, Next(cur.Epoch+1, who))
	switch {
	case err == nil:
		l.checkResult("win", floor, rec)
		l.win(rec, who)
	case errors.Is(err, failover.ErrConflict):
		l.checkResult("conflict", floor, rec)
	default:
		return false
	}
	return true
}

// checkResult records rec and checks that it is not older than floor, the newest record known
// before the call.
func (l *resultChecker) checkResult(what string, floor, rec failover.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if rec.Rev < floor.Rev || rec.Epoch < floor.Epoch {
		l.failLocked("a %s answered revision %d, epoch %d; revision %d, epoch %d was told before it was asked for", what, rec.Rev, rec.Epoch, floor.Rev, floor.Epoch)
	}
	if rec.Epoch > 0 {
		if other, ok := l.holders[rec.Epoch]; ok && other != rec.Holder {
			l.failLocked("epoch %d is held by %s and by %s", rec.Epoch, other, rec.Holder)
		}
		l.holders[rec.Epoch] = rec.Holder
	}
	if rec.Rev > l.floor.Rev {
		l.floor = rec
	}
}

func (l *resultChecker) win(rec failover.Record, who string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if other, ok := l.won[rec.Rev]; ok || rec.Holder != who {
		l.failLocked("revision %d was won by %s, and by %q; it is held by %s", rec.Rev, who, other, rec.Holder)
	}
	l.won[rec.Rev] = who
}

func (l *resultChecker) failLocked(format string, args ...any) {
	if l.violation == "" {
		l.violation = fmt.Sprintf(format, args...)
	}
}

func (l *resultChecker) verdict() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.violation
}

func (l *resultChecker) newest() failover.Record {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.floor
}

func (l *resultChecker) countAttempt() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tries++
}

// waitForProgress waits for the given numbers of additional wins and attempts.
func (l *resultChecker) waitForProgress(t *testing.T, wins, tries int) {
	t.Helper()
	l.mu.Lock()
	haveWins, haveTries := len(l.won), l.tries
	l.mu.Unlock()
	until(t, func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.violation != "" {
			t.Fatal(l.violation)
		}
		if len(l.won)-haveWins < wins || l.tries-haveTries < tries {
			return fmt.Errorf("%d wins and %d tries, want %d and %d more than %d and %d", len(l.won), l.tries, wins, tries, haveWins, haveTries)
		}
		return nil
	})
}

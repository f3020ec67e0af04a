package forward

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// fleet is clients that try until their obstacle is gone.
type fleet struct {
	attempts, served atomic.Int64
	gone             atomic.Bool
}

// start starts n clients. Each calls then after its successful attempt.
func (f *fleet) start(ctx context.Context, r *Retries, n int, then func(*Waiter)) {
	for range n {
		go func() {
			w := r.NewWaiter()
			for w.Wait(ctx, f, nil) {
				f.attempts.Add(1)
				if f.gone.Load() {
					f.served.Add(1)
					then(&w)
					return
				}
			}
		}()
	}
	synctest.Wait()
}

// advance lets simulated time pass.
func advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// R29: waiting clients cost no more attempts than one.
func TestOneWaiterTriesForAll(t *testing.T) {
	for name, c := range map[string]struct {
		then  func(*Waiter)
		delay time.Duration
	}{
		"success":       {(*Waiter).Done, 0},
		"another cause": {func(w *Waiter) { w.Wait(w.retries.ctx, "another", nil) }, 0},
		"no result":     {func(*Waiter) {}, maxTurn},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := NewRetries(t.Context(), nil)
			var f, others fleet
			f.start(t.Context(), r, 100, c.then)
			others.start(t.Context(), r, 100, c.then)
			advance(20 * retryInterval)
			if n := f.attempts.Load(); n != 20 {
				t.Errorf("%s: %d attempts in 20 intervals", name, n)
			}
			f.gone.Store(true)
			advance(retryInterval + c.delay)
			if n := f.served.Load(); n != 100 {
				t.Errorf("%s: %d of 100 clients were served", name, n)
			}
			if n := others.attempts.Load(); n >= 100 {
				t.Errorf("%s: clients with another cause made %d attempts", name, n)
			}
		})
	}
}

// changingRoles reports one change for each value that is sent on its channel.
type changingRoles struct {
	Forwarder
	changed chan struct{}
}

func (r changingRoles) Changed() <-chan struct{} { return r.changed }

func TestRoleChangeGivesATurnAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		roles := changingRoles{changed: make(chan struct{})}
		var f fleet
		f.start(t.Context(), NewRetries(t.Context(), roles), 100, (*Waiter).Done)
		roles.changed <- struct{}{}
		synctest.Wait()
		if n := f.attempts.Load(); n != 1 {
			t.Errorf("%d attempts, want 1", n)
		}
	})
}

func TestQueueEndsWithItsLastWaiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewRetries(t.Context(), nil)
		ctx, cancel := context.WithCancel(t.Context())
		new(fleet).start(ctx, r, 3, nil)
		cancel()
		advance(retryInterval)
		if n := len(r.mu.queues); n != 0 {
			t.Errorf("%d queues are left", n)
		}
	})
}

func TestLateAnswerChecksItsClientOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		checks := 0
		new(Link).BeginWait(Wait{CheckIfLate: true, Left: func() bool {
			checks++
			return false
		}})
		advance(time.Minute)
		if checks != 1 {
			t.Errorf("%d checks, want 1", checks)
		}
	})
}

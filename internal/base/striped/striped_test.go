package striped

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestCounterLosesNothing(t *testing.T) {
	var c Counter
	var adders sync.WaitGroup
	for range 50 {
		adders.Go(func() {
			for range 1000 {
				c.Add(2)
			}
		})
	}
	taken := c.Reset()
	adders.Wait()
	if sum := taken + c.Load(); sum != 100_000 {
		t.Errorf("the sum is %d, want 100000", sum)
	}
}

func TestGoroutinesUseSeveralStripes(t *testing.T) {
	var used atomic.Uint64
	var started, done sync.WaitGroup
	started.Add(200)
	for range 200 {
		done.Go(func() {
			used.Or(1 << Here())
			started.Done()
			started.Wait() // so that no stack is reused
		})
	}
	done.Wait()
	if stripes := used.Load(); stripes&(stripes-1) == 0 {
		t.Errorf("200 goroutines used the stripes %b", stripes)
	}
}

func TestRefs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewRefs()
		if !r.Acquire(0) || !r.Acquire(Stripes-1) {
			t.Fatal("an open Refs refused a reference")
		}
		r.Close()
		for s := range Stripe(Stripes) {
			if r.Acquire(s) {
				t.Fatalf("stripe %d admits a reference after Close", s)
			}
		}
		r.Release(0)
		if n := r.Wait(time.Second); n != 1 {
			t.Fatalf("%d references remain, want 1", n)
		}
		if r.Reopen(); !r.Acquire(3) {
			t.Fatal("a reference is refused after Reopen")
		}
		r.Close()
		time.AfterFunc(time.Second, func() { r.Release(3) })
		time.AfterFunc(2*time.Second, func() { r.Release(Stripes - 1) })
		began := time.Now()
		if n := r.Wait(time.Minute); n != 0 || time.Since(began) != 2*time.Second {
			t.Errorf("%d references remain after %v, want none after 2s", n, time.Since(began))
		}
	})
}

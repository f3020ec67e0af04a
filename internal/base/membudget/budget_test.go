package membudget

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const mib = 1 << 20

// newSmall returns a budget with 64 MiB of working memory.
func newSmall() *Budget { return New(Options{Total: 128 * mib}) }

// stalledConsumer is called when it is evicted.
type stalledConsumer func()

func (stalledConsumer) Stalled() bool { return true }
func (c stalledConsumer) Evict(int64) { c() }

// hold returns a charge of n bytes whose account closes when it is evicted.
func hold(b *Budget, p Part, n int) *Charge {
	var a *Account
	a = b.Open(stalledConsumer(func() { a.Close() }))
	c := a.NewCharge(p)
	c.Set(n)
	return &c
}

func TestCachesReduceWorkingMemoryAndHeapLimit(t *testing.T) {
	var heap int64
	b := New(Options{Total: 512 * mib, SetHeapLimit: func(n int64) { heap = n }})
	hold(b, BlockCaches, 50*mib)
	reads := hold(b, ReadCaches, 100*mib)
	if u := b.Usage(); u.Working != 202*mib || heap != 332*mib {
		t.Errorf("heap limit %d with %+v", heap, u)
	}
	reads.Set(1024 * mib)
	if u := b.Usage(); u.Working != 128*mib || heap != 258*mib {
		t.Errorf("an oversized cache: heap limit %d with %+v", heap, u)
	}
}

func TestSmallChargesTakeNoLock(t *testing.T) {
	b := newSmall()
	c := hold(b, Input, Unit)
	b.mu.Lock()
	defer b.mu.Unlock()
	c.Set(Unit + 100)
	if !c.TryGrow(Need{Bytes: 2*Unit - 1}) || b.Pressed() {
		t.Error("a small charge was not granted")
	}
}

func TestGrowingConsumersAllFinish(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newSmall()
		var all sync.WaitGroup
		for range 50 {
			all.Go(func() {
				c := hold(b, Input, 0)
				defer c.Set(0)
				for n := mib; n <= 20*mib; n += mib {
					if err := c.Await(t.Context(), nil, Need{Bytes: n}); err != nil || b.Usage().Used() > 56*mib {
						t.Errorf("%v with %+v", err, b.Usage())
					}
					<-time.After(time.Millisecond)
				}
			})
		}
		all.Wait()
		if u := b.Usage(); u.Used() != 0 || u.Waits == 0 || u.Evictions != 0 {
			t.Errorf("%+v", u)
		}
	})
}

// R29: no consumer waits for memory forever.
func TestEveryWaitEnds(t *testing.T) {
	for name, c := range map[string]struct {
		part         Part
		held, wanted int
		after        time.Duration
		err          error
		evicted      bool
	}{
		"can never fit":           {Input, 1, 60, 0, ErrExhausted, false},
		"another keeps the turn":  {Input, 40, 10, turnLength, nil, false},
		"another is larger":       {Output, 50, 10, patience, nil, true},
		"would be the largest":    {Output, 20, 40, maxWait, ErrExhausted, false},
		"records are not evicted": {Records, 50, 10, maxWait, ErrExhausted, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := newSmall()
			other := hold(b, c.part, 0)
			other.TryGrow(Need{Bytes: c.held * mib})
			began := time.Now()
			err := hold(b, Input, 0).Await(t.Context(), nil, Need{Bytes: c.wanted * mib})
			if !errors.Is(err, c.err) || time.Since(began) != c.after || other.account.Evicted() != c.evicted {
				t.Errorf("%s: %v after %v with %+v", name, err, time.Since(began), b.Usage())
			}
		})
	}
}

func TestCanceledWaitHoldsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newSmall()
		other := hold(b, Input, 50*mib)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		err := hold(b, Input, 0).Await(ctx, nil, Need{Bytes: 10 * mib})
		other.account.Close()
		other.Set(mib)
		if u := b.Usage(); !errors.Is(err, context.Canceled) || u.Used() != 0 || u.Waiting != 0 {
			t.Errorf("%v with %+v", err, u)
		}
	})
}

// R29: which consumer is closed when memory is short.
func TestChooseVictim(t *testing.T) {
	for name, c := range map[string]struct {
		holders []holder
		want    int64 // what the victim holds
	}{
		"nobody":                   {nil, 0},
		"a reader":                 {[]holder{{held: 90}}, 0},
		"a short stall":            {[]holder{{held: 90, stalled: maxStall - 1}}, 0},
		"stalled beside a reader":  {[]holder{{held: 90}, {held: 10, stalled: maxStall}}, 10},
		"largest, not longest":     {[]holder{{held: 20, stalled: maxStall}, {held: 10, stalled: time.Hour}}, 20},
		"a backlog of messages":    {[]holder{{held: 10, stalled: maxStall}, {held: 20, pushed: 10}}, 20},
		"a message behind a reply": {[]holder{{held: 90, pushed: 1}}, 0},
	} {
		var got int64
		for _, v := range decide(snapshot{totals: totals{working: 800, used: 801}, holders: c.holders}).victims {
			got += v.held
		}
		if got != c.want {
			t.Errorf("%s: %d bytes are evicted", name, got)
		}
	}
}

func TestOnlyTheLargestIsEvicted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newSmall()
		slowToClose := b.Open(stalledConsumer(func() {})).NewCharge(Output)
		slowToClose.Set(40 * mib)
		hold(b, Output, 30*mib)
		hold(b, Output, 30*mib)
		<-time.After(maxStall - 1)
		if u := b.Usage(); u.Evictions != 0 {
			t.Errorf("during a short stall: %+v", u)
		}
		<-time.After(maxStall)
		if u := b.Usage(); !slowToClose.account.Evicted() || u.Evictions != 1 {
			t.Errorf("%+v", u)
		}
	})
}

func TestSmallChargesNeedNoTurn(t *testing.T) {
	b := newSmall()
	hold(b, Input, 0).TryGrow(Need{Bytes: 40 * mib})
	var granted []*Charge
	for c := hold(b, Input, 0); c.TryGrow(Need{Bytes: mib / 2}); c = hold(b, Input, 0) {
		granted = append(granted, c)
	}
	if len(granted) != 8 {
		t.Fatalf("%d were granted", len(granted))
	}
	granted[0].Set(0)
	granted[1].account.Close()
	granted[1].Set(0)
	if b.mu.lent != 3*mib {
		t.Errorf("%d bytes are still lent", b.mu.lent)
	}
}

func TestMemoryIsFreedAfterClientsBecomeIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		freed := make(chan bool, 10)
		b := New(Options{Total: 128 * mib, FreeMemory: func() { freed <- true }})
		for range 10 {
			b.NoteIdle(minIdleBytes)
			<-time.After(time.Second)
		}
		early := len(freed)
		<-time.After(time.Minute)
		if early != 0 || len(freed) != 1 {
			t.Errorf("freed %d times during the releases, and %d times in all", early, len(freed))
		}
	})
}

// R29: forwarded requests leave half of the memory for answers, but one can always proceed.
func TestForwardedRequestsLeaveRoomForAnswers(t *testing.T) {
	b := newSmall()
	half := int(b.Usage().Working / 2)
	first := b.Open(nil).NewCharge(Input)
	first.Set(half)
	b.AddForwarding(1)
	second := b.Open(nil).NewCharge(Input)
	w := b.enqueue(&second, nil, Need{Bytes: mib, Forwarded: true})
	answer := b.Open(nil).NewCharge(Output)
	if !answer.TryGrow(Need{Bytes: half, Answer: true}) {
		t.Errorf("no room for the answer: %+v", b.Usage())
	}
	answer.Set(0)
	b.AddForwarding(-1)
	if len(w.result) == 0 || <-w.result != nil {
		t.Errorf("the request was not granted: %+v", b.Usage())
	}
}

// slowConsumer reads all the time.
type slowConsumer struct{ stalledConsumer }

func (slowConsumer) Stalled() bool { return false }

// R29: backpressure and eviction agree on who has stalled.
func TestOnlyStalledAccountRunsAheadWhenMemoryIsScarce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newSmall()
		stalled := hold(b, Output, 25*mib).Account()
		defer stalled.Close()
		slow := b.Open(slowConsumer{}).NewCharge(Output)
		defer slow.Set(0)
		slow.Set(25 * mib)
		for _, want := range []bool{false, true, true} {
			if stalled.MayRunAhead() != want || slow.Account().MayRunAhead() {
				t.Errorf("want %t for the stalled account, and false for the slow one", want)
			}
			time.Sleep(maxStall + tickInterval/2)
		}
	})
}

func TestLimitsFollowTheTotal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var heap int64
		b := New(Options{Total: 512 * mib, SetHeapLimit: func(n int64) { heap = n }})
		quota := b.NewQuota(TrackedKeys)
		defer hold(b, Records, 40*mib).Set(0)
		b.SetTotal(128 * mib)
		if !b.Pressed() || heap != 96*mib || quota.Limit() != 4*mib {
			t.Errorf("lowered: pressed %v, heap %d, quota %d", b.Pressed(), heap, quota.Limit())
		}
		b.SetTotal(512 * mib)
		if b.Pressed() || heap != 432*mib || quota.Limit() != 16*mib {
			t.Errorf("raised: pressed %v, heap %d, quota %d", b.Pressed(), heap, quota.Limit())
		}
	})
}

package background

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"repld/internal/base/quiesce"
	"repld/internal/group/alarms"
)

// fixture runs a Scheduler in simulated time. It is also its Sequencer.
type fixture struct {
	*Scheduler
	standby, busyClients atomic.Bool
	submissions          atomic.Uint64
	held, delay          atomic.Int64
	wake                 chan struct{}
}

func (f *fixture) Usage() (uint64, time.Duration) {
	if f.busyClients.Load() {
		f.submissions.Add(1)
	}
	return f.submissions.Load(), time.Duration(f.held.Load())
}

func (f *fixture) DelayClients(d time.Duration) { f.delay.Store(int64(d)) }

func (f *fixture) start(t *testing.T, bell *quiesce.Signal, jobs ...Job) {
	f.Scheduler = New(Options{
		Jobs: jobs, Seq: f, Active: func() bool { return !f.standby.Load() },
		Wake: f.wake, Woken: "woken", Quiescence: bell, Alarms: alarms.New(nil), Logger: slog.New(slog.DiscardHandler),
	})
	done := make(chan error)
	go func() { done <- f.Run(t.Context()) }()
	t.Cleanup(func() { <-done })
}

// job returns a job whose steps hold the sequencer for the given time, and counts them.
func (f *fixture) job(name string, took time.Duration, steps *atomic.Int64, p Progress, err error) Job {
	return Job{Name: name, AlarmAfter: 5 * time.Minute, Step: func(context.Context, int) (Progress, error) {
		steps.Add(1)
		time.Sleep(took)
		f.held.Add(int64(took))
		return p, err
	}}
}

func requireAbout(t *testing.T, what string, got, want int64) {
	t.Helper()
	if got < want*85/100 || got > want*115/100 {
		t.Errorf("%s: %d, want about %d", what, got, want)
	}
}

// R27: jobs that never finish get equal time, and neither they nor a failing job stop the others.
func TestJobsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f fixture
		var slow, fast, failing, idle atomic.Int64
		f.start(t, nil,
			f.job("slow", 10*time.Millisecond, &slow, Progress{More: true}, nil),
			f.job("fast", time.Millisecond, &fast, Progress{More: true}, nil),
			f.job("failing", 0, &failing, Progress{}, errors.New("broken")),
			f.job("idle", 0, &idle, Progress{}, nil))
		time.Sleep(20 * time.Second)
		requireAbout(t, "slow steps", slow.Load(), 1000)
		requireAbout(t, "fast steps", fast.Load(), 10_000)
		requireAbout(t, "failing steps", failing.Load(), 20)
		requireAbout(t, "idle steps", idle.Load(), 200)
	})
}

func TestJobsYieldUntilUnderPressure(t *testing.T) {
	for pressure, want := range map[float64]int64{0: 2500, urgentPressure / 2: 4000, 1: 10_000} {
		synctest.Test(t, func(t *testing.T) {
			var f fixture
			var steps atomic.Int64
			f.busyClients.Store(true)
			f.start(t, nil, f.job("job", time.Millisecond, &steps, Progress{More: true, Pressure: pressure}, nil))
			time.Sleep(10 * time.Second)
			if requireAbout(t, "steps", steps.Load(), want); f.delay.Load() != 0 {
				t.Errorf("clients are delayed at pressure %v", pressure)
			}
		})
	}
}

// R27: clients that could add work ten times as fast as a job does it are slowed down to its rate.
func TestWritersSlowDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const allowed = 10_000
		var f fixture
		var added, done atomic.Int64
		growth := Growth{Allowed: allowed}
		f.start(t, nil, Job{Name: "job", AlarmAfter: time.Hour, Step: func(context.Context, int) (Progress, error) {
			time.Sleep(time.Millisecond)
			n := min(10, added.Load()-done.Load())
			more := done.Add(n) < added.Load()
			return Progress{More: more, Pressure: growth.Pressure(uint64(added.Load()), n, more)}, nil
		}})
		for range 2000 {
			time.Sleep(time.Millisecond + time.Duration(f.delay.Load()))
			added.Add(100)
		}
		if backlog := added.Load() - done.Load(); backlog > 4*allowed {
			t.Errorf("the backlog has %d items", backlog)
		}
		if time.Sleep(10 * time.Second); f.delay.Load() != 0 || f.Backlogs()["job"] != 0 {
			t.Errorf("without work, the delay is %d and the backlog %v", f.delay.Load(), f.Backlogs())
		}
	})
}

func TestBacklogsAndAlarms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f fixture
		var steps atomic.Int64
		f.start(t, nil,
			f.job("behind", time.Second, &steps, Progress{More: true, Waiting: 100 * time.Hour, Pressure: 2}, nil),
			f.job("busy", time.Second, &steps, Progress{More: true, Waiting: 3 * time.Second, Pressure: 2}, nil),
			f.job("failing", 0, &steps, Progress{}, errors.New("broken")),
			f.job("idle", 0, &steps, Progress{}, nil),
			f.job("skipping", 0, &steps, Progress{Skipped: errors.New("corrupt")}, nil))
		expect := func(after time.Duration, want string) {
			t.Helper()
			time.Sleep(after)
			if got := strings.ReplaceAll(strings.Join(f.o.Alarms.Names(), " "), AlarmPrefix, ""); got != want {
				t.Errorf("alarms %q, want %q", got, want)
			}
		}
		expect(30*time.Second, "skipping")
		expect(time.Minute, "failing skipping")
		expect(270*time.Second, "behind failing skipping")
		backlogs := f.Backlogs()
		requireAbout(t, "seconds behind", int64(backlogs["behind"].Seconds()), 360)
		if backlogs["busy"] < 3*time.Second || backlogs["busy"] > 10*time.Second || backlogs["idle"] != 0 {
			t.Errorf("backlogs: %v", backlogs)
		}
		f.standby.Store(true)
		if expect(5*time.Second, ""); f.Backlogs()["behind"] != 0 || f.delay.Load() != 0 {
			t.Errorf("on a standby, the backlogs are %v and the delay is %d", f.Backlogs(), f.delay.Load())
		}
	})
}

// In a quiesced group, a job runs when it has said that it is due, and otherwise once a minute.
func TestQuiescedGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f fixture
		var timed, idle atomic.Int64
		bell := quiesce.NewSignal()
		bell.ConsumeWake()
		bell.MarkIdle()
		bell.SetQuiesced(true)
		f.start(t, bell, f.job("timed", 0, &timed, Progress{Next: 5 * time.Second}, nil), f.job("idle", 0, &idle, Progress{}, nil))
		time.Sleep(20*time.Minute + time.Second)
		requireAbout(t, "timed steps", timed.Load(), 19*12)
		requireAbout(t, "idle steps", idle.Load(), 20)
	})
}

// A backlog from a burst ends, even if clients go on adding work faster than steps of the usual
// size do it.
func TestJobCatchesUp(t *testing.T) {
	const burst, addedPerStep, usualStep = 50_000, 600, 250
	growth, pressure := Growth{Allowed: 100_000}, 0.0
	for added, done, steps := int64(burst), int64(0), 0; done < added; steps++ {
		added += addedPerStep
		n := min(usualStep*int64(stepScale(pressure)), added-done)
		done += n
		if pressure = growth.Pressure(uint64(added), n, done < added); pressure > 1 || steps > 300 {
			t.Fatalf("after %d steps, %d items are left at pressure %v", steps, added-done, pressure)
		}
	}
}

// The woken job waits neither for a tick nor for the pause after another job's step.
func TestWake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f fixture
		var woken, other atomic.Int64
		f.busyClients.Store(true)
		f.wake = make(chan struct{}, 1)
		f.start(t, nil, f.job("woken", 0, &woken, Progress{}, nil), f.job("other", time.Second, &other, Progress{More: true}, nil))
		time.Sleep(2 * time.Second)
		before := woken.Load()
		f.wake <- struct{}{}
		if synctest.Wait(); woken.Load() != before+1 {
			t.Errorf("%d steps, then %d", before, woken.Load())
		}
	})
}

// Under heavy load, even a step that finds no work takes longer than a tick.
func TestSlowIdleJobsStarveNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f fixture
		var idle, busy atomic.Int64
		f.start(t, nil,
			f.job("idle 1", 2*tickInterval, &idle, Progress{}, nil),
			f.job("idle 2", 2*tickInterval, &idle, Progress{}, nil),
			f.job("busy", 2*tickInterval, &busy, Progress{More: true}, nil))
		time.Sleep(time.Minute)
		if busy.Load() < 90 {
			t.Errorf("%d steps with work, and %d without", busy.Load(), idle.Load())
		}
	})
}

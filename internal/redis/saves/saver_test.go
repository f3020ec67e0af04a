package saves

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"repld/internal/redis/redisdir"
	"repld/wal"
)

// node has files whose saves take a fixed time.
type node struct {
	copiedAt time.Time // see Files.LastWrite
	atStart  redisdir.Saved
	*Saver
	stop                      func() error
	aof, epoch                atomic.Uint64
	applied, saved, attempts  atomic.Uint64
	full, alarmed, aofDeleted atomic.Bool
	appends
}

type files struct{ n *node }

func (files) Check([]redisdir.Export) error { return nil }
func (files) SetAppendOnly(bool) error      { return nil }
func (f files) HasAOF() bool                { return !f.n.aofDeleted.Load() }
func (files) Stamp() error                  { return nil }

func (f files) Saved() redisdir.Saved {
	saved := f.n.atStart
	saved.AOFDeleted = f.n.aofDeleted.Load()
	return saved
}

func (f files) Save(p redisdir.Plan, export func(io.Writer) (wal.LSN, error)) error {
	f.n.attempts.Add(1)
	lsn, err := export(io.Discard)
	if err != nil {
		return err
	}
	if f.SpareBytes() < saveBytes {
		return redisdir.ErrNoSpace
	}
	if f.n.full.Load() {
		return errors.New("full")
	}
	if p.AOF {
		f.n.aofDeleted.Store(f.n.aofDeleted.Load() && !p.Recreate)
		f.n.rewrites.Add(1)
		f.n.outgrown.Store(false)
		f.n.aof.Store(uint64(lsn))
	}
	if p.Snapshot {
		f.n.saved.Store(uint64(lsn))
	}
	return nil
}

func withNode(t *testing.T, s Schedule, takes time.Duration, test func(*testing.T, *node)) {
	n := &node{atStart: redisdir.Saved{Complete: true}}
	n.run(t, s, takes, test)
}

// run starts with appendonly if the node has cursors.
func (n *node) run(t *testing.T, s Schedule, takes time.Duration, test func(*testing.T, *node)) {
	synctest.Test(t, func(t *testing.T) {
		n.Saver = New(Options{
			Pin: n.pin, AppendOnly: n.room.Load() > 0,
			Files: files{n}, Schedule: s, Logger: slog.New(slog.DiscardHandler),
			Latest: func() wal.Position {
				return wal.Position{Epoch: wal.Epoch(n.epoch.Load()), LSN: wal.LSN(n.applied.Load())}
			},
			Alarm: func(text string) { n.alarmed.Store(text != "") },
			Export: func(ctx context.Context, w io.Writer) error {
				for i := range 2 {
					select {
					case <-time.After(takes / 2):
					case <-ctx.Done():
						return ctx.Err()
					}
					if i == 0 {
						_, _ = w.Write([]byte("keys")) // the files discard it
					}
				}
				return nil
			},
		})
		ctx, cancel := context.WithCancel(t.Context())
		n.stop = func() error {
			cancel()
			return n.Finish()
		}
		defer func() { _ = n.stop() }()
		go n.Run(ctx)
		n.MarkReady()
		test(t, n)
	})
}

func TestScheduledSavesTakeATwentiethOfTheTime(t *testing.T) {
	for _, full := range []bool{false, true} {
		withNode(t, Schedule{{time.Second, 0}}, 10*time.Second, func(t *testing.T, n *node) {
			n.full.Store(full)
			time.Sleep(2000 * time.Second)
			if got := n.attempts.Load(); got != 10 || n.alarmed.Load() != full {
				t.Errorf("%d attempts, alarm %v", got, n.alarmed.Load())
			}
			n.full.Store(false)
			time.Sleep(300 * time.Second)
			if n.alarmed.Load() || n.Status().Failed {
				t.Error("the alarm stays")
			}
		})
	}
}

func TestScheduleNeedsTimeAndChanges(t *testing.T) {
	withNode(t, DefaultSchedule(), 0, func(t *testing.T, n *node) {
		for _, step := range []struct {
			changes uint64
			wait    time.Duration
			saves   uint64
		}{
			{99, 59 * time.Minute, 0}, {0, 2 * time.Minute, 1},
			{100, 5 * time.Minute, 2}, {0, 2 * time.Hour, 2},
		} {
			n.applied.Add(step.changes)
			time.Sleep(step.wait)
			if got := n.Status(); got.Saves != step.saves {
				t.Errorf("after %+v: %+v", step, got)
			}
		}
	})
}

// R33
func TestRequestIsNotAnsweredByRunningSave(t *testing.T) {
	for _, background := range []bool{false, true} {
		withNode(t, Schedule{{time.Second, 0}}, time.Minute, func(t *testing.T, n *node) {
			time.Sleep(10 * time.Second)
			n.applied.Store(7)
			before := n.Status().LastSave
			if background {
				n.Start()
			} else if err := n.Save(t.Context()); err != nil {
				t.Fatal(err)
			}
			for n.Status().LastSave.Equal(before) {
				time.Sleep(time.Second)
			}
			if n.saved.Load() != 7 {
				t.Error("a job would copy old data")
			}
		})
	}
}

func TestEachBackgroundSaveChangesLastSave(t *testing.T) {
	withNode(t, nil, time.Millisecond, func(t *testing.T, n *node) {
		for range 3 {
			before := n.Status().LastSave.Unix()
			for n.Start(); n.Status().InProgress; {
				time.Sleep(time.Millisecond)
			}
			if n.Status().LastSave.Unix() == before {
				t.Error("a job would wait for ever")
			}
		}
	})
}

func TestStopSavesLikeRedis(t *testing.T) {
	for _, x := range []struct {
		schedule Schedule
		mode     StopMode
		saved    uint64
	}{
		{DefaultSchedule(), SaveIfConfigured, 1}, {DefaultSchedule(), NeverSave, 0},
		{nil, SaveIfConfigured, 0}, {nil, AlwaysSave, 1},
	} {
		withNode(t, x.schedule, 0, func(t *testing.T, n *node) {
			n.applied.Store(1)
			n.SetStopMode(x.mode)
			n.full.Store(true)
			if err := n.stop(); (err != nil) != (x.saved > 0) {
				t.Errorf("%+v on a full disk: %v", x, err)
			}
			n.full.Store(false)
			if err := n.stop(); err != nil || n.saved.Load() != x.saved {
				t.Errorf("%+v: %v", x, err)
			}
		})
	}
}

func TestRewindToSameLSNIsAChange(t *testing.T) {
	withNode(t, DefaultSchedule(), 0, func(t *testing.T, n *node) {
		n.applied.Store(7)
		err := n.Save(t.Context())
		n.epoch.Add(1)
		time.Sleep(61 * time.Minute)
		n.epoch.Add(1)
		if err = errors.Join(err, n.stop()); err != nil || n.Status().Saves != 3 {
			t.Errorf("%+v, %v", n.Status(), err)
		}
	})
}

// R35
func TestSaveThatStopsWritingMakesNoProgress(t *testing.T) {
	withNode(t, nil, 10*time.Hour, func(t *testing.T, n *node) {
		n.Start()
		for _, want := range []time.Duration{0, 3 * time.Hour, 2 * time.Hour} {
			time.Sleep(4 * time.Hour)
			if idle := time.Since(n.LastProgress()).Round(time.Hour); idle != want {
				t.Errorf("no progress for %v, want %v", idle, want)
			}
		}
	})
}

func (f files) LastWrite() time.Time { return f.n.copiedAt }

// R35
func TestCopyOfImportedFilesIsProgress(t *testing.T) {
	withNode(t, nil, time.Second, func(t *testing.T, n *node) {
		n.copiedAt = time.Now()
		if got := n.LastProgress(); !got.Equal(n.copiedAt) {
			t.Errorf("the last progress was at %v", got)
		}
	})
}

func (n *node) writeFor(d time.Duration) {
	for range d / time.Second {
		n.applied.Add(1)
		time.Sleep(time.Second)
	}
}

func (n *node) awaitRewrite() {
	for n.Status().Rewriting {
		time.Sleep(time.Millisecond)
	}
}

func TestAOFHasItsOwnSchedule(t *testing.T) {
	for takes, want := range map[time.Duration]uint64{0: 200, 10 * time.Second: 10} {
		withNode(t, nil, takes, func(t *testing.T, n *node) {
			n.SetAppendOnly(true)
			n.awaitRewrite()
			before := n.Status().LastSave
			n.writeFor(2000 * time.Second)
			time.Sleep(time.Hour)
			if got := n.attempts.Load(); got < want || got > want+2 || n.aof.Load() != 2000 {
				t.Errorf("%d saves of %v, up to write %d", got, takes, n.aof.Load())
			}
			if s := n.Status(); n.saved.Load() != 0 || s.Changes != 2000 || !s.LastSave.Equal(before) {
				t.Errorf("the snapshot counts as saved: %+v", s)
			}
			if err := n.stop(); err != nil || n.saved.Load() != 2000 {
				t.Errorf("the stop leaves an old snapshot: %v", err)
			}
		})
	}
}

// R33, R36
func TestCopyOfAOFWaitsForEarlierWrites(t *testing.T) {
	withNode(t, nil, time.Second, func(t *testing.T, n *node) {
		n.SetAppendOnly(true)
		synctest.Wait() // a save runs
		n.applied.Store(7)
		n.SetCopying(true)
		n.awaitRewrite()
		n.writeFor(copyPause - time.Second)
		if got := n.aof.Load(); got != 7 {
			t.Errorf("during the copy, the AOF has %d writes", got)
		}
		time.Sleep(aofInterval)
		if n.aof.Load() != n.applied.Load() {
			t.Error("a copy that never ends keeps the AOF old")
		}

		n.full.Store(true)
		n.SetCopying(true)
		n.writeFor(10 * time.Second)
		if s := n.Status(); !s.Rewriting || !s.AOFFailed || !n.alarmed.Load() {
			t.Errorf("a job would copy old data: %+v", s)
		}
		n.full.Store(false)
		n.awaitRewrite()
		if n.aof.Load() != n.applied.Load() || n.alarmed.Load() {
			t.Error("the failed save was not repeated")
		}
	})
}

func TestAOFRestsAfterSaveOfClient(t *testing.T) {
	withNode(t, nil, 0, func(t *testing.T, n *node) {
		n.SetAppendOnly(true)
		err := n.Save(t.Context())
		n.writeFor(savePause - time.Second)
		if err != nil || n.aof.Load() != 0 {
			t.Errorf("the AOF changes during a copy: %v", err)
		}
		time.Sleep(aofInterval)
		if n.aof.Load() != n.applied.Load() {
			t.Error("the AOF stays old")
		}
	})
}

package saves

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"repld/internal/redis/redisdir"
	"repld/wal"
)

// appends is the part of a node that gives it cursors. Each record takes one byte of room.
type appends struct {
	room            atomic.Int64 // 0: the node has no cursors
	passTakes       atomic.Int64 // nanoseconds
	standby         atomic.Bool
	outgrown        atomic.Bool  // until the next rewrite
	shortBy         atomic.Int64 // bytes less than ampleSpace
	recordedAt      atomic.Uint64
	rewrites        atomic.Int64
	currentlyPinned atomic.Int64
}

func (f files) Room() redisdir.Room { return redisdir.Room{Bytes: f.n.room.Load()} }

const (
	ampleSpace = 100 << 20
	saveBytes  = 50 << 20
)

func (f files) SpareBytes() int64 { return ampleSpace - f.n.shortBy.Load() }
func (files) SetPreamble(bool)    {}
func (files) UseReserve() func()  { return func() {} }

func (f files) RecordAOF(at wal.Position) error {
	f.n.recordedAt.Store(uint64(at.LSN))
	return nil
}

func (f files) Append(write func(io.Writer) error, lsn wal.LSN) error {
	if f.n.full.Load() {
		return errors.New("full")
	}
	err := write(io.Discard)
	f.n.aof.Store(uint64(lsn))
	return err
}

type cursor struct {
	n  *node
	at wal.Position
}

func (n *node) pin() (Cursor, error) {
	if n.room.Load() == 0 {
		return nil, nil
	}
	n.currentlyPinned.Add(1)
	return &cursor{n, n.o.Latest()}, nil
}

func (c *cursor) Position() wal.Position { return c.at }
func (c *cursor) IsCurrent() bool        { return !c.n.standby.Load() }
func (c *cursor) NeedsRewrite() bool     { return c.n.outgrown.Load() }
func (c *cursor) Close()                 { c.n.currentlyPinned.Add(-1) }

func (c *cursor) Export(ctx context.Context, w io.Writer) error { return c.n.o.Export(ctx, w) }

func (c *cursor) Poll(room int64) error {
	if int64(c.n.o.Latest().LSN-c.at.LSN) > room {
		return redisdir.ErrRewrite
	}
	return nil
}

func (c *cursor) Advance(_ context.Context, _ redisdir.Room, use func(func(io.Writer) error) error) error {
	c.at = c.n.o.Latest()
	return use(func(io.Writer) error {
		time.Sleep(time.Duration(c.n.passTakes.Load()))
		return nil
	})
}

// withAOF runs test after the first rewrite, which takes 2 s.
func withAOF(t *testing.T, s Schedule, test func(*testing.T, *node)) {
	withNode(t, s, 2*time.Second, func(t *testing.T, n *node) {
		n.room.Store(1000)
		n.SetAppendOnly(true)
		n.awaitRewrite()
		test(t, n)
		if _ = n.stop(); n.currentlyPinned.Load() != 0 {
			t.Errorf("%d states stay pinned", n.currentlyPinned.Load())
		}
	})
}

func (n *node) require(t *testing.T, rewrites int64, lag uint64) {
	t.Helper()
	if got := n.applied.Load() - n.aof.Load(); n.rewrites.Load() != rewrites || got > lag {
		t.Errorf("%d rewrites, and the AOF lacks %d writes", n.rewrites.Load(), got)
	}
}

func TestSteadyWritesAndScheduledSnapshotsCauseNoRewrite(t *testing.T) {
	withAOF(t, DefaultSchedule(), func(t *testing.T, n *node) {
		for range 1800 {
			n.writeFor(time.Second)
			n.require(t, 1, 13)
		}
		if saves := n.Status().Saves; saves != 1+5 {
			t.Errorf("%d snapshots", saves)
		}
	})
}

func TestRewriteReplacesAppend(t *testing.T) {
	for name, cause := range map[string]func(*node){
		"many changes":    func(n *node) { n.applied.Add(1001) },
		"a request":       func(n *node) { n.Start() },
		"mostly old data": func(n *node) { n.outgrown.Store(true) },
		"a slow append": func(n *node) {
			n.passTakes.Store(int64(3 * time.Second))
			n.writeFor(15 * time.Second)
			n.passTakes.Store(0)
		},
		"a failed append": func(n *node) {
			n.full.Store(true)
			for !n.alarmed.Load() {
				n.writeFor(time.Second)
			}
			n.full.Store(false)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withAOF(t, nil, func(t *testing.T, n *node) {
				cause(n)
				n.writeFor(5 * time.Minute)
				if n.require(t, 2, 11); n.alarmed.Load() || n.Status().AOFFailed {
					t.Error("the alarm stays")
				}
			})
		})
	}
}

// R33
func TestStandbyAnswersRequestWithStateOfActive(t *testing.T) {
	withAOF(t, nil, func(t *testing.T, n *node) {
		n.standby.Store(true)
		if err := n.Save(t.Context()); err != nil || n.currentlyPinned.Load() != 0 {
			t.Errorf("the save has the standby's own state: %v", err)
		}
		n.writeFor(5 * time.Minute)
		n.require(t, 3, 11)
	})
}

func TestAppendsWaitForCopy(t *testing.T) {
	withAOF(t, nil, func(t *testing.T, n *node) {
		n.SetCopying(true)
		n.awaitRewrite()
		if n.writeFor(10 * time.Minute); n.aof.Load() != 0 {
			t.Error("the AOF changes during a copy")
		}
		n.SetCopying(false)
		time.Sleep(aofInterval)
		n.require(t, 2, 0)
	})
}

// R33
func TestStopAppendsBeforeItsSave(t *testing.T) {
	for name, before := range map[string]func(*node){
		"an idle saver":      func(*node) {},
		"an aborted rewrite": (*node).Start,
		"a copy":             func(n *node) { n.SetCopying(true) },
		"mostly old data":    func(n *node) { n.outgrown.Store(true) },
	} {
		withAOF(t, nil, func(t *testing.T, n *node) {
			before(n)
			time.Sleep(1500 * time.Millisecond)
			n.applied.Add(7)
			stopped := make(chan error)
			go func() { stopped <- n.stop() }()
			synctest.Wait()
			if n.aof.Load() != 7 || n.recordedAt.Load() != 7 {
				t.Errorf("after %s, a kill would leave %d writes", name, n.aof.Load())
			}
			if err := <-stopped; err != nil || n.saved.Load() != 7 {
				t.Errorf("after %s, the stop has not saved: %v", name, err)
			}
		})
	}
}

// SHUTDOWN requests a save before the stop begins.
func TestRequestAppendsBeforeItsSave(t *testing.T) {
	withAOF(t, nil, func(t *testing.T, n *node) {
		n.applied.Add(7)
		go func() { _ = n.Save(t.Context()) }()
		synctest.Wait()
		n.require(t, 1, 0)
	})
}

// R33
func TestStopWithoutSaveCompletesAOF(t *testing.T) {
	for _, x := range []struct {
		mode         StopMode
		writes, kept uint64
		rewrites     int64
	}{{NeverSave, 7, 7, 1}, {NeverSave, 2000, 2000, 2}, {WriteNothing, 7, 0, 1}} {
		withAOF(t, nil, func(t *testing.T, n *node) {
			n.applied.Add(x.writes)
			time.Sleep(2 * checkInterval)
			n.SetStopMode(x.mode)
			if err := n.stop(); err != nil || n.saved.Load() != 0 {
				t.Errorf("%+v writes a snapshot: %v", x, err)
			}
			if n.aof.Load() != x.kept || n.rewrites.Load() != x.rewrites {
				t.Errorf("%+v: %d writes after %d rewrites", x, n.aof.Load(), n.rewrites.Load())
			}
		})
	}
}

// R36
func TestTightDiskKeepsAppends(t *testing.T) {
	for _, s := range []Schedule{nil, {{time.Minute, 1}}} {
		withAOF(t, s, func(t *testing.T, n *node) {
			n.shortBy.Store(ampleSpace - saveBytes/2)
			n.writeFor(10 * time.Minute)
			if n.require(t, 1, 13); n.alarmed.Load() != (s != nil) {
				t.Errorf("with the schedule %v, the alarm is %v", s, n.alarmed.Load())
			}
			n.outgrown.Store(true)
			before := n.attempts.Load()
			n.writeFor(time.Hour)
			if n.require(t, 1, 13); n.attempts.Load()-before > 4 || !n.alarmed.Load() {
				t.Errorf("%d attempts, alarm %v", n.attempts.Load()-before, n.alarmed.Load())
			}
			n.shortBy.Store(0)
			n.writeFor(time.Minute)
			if n.require(t, 2, 13); n.alarmed.Load() {
				t.Error("the alarm stays")
			}
		})
	}
}

func TestAppendsWaitBrieflyOnFullDisk(t *testing.T) {
	for full, rewrites := range map[time.Duration]int64{30 * time.Second: 1, 10 * time.Minute: 2} {
		withAOF(t, nil, func(t *testing.T, n *node) {
			n.shortBy.Store(ampleSpace)
			n.writeFor(full)
			if !n.alarmed.Load() || !n.Status().AOFFailed || n.attempts.Load() > 2 {
				t.Errorf("after %v: %d attempts, %+v", full, n.attempts.Load(), n.Status())
			}
			n.shortBy.Store(0)
			n.writeFor(15 * time.Second)
			if n.require(t, rewrites, 11); n.alarmed.Load() {
				t.Error("the alarm stays")
			}
		})
	}
}

func TestAOFThatWaitsLongForRewriteRaisesAlarm(t *testing.T) {
	withNode(t, nil, time.Minute, func(t *testing.T, n *node) {
		n.SetAppendOnly(true)
		n.awaitRewrite()
		if n.writeFor(maxLag - time.Second); n.alarmed.Load() {
			t.Error("the alarm is early")
		}
		if n.writeFor(time.Minute); !n.alarmed.Load() {
			t.Error("the AOF is old without an alarm")
		}
		if err := n.Save(t.Context()); err != nil || n.alarmed.Load() {
			t.Errorf("the alarm stays: %v", err)
		}
	})
}

// R33
func TestSaveBeforeStopAbortsRunningSave(t *testing.T) {
	withAOF(t, nil, func(t *testing.T, n *node) {
		answers := make(chan error)
		go func() { answers <- n.Save(t.Context()) }()
		time.Sleep(time.Second)
		n.applied.Add(7)
		go func() { answers <- n.SaveBeforeStop(t.Context()) }()
		synctest.Wait()
		n.require(t, 1, 0)
		if err := errors.Join(<-answers, <-answers); err != nil || n.saved.Load() != 7 {
			t.Errorf("a client gets no save: %v", err)
		}
	})
}

// R33
func TestStopOnFullDiskAppendsOrFails(t *testing.T) {
	for writes, appends := range map[uint64]bool{7: true, 2000: false} {
		withAOF(t, nil, func(t *testing.T, n *node) {
			n.shortBy.Store(2 * ampleSpace)
			n.applied.Add(writes)
			time.Sleep(2 * checkInterval)
			n.SetStopMode(NeverSave)
			if err := n.stop(); (err == nil) != appends || (n.aof.Load() == writes) != appends {
				t.Errorf("the AOF has %d of %d writes: %v", n.aof.Load(), writes, err)
			}
		})
	}
}

// R33
func TestStopCompletesAOFThatWasOldAtStart(t *testing.T) {
	for _, atStart := range []bool{true, false} {
		n := &node{atStart: redisdir.Saved{Complete: true, Outdated: atStart, LSN: 7}}
		n.applied.Store(7)
		if atStart {
			n.room.Store(1000)
		}
		n.run(t, nil, time.Minute, func(t *testing.T, n *node) {
			n.MarkUnchanged()
			n.room.Store(1000)
			n.SetAppendOnly(true)
			if !n.aofLags() {
				t.Error("the old AOF counts as current")
			}
			n.SetStopMode(NeverSave)
			if err := n.stop(); err != nil || n.aof.Load() != 7 {
				t.Errorf("the AOF has %d writes: %v", n.aof.Load(), err)
			}
		})
	}
}

// R33
func TestFirstRewriteAfterKillIsNeitherDelayedNorAborted(t *testing.T) {
	for mode, want := range map[StopMode]uint64{NeverSave: 9, WriteNothing: 0} {
		n := &node{atStart: redisdir.Saved{Complete: true, Time: time.Unix(1, 0)}}
		n.room.Store(1000)
		n.applied.Store(7)
		n.run(t, nil, 4*time.Second, func(t *testing.T, n *node) {
			began := time.Now()
			time.Sleep(3 * time.Second)
			n.applied.Store(9)
			n.SetStopMode(mode)
			if err := n.stop(); err != nil || n.aof.Load() != want || time.Since(began) > 4*time.Second {
				t.Errorf("after %v, the AOF has %d writes: %v", time.Since(began), n.aof.Load(), err)
			}
		})
	}
}

func TestDeletedAOFIsWrittenAgainOnlyOnRequest(t *testing.T) {
	for name, request := range map[string]func(*node){
		"none":         nil,
		"BGREWRITEAOF": func(n *node) { n.StartRewrite() },
		"appendonly": func(n *node) {
			n.SetAppendOnly(false)
			synctest.Wait()
			n.SetAppendOnly(true)
		},
	} {
		n := &node{atStart: redisdir.Saved{Complete: true}}
		n.room.Store(100)
		n.aofDeleted.Store(true)
		n.run(t, nil, time.Second, func(t *testing.T, n *node) {
			n.applied.Store(5)
			synctest.Sleep(time.Hour)
			err := n.Save(t.Context())
			if err != nil || n.saved.Load() != 5 || n.attempts.Load() != 1 || !n.alarmed.Load() {
				t.Errorf("%s: %d attempts, alarm %t: %v", name, n.attempts.Load(), n.alarmed.Load(), err)
			}
			if request != nil {
				request(n)
				synctest.Sleep(time.Minute)
			}
			err, stays := n.stop(), request == nil
			if errors.Is(err, redisdir.ErrAOFDeleted) != stays || (n.rewrites.Load() == 0) != stays ||
				n.alarmed.Load() != stays {
				t.Errorf("%s: %d rewrites, alarm %t: %v", name, n.rewrites.Load(), n.alarmed.Load(), err)
			}
		})
	}
}

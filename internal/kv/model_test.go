package kv

import (
	"context"
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/kv/layout"
	"repld/test/support/crashmem"
	"repld/wal"
)

// modelTest checks random writes against a model during evaluation, in flight, after Apply and
// after a crash.
type modelTest struct {
	t       *testing.T
	rng     *rand.Rand
	fs      *crashmem.FS
	s       *Store
	q       *Evaluator
	log     frameBuilder
	newest  model                  // after everything evaluated
	history map[wal.Position]model // at each frame's end
	frames  []*wal.Frame           // all frames so far
	applied int                    // number of frames applied
	now     time.Time
}

func newModelTest(t *testing.T, seed uint64, databases int) *modelTest {
	w := &modelTest{t: t, rng: rand.New(rand.NewPCG(seed, 7)), fs: crashmem.New(), newest: newModel(databases), now: t0}
	w.log.t = t
	w.history = map[wal.Position]model{{}: newModel(databases)}
	w.s = w.open(w.fs)
	w.q = w.s.NewEvaluator()
	w.q.maxPointDeletes = 8
	return w
}

func (w *modelTest) open(fs vfs.FS) *Store {
	return openTest(w.t, Options{FS: fs, MemTableBytes: 64 << 10})
}

// key picks from a small set of keys, so that records overlap. Some keys are prefixes of others.
func (w *modelTest) key() []byte {
	n := w.rng.IntN(25)
	return fmt.Appendf(nil, "%s%d", []string{"", "k", "k\x00", "\xff"}[n%4], n)
}

func (w *modelTest) expiry() int64 {
	if w.rng.IntN(2) == 0 {
		return 0
	}
	return w.now.UnixMilli() + int64(w.rng.IntN(400))
}

// evaluate makes one record of random operations, and checks what each of them sees.
func (w *modelTest) evaluate() {
	x := w.q.Begin(w.now)
	m := w.newest.clone()
	now := w.now.UnixMilli()
	for range 1 + w.rng.IntN(12) {
		db := w.rng.IntN(len(m))
		x.SelectDB(db)
		if len(m) > 1 && w.rng.IntN(10) == 0 {
			w.rearrange(x, m, db)
		}
		w.operate(x, m, db, now)
		if w.rng.IntN(20) == 0 {
			m.check(w.t, x, "txn")
		}
	}
	payload := x.Effects()
	if payload == nil || w.rng.IntN(8) == 0 {
		x.Abort()
		return
	}
	w.checkEffects(wal.Record{Kind: x.RecordKind(), Payload: payload}, m)
	x.Commit(w.log.add(x.RecordKind(), payload))
	w.newest = m
}

// checkEffects replays a record's decoded effects on the previous model and compares the result
// with want.
func (w *modelTest) checkEffects(r wal.Record, want model) {
	got := w.newest.clone()
	if err := layout.WalkEffects(r, func(e layout.Effect) error {
		switch {
		case e.Op == layout.OpSwap:
			got[e.Database], got[e.Other] = got[e.Other], got[e.Database]
		case e.Op == layout.OpClear:
			for db := range got {
				if e.Database == db || e.Database == NoDatabase {
					clear(got[db])
				}
			}
		case e.Row == layout.RowKey && e.Op == layout.OpSet:
			got[e.Database][string(e.Key)] = modelValue{string(e.Value), e.ExpireAt}
		case e.Row == layout.RowKey:
			delete(got[e.Database], string(e.Key))
		}
		return nil
	}); err != nil {
		w.t.Fatal(err)
	}
	if !reflect.DeepEqual(got, want) {
		w.t.Fatalf("the record tells of %v, and made %v", got, want)
	}
}

// rearrange performs a random operation on whole databases, or moves a key between two.
func (w *modelTest) rearrange(x *Txn, m model, db int) {
	other := w.rng.IntN(len(m))
	var err error
	switch w.rng.IntN(3) {
	case 0:
		m[db], m[other] = m[other], m[db]
		err = x.SwapDB(db, other)
	case 1:
		clear(m[db])
		err = x.FlushDB()
	default:
		key := w.key()
		if e, ok := m[db][string(key)]; ok && db != other {
			delete(m[db], string(key))
			m[other][string(key)] = e
			err = x.MoveToDB(key, other)
		}
	}
	if err != nil {
		w.t.Fatal(err)
	}
}

// sweep removes the keys of flushed databases, as the active does.
func (w *modelTest) sweep() {
	rows, err := w.q.AbandonedKeyRows(w.now, 1+w.rng.IntN(5))
	if err != nil {
		w.t.Fatal(err)
	}
	x := w.q.Begin(w.now)
	for _, row := range rows {
		if ok, err := x.DropAbandonedKey(row); err != nil || !ok {
			w.t.Fatalf("abandoned key %q: %v %v", row, ok, err)
		}
	}
	if p := x.Effects(); p != nil {
		x.Commit(w.log.add(x.RecordKind(), p))
	}
	x.Abort()
}

func (w *modelTest) operate(x *Txn, all model, db int, now int64) {
	m := all[db]
	key := w.key()
	old, present := m[string(key)]
	live := present && !layout.ExpiredAt(old.expireAt, now)
	var ok bool
	var err error
	switch n := w.rng.IntN(60); {
	case n < 25:
		v, at := fmt.Sprint("v", w.rng.IntN(1000)), w.expiry()
		m[string(key)] = modelValue{v, at}
		ok, err = live, x.Set(key, []byte(v), at)
	case n < 35:
		delete(m, string(key))
		ok, err = x.Delete(key)
	case n < 42:
		at := w.expiry()
		if live {
			m[string(key)] = modelValue{old.value, at}
		}
		ok, err = x.SetExpire(key, at)
	case n < 46:
		if present && !live {
			delete(m, string(key))
		}
		ok, err = x.DeleteExpired(x.metaRow(key))
		live = present && !live
	case n == 46:
		for _, keys := range all {
			clear(keys)
		}
		ok, err = live, x.Clear()
	default:
		var e Entry
		e, ok, err = x.Get(key)
		if ok && (string(e.Value) != old.value || e.ExpireAt != old.expireAt) {
			w.t.Fatalf("get %q: %q until %d, want %v", key, e.Value, e.ExpireAt, old)
		}
	}
	if err != nil || ok != live {
		w.t.Fatalf("operation on %q: %v, %v, want %v", key, ok, err, live)
	}
}

func (w *modelTest) cut() {
	if f := w.log.cut(); f != nil {
		w.frames = append(w.frames, f)
		w.history[f.End()] = w.newest.clone()
	}
}

// apply applies some of the frames in flight, and repeats some that are already applied.
func (w *modelTest) apply() {
	n := w.rng.IntN(len(w.frames) - w.applied + 1)
	from := max(0, w.applied-w.rng.IntN(3))
	if err := w.s.Apply(w.frames[from : w.applied+n]); err != nil {
		w.t.Fatal(err)
	}
	w.applied += n
	if w.rng.IntN(4) > 0 { // the sequencer may be notified late
		w.q.MarkApplied(w.s.Applied().LSN)
	}
	v := w.s.View(w.now)
	defer v.Close()
	w.history[w.s.Applied()].check(w.t, v, "applied state")
}

// expire deletes expired keys, as the active does.
func (w *modelTest) expire() {
	keys, err := w.q.ExpiredKeyRows(w.now, 1+w.rng.IntN(5))
	if err != nil {
		w.t.Fatal(err)
	}
	x := w.q.Begin(w.now)
	for _, key := range keys {
		ok, err := x.DeleteExpired(key)
		if err != nil || !ok {
			w.t.Fatalf("expired key %q: %v %v", key, ok, err)
		}
		s, user := layout.SplitKeyRow(key)
		if db := x.mapping.Database(s); db >= 0 {
			delete(w.newest[db], string(user))
		}
	}
	if p := x.Effects(); p != nil {
		x.Commit(w.log.add(x.RecordKind(), p))
	}
	x.Abort()
}

// crash opens the state as a power failure would leave it, checks that it is an exact prefix of the
// log, and replays the rest.
func (w *modelTest) crash() {
	durable, err := w.s.DurablyApplied()
	if err != nil {
		w.t.Fatal(err)
	}
	live := w.s.Applied()
	s := w.open(w.fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: w.rng.IntN(101), RNG: w.rng}))
	defer s.Close()
	at := s.Applied()
	if at.LSN < durable.LSN || at.LSN > live.LSN {
		w.t.Fatalf("recovered at %s, durable %s, live %s", at, durable, live)
	}
	m, ok := w.history[at]
	if !ok {
		w.t.Fatalf("recovered at %s, which was never the end of a frame", at)
	}
	v := s.View(w.now)
	m.check(w.t, v, "recovered state")
	_ = v.Close()
	for i := 0; i < w.applied; { // with different batch sizes than the first time
		n := min(1+w.rng.IntN(5), w.applied-i)
		if err := s.Apply(w.frames[i : i+n]); err != nil {
			w.t.Fatal(err)
		}
		i += n
	}
	if a, b := digest(w.t, w.s), digest(w.t, s); a != b {
		w.t.Fatalf("digests differ: live %+v, recovered %+v", a, b)
	}
}

func digest(t testing.TB, s *Store) Digest {
	t.Helper()
	sn, err := s.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	defer sn.Close()
	d, err := sn.Digest(context.Background(), 0)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// TestModel checks R7. A write sees every earlier write, applied or not. A reader sees the state at
// a frame boundary. A crash also leaves such a state, at or after the durable position, and
// replaying the log restores the rest.
func TestModel(t *testing.T) {
	seeds := uint64(20)
	if testing.Short() {
		seeds = 2
	}
	for seed := range seeds {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			w := newModelTest(t, seed, 1+int(seed%2)*2)
			for range 1500 {
				switch n := w.rng.IntN(100); {
				case n < 60:
					w.evaluate()
				case n < 80:
					w.cut()
				case n < 92:
					w.apply()
				case n < 95:
					w.now = w.now.Add(time.Duration(w.rng.IntN(150)) * time.Millisecond)
				case n < 97:
					w.expire()
				case n == 97:
					w.sweep()
				case n == 98:
					if err := w.s.Flush(); err != nil {
						t.Fatal(err)
					}
				default:
					w.crash()
				}
			}
			w.cut()
			if err := w.s.Apply(w.frames); err != nil {
				t.Fatal(err)
			}
			w.applied = len(w.frames)
			w.q.MarkApplied(w.s.Applied().LSN)
			if n := w.q.InFlight(); n != 0 || w.q.overlay.keys.n != 0 {
				t.Fatalf("overlay holds %d records, %d keys after all was applied", n, w.q.overlay.keys.n)
			}
			w.crash()
			if err := w.s.Flush(); err != nil {
				t.Fatal(err)
			}
			want := digest(t, w.s)
			if err := w.s.Close(); err != nil {
				t.Fatal(err)
			}
			rep, err := VerifyDir(context.Background(), w.fs, "state", nil)
			if err != nil || rep.Digest != want {
				t.Fatalf("verify: %+v, %v, want %+v", rep, err, want)
			}
		})
	}
}

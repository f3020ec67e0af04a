package archive

import (
	"context"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"repld/wal"
)

// withCompleteLog is like withHistory, but the archive has the log from its first record.
func withCompleteLog(t *testing.T, test func(*testHistory)) {
	synctest.Test(t, func(t *testing.T) {
		h := &testHistory{t: t, mem: &memStore{}, epoch: 1, at: []wal.Position{{}}}
		h.Archive = openMemArchive(t, h.mem, 0)
		must(t, h.ClaimForHistory(t.Context(), "A"))
		h.write(3)
		h.write(3)
		test(h)
	})
}

func (h *testHistory) log() Log {
	l, err := h.Log(h.t.Context())
	must(h.t, err)
	return l
}

func (h *testHistory) undone() []Undone {
	all, err := h.Undone(h.t.Context(), "", wal.Position{})
	must(h.t, err)
	return all
}

// ends returns the ends of the frames that walk yields after from.
func ends(
	t *testing.T, from wal.Position,
	walk func(context.Context, wal.Position, func(*wal.Frame) error) error,
) (all []wal.Position, _ error) {
	err := walk(t.Context(), from, func(f *wal.Frame) error {
		all = append(all, f.End())
		return nil
	})
	return all, err
}

// framesOf returns a log that has only the given frames.
func framesOf(frames []*wal.Frame) Frames {
	return func(from wal.Position, fn func(*wal.Frame) error) error {
		if frames[0].First > from.LSN+1 {
			return wal.ErrTrimmed
		}
		for _, f := range frames {
			if f.First <= from.LSN {
				continue
			}
			if err := fn(f); err != nil {
				return err
			}
		}
		return nil
	}
}

// R9: after any series of restores, the log is the current history, and the undone ranges have
// exactly the other records.
func TestEveryRecordIsCurrentOrUndone(t *testing.T) {
	for seed := range uint64(40) {
		withCompleteLog(t, func(h *testHistory) {
			rng := rand.New(rand.NewPCG(seed, 0))
			all := []*testHistory{h}
			for range 5 {
				source := all[rng.IntN(len(all))]
				h = source.fork(1 + rng.IntN(len(source.at)-1))
				h.write(1 + rng.IntN(4))
				all = append(all, h)
			}
			if got, err := ends(h.t, wal.Position{}, h.log().Walk); err != nil || !slices.Equal(got, h.at[1:]) {
				h.t.Fatalf("seed %d: the log is %v, want %v: %v", seed, got, h.at[1:], err)
			}
			offered := map[wal.Position]bool{}
			for _, u := range h.undone() {
				got, err := ends(h.t, u.From, u.Log.Walk)
				if err != nil || !slices.Contains(h.at, u.Fork) || got[len(got)-1] != u.To {
					h.t.Fatalf("seed %d: range %s after %s has %v: %v", seed, u.Name(), u.Fork, got, err)
				}
				for _, p := range got {
					offered[p] = true
				}
			}
			for _, earlier := range all {
				for _, p := range earlier.at {
					if current := slices.Contains(h.at, p); current == offered[p] {
						h.t.Fatalf("seed %d: %s is current: %v, and offered: %v", seed, p, current, offered[p])
					}
				}
			}
		})
	}
}

func TestRangeKeepsItsNameAfterLaterRestore(t *testing.T) {
	withCompleteLog(t, func(first *testHistory) {
		name := first.fork(2).undone()[0].Name()
		u, found := FindUndone(first.fork(4).undone(), name)
		if !found || u.From != first.at[4] || u.To != first.end() {
			t.Errorf("%s is found: %v, from %s to %s", name, found, u.From, u.To)
		}
	})
}

// A node finds what its restore has undone before it has written to the archive.
func TestUndoneBeforeGenerationBegins(t *testing.T) {
	withCompleteLog(t, func(h *testHistory) {
		all, err := h.Undone(h.t.Context(), "NEW", h.at[2])
		if err != nil || len(all) != 1 || all[0].From != h.at[2] || all[0].To != h.end() {
			t.Errorf("got %v: %v", all, err)
		}
	})
}

func TestForkAtBackupAheadOfLog(t *testing.T) {
	withCompleteLog(t, func(first *testHistory) {
		first.next(2)
		first.backUp()
		h := first.fork(8)
		for _, pair := range [][2]Log{{h.log(), first.log()}, {first.log(), h.log()}} {
			if fork, found, err := pair[0].Fork(h.t.Context(), pair[1]); fork != first.end() || !found {
				t.Errorf("the fork is %s, want %s: %v", fork, first.end(), err)
			}
		}
		if all := h.undone(); all != nil {
			t.Errorf("%s is undone", all[0].Name())
		}
	})
}

func TestUnarchivedEndJoinsItsGeneration(t *testing.T) {
	withCompleteLog(t, func(first *testHistory) {
		from := first.end()
		tail := first.next(3)
		mustPut(first.t, first.Archive, tail[:1]) // an earlier attempt was interrupted
		h := first.fork(2)
		for range 2 {
			must(h.t, h.AppendToReplaced(h.t.Context(), from, first.end(), framesOf(tail)))
		}
		u := h.undone()[0]
		if got, err := ends(h.t, u.From, u.Log.Walk); err != nil || !slices.Equal(got, first.at[3:]) {
			t.Errorf("got %v, want %v: %v", got, first.at[3:], err)
		}
	})
}

func TestSeekSkipsOnlyEarlierChunks(t *testing.T) {
	withCompleteLog(t, func(h *testHistory) {
		since := time.Now().Add(-time.Minute)
		h.write(3)
		for _, c := range []struct {
			lsn   wal.LSN
			since time.Time
			want  wal.LSN
		}{{0, time.Time{}, 0}, {3, time.Time{}, 0}, {4, time.Time{}, 3}, {99, time.Time{}, 6}, {0, since, 3}} {
			if got, _, err := h.log().Seek(h.t.Context(), 0, c.lsn, c.since); err != nil || got.LSN != c.want {
				t.Errorf("%+v: starts after LSN %d", c, got.LSN)
			}
		}
	})
}

func TestExpiryKeepsLogForSalvage(t *testing.T) {
	withCompleteLog(t, func(first *testHistory) {
		h := first.fork(2)
		h.write(2)
		h.backUp()
		policy := RetentionPolicy{Keep: 1, Salvage: time.Hour}
		for _, kept := range []bool{true, false} {
			out, err := h.Expire(h.t.Context(), policy)
			must(h.t, err)
			err = h.log().CheckFrom(h.t.Context(), h.at[2])
			if kept != (out.Chunks == 0) || kept == out.SalvageUntil.IsZero() || (kept && err != nil) {
				t.Errorf("want the log kept: %v; got %+v, %v", kept, out, err)
			}
			time.Sleep(time.Hour)
		}
	})
}

func TestRollbackKeepsLogForSalvage(t *testing.T) {
	withCompleteLog(t, func(h *testHistory) {
		for age, kept := range map[time.Duration]bool{time.Minute: true, 2 * time.Hour: false} {
			e := &expiry{Archive: h.Archive, policy: RetentionPolicy{Salvage: time.Hour}}
			e.notes.add("notes/branch-2-1", time.Now().Add(-age))
			if until, err := e.salvageEnd(h.t.Context()); err != nil || until.IsZero() == kept {
				t.Errorf("after %s, the log is kept until %s: %v", age, until, err)
			}
		}
	})
}

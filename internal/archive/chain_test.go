package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/wal"
)

// testHistory writes one generation in simulated time: one record each minute.
type testHistory struct {
	*Archive
	t     *testing.T
	mem   *memStore
	epoch wal.Epoch
	at    []wal.Position // by LSN
}

// withHistory runs test on a first generation with backups at LSN 2 and 6, and the log after the
// first of them.
func withHistory(t *testing.T, test func(*testing.T, *testHistory)) {
	synctest.Test(t, func(t *testing.T) {
		h := &testHistory{t: t, mem: &memStore{}, epoch: 1, at: []wal.Position{{}}}
		h.Archive = openMemArchive(t, h.mem, 0)
		must(t, h.ClaimForHistory(t.Context(), "A"))
		h.next(2)
		h.backUp()
		h.write(4)
		h.backUp()
		test(t, h)
	})
}

func (h *testHistory) end() wal.Position { return h.at[len(h.at)-1] }

func (h *testHistory) next(n int) (out []*wal.Frame) {
	for range n {
		time.Sleep(time.Minute)
		o := wal.FrameOptions{Epoch: h.epoch, Time: time.Now()}
		f, err := wal.EncodeFrame(h.end(), o, []wal.Record{{Kind: wal.KindMark}})
		must(h.t, err)
		h.at = append(h.at, f.End())
		out = append(out, f)
	}
	return out
}

func (h *testHistory) write(n int) Chunk { return mustPut(h.t, h.Archive, h.next(n)) }

func (h *testHistory) backUp() Backup {
	return backupAt(h.t, h.Archive, h.end(), strings.Repeat("x", len(h.at)))
}

// begin returns a new generation whose history continues h after lsn.
func (h *testHistory) begin(lsn int) *testHistory {
	time.Sleep(time.Minute)
	newest := openMemArchive(h.t, h.mem, 0)
	n := newest.Generation() + 1
	a, err := newest.BeginGeneration(h.t.Context(), strings.Repeat("A", n))
	must(h.t, err)
	return &testHistory{a, h.t, h.mem, wal.Epoch(100 * n), slices.Clone(h.at[:lsn+1])}
}

// fork is like begin, and also links the generation and writes two records.
func (h *testHistory) fork(lsn int) *testHistory {
	child := h.begin(lsn)
	_, err := child.LinkToParent(h.t.Context(), child.end(), time.Now())
	must(h.t, err)
	child.write(2)
	return child
}

// restore reads to the end of the log, from a backup up to an LSN.
func (h *testHistory) restore(upTo wal.LSN) (end wal.Position, err error) {
	ctx := h.t.Context()
	o := BaseOptions{AllowEmpty: true, Inherit: true, Warn: func(error) {}}
	o.Filter = func(all []Backup) []Backup {
		return slices.DeleteFunc(all, func(b Backup) bool { return b.Position.LSN > upTo })
	}
	err = h.TryBackups(ctx, o, func(b Base) error {
		path, err := h.VerifiedReplayPath(ctx, b.Chunks, b.Position, 0, 0)
		for _, f := range b.Files {
			err = errors.Join(err, h.generation(b.generation).fetchFile(ctx, f))
		}
		end = b.Position
		return errors.Join(err, h.Frames(ctx, path)(end, func(f *wal.Frame) error {
			end = f.End()
			return nil
		}))
	})
	return end, err
}

func (h *testHistory) mustRestore(upTo wal.LSN) {
	h.t.Helper()
	if end, err := h.restore(upTo); err != nil || end != h.end() {
		h.t.Fatalf("generation %d is restored to %s, want %s: %v", h.Generation(), end, h.end(), err)
	}
	if r, err := h.Check(h.t.Context(), true, nil); err != nil || r.To != h.end() {
		h.t.Fatalf("the check of generation %d ends at %s: %v", h.Generation(), r.To, err)
	}
}

func (h *testHistory) expire(fromStart bool) ExpireResult {
	h.t.Helper()
	time.Sleep(48 * time.Hour)
	out, err := h.Expire(h.t.Context(), RetentionPolicy{Keep: 1, FromStart: fromStart})
	must(h.t, err)
	return out
}

func (h *testHistory) removeAll(folder string) {
	maps.DeleteFunc(h.mem.objects, func(key string, _ []byte) bool {
		return strings.HasPrefix(key, h.objectKey(folder))
	})
}

// servedAt returns the generation for a time, or the refusal.
func (h *testHistory) servedAt(at time.Time) string {
	a, err := Open(h.t.Context(), Options{Store: h.mem, Cluster: "shop", At: at})
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(a.Generation())
}

// R26: generations without a backup are restored from their ancestors, wherever they fork.
func TestChainIsRestoredWithoutNewBackup(t *testing.T) {
	for fork := 2; fork <= 6; fork++ {
		for second := 2; second <= fork+2; second++ {
			withHistory(t, func(t *testing.T, first *testHistory) {
				child := first.fork(fork)
				grandchild := child.fork(second)
				for _, h := range []*testHistory{first, child, grandchild} {
					h.mustRestore(99)
				}
			})
		}
	}
}

func TestChainFollowsDiscardedBranch(t *testing.T) {
	withHistory(t, func(t *testing.T, first *testHistory) {
		promoted := &testHistory{first.Archive, t, first.mem, 2, slices.Clone(first.at[:4])}
		promoted.write(1)
		promoted.backUp()
		promoted.write(3)
		child, other := first.fork(5), promoted.fork(5)
		first.expire(false)
		child.mustRestore(99)
		other.mustRestore(99)
	})
}

// R23: the same epoch and LSN do not make a parent.
func TestChainNeedsTheSameHash(t *testing.T) {
	withHistory(t, func(t *testing.T, first *testHistory) {
		first.at[4].Hash++
		child := first.fork(4)
		link, err := child.Link(t.Context())
		found, baseErr := child.HasBase(t.Context())
		if link.Parent != 0 || found || errors.Join(err, baseErr) != nil {
			t.Errorf("link %v, base %t: %v, %v", link, found, err, baseErr)
		}
	})
}

func TestChainDoesNotPassForMissingLog(t *testing.T) {
	withHistory(t, func(t *testing.T, first *testHistory) {
		child := first.fork(4)
		child.removeAll("log")
		if end, err := child.restore(99); !errors.Is(err, ErrNoBase) {
			t.Errorf("restored to %s: %v", end, err)
		}
	})
}

// R26: expiry keeps the way to a fork for as long as the child has its log after it.
func TestChainSurvivesExpiry(t *testing.T) {
	withHistory(t, func(t *testing.T, first *testHistory) {
		child := first.fork(4)
		first.expire(false)
		child.mustRestore(4)
		child.backUp()
		child.expire(true)
		first.expire(false)
		child.mustRestore(4)

		grandchild := child.fork(5)
		child.expire(false)
		first.expire(false)
		grandchild.mustRestore(5)

		grandchild.backUp()
		grandchild.expire(false)
		child.expire(false)
		first.mustRestore(2)
		if out := first.expire(false); len(out.Backups) != 1 || out.Chunks != 1 {
			t.Errorf("with no dependent child, expiry has removed %+v", out)
		}
		grandchild.mustRestore(99)
	})
}

func TestChainIsKeptForReader(t *testing.T) {
	withHistory(t, func(t *testing.T, first *testHistory) {
		child := first.fork(4)
		o := BaseOptions{Inherit: true, Warn: func(err error) { t.Error(err) }}
		must(t, child.TryBackups(t.Context(), o, func(b Base) error {
			child.backUp()
			child.expire(false)
			if _, err := first.DeleteGeneration(t.Context()); !errors.Is(err, ErrNeeded) {
				t.Errorf("deletion during a restore: %v", err)
			}
			child.mustRestore(4)
			return child.fetchTo(t.Context(), b.Backup, t.TempDir())
		}))
	})
}

func TestTimeSelectsGeneration(t *testing.T) {
	for _, linked := range []bool{true, false} {
		withHistory(t, func(t *testing.T, first *testHistory) {
			inFirst := time.Now()
			second := first.fork(4)
			inSecond := time.Now()
			third := first.fork(3)
			if !linked { // as release 0.5.0 has written them
				second.removeAll(chainFolder)
				third.removeAll(chainFolder)
			}
			got := first.servedAt(inFirst) + first.servedAt(inSecond) + first.servedAt(time.Now())
			if got != "123" {
				t.Errorf("linked %t: selected %s", linked, got)
			}
			second.removeAll("")
			if got := first.servedAt(inSecond); !strings.Contains(got, "--generation") {
				t.Errorf("a time in a removed generation: %s", got)
			}
		})
	}
}

// R19: a time that two histories have selects neither.
func TestTimeInTwoGenerationsIsRefused(t *testing.T) {
	withHistory(t, func(t *testing.T, first *testHistory) {
		first.fork(4)
		both := time.Now()
		first.write(1)
		if got := first.servedAt(both); !strings.Contains(got, "--generation") {
			t.Errorf("selected %s", got)
		}
	})
}

// R26: the new generation archives the frames that a restore has taken from a survivor.
func TestTimeAmongUnarchivedFrames(t *testing.T) {
	withHistory(t, func(t *testing.T, first *testHistory) {
		local := Unarchived{FS: vfs.NewMem(), Dir: "unarchived"}
		archived := time.Now()
		recovered := first.next(3)
		must(t, local.Add(first.at[7], recovered[1:2])) // by an interrupted attempt
		must(t, local.Add(first.at[6], recovered[:2]))
		must(t, local.Add(first.at[8], recovered[2:]))
		child := first.begin(9)
		start, err := local.Start(child.end())
		must(t, err)
		_, err = child.LinkToParent(t.Context(), start, time.Now())
		must(t, err)
		must(t, local.Upload(t.Context(), child.Archive, start.LSN, 9))
		child.write(1)
		child.mustRestore(99)
		if got := first.servedAt(archived) + first.servedAt(recovered[1].Time); got != "12" {
			t.Errorf("selected %s", got)
		}
		must(t, local.FS.Remove(local.path(first.at[8])))
		if start, err := local.Start(first.at[9]); start != first.at[9] || err != nil {
			t.Errorf("incomplete frames start at %s: %v", start, err)
		}
	})
}

// R23: each refusal of a deletion has a remedy.
func TestDeleteGeneration(t *testing.T) {
	withHistory(t, func(t *testing.T, first *testHistory) {
		refused := func(h *testHistory, remedy string) {
			t.Helper()
			if _, err := h.DeleteGeneration(t.Context()); !strings.Contains(fmt.Sprint(err), remedy) {
				t.Fatalf("generation %d: want %q: %v", h.Generation(), remedy, err)
			}
		}
		protected := first.backUp().ID
		must(t, first.SetProtected(t.Context(), protected, true))
		second := first.fork(4)
		third := second.fork(5)
		refused(third, "it is the newest")
		refused(second, "backup create")
		third.backUp()
		refused(first, "backup delete --generation 2")
		_, err := second.DeleteGeneration(t.Context())
		must(t, err)
		refused(first, "--remove")
		must(t, first.SetProtected(t.Context(), protected, false))
		first.store = &ruledStore{memStore: first.mem, noDelete: true}
		refused(first, "allow deletion")
		first.store = first.mem
		first.mustRestore(99)

		first.store = hookedStore{first.mem, func(key string) error {
			if strings.Contains(key, "/log/") {
				return io.ErrClosedPipe
			}
			return nil
		}}
		refused(first, "repeat the command")
		if _, err := first.restore(99); !errors.Is(err, ErrDeleted) {
			t.Errorf("restore after an interrupted deletion: %v", err)
		}
		first.store = first.mem
		_, err = first.DeleteGeneration(t.Context())
		must(t, err)
		third.mustRestore(99)
		all, err := third.Generations(t.Context())
		if err != nil || all[0].Bytes+all[1].Bytes != 0 || !all[0].Deleted || all[2].Backups != 1 {
			t.Errorf("%+v, %v", all, err)
		}
	})
}

// R31: former nodes learn of a restore even after their generation was removed by other means.
func TestReplacedHistoryOutlivesItsGeneration(t *testing.T) {
	withHistory(t, func(t *testing.T, first *testHistory) {
		second := first.fork(4)
		first.removeAll(historyFolder)
		third := second.fork(5)
		second.removeAll("")
		for id, want := range map[string]bool{"A": true, "AA": true, "AAA": false, "B": false} {
			if got, err := third.Replaces(t.Context(), id); got != want || err != nil {
				t.Errorf("history %s: %t, %v", id, got, err)
			}
		}
	})
}

func TestReadOnlyArchiveIsNotWritten(t *testing.T) {
	withHistory(t, func(t *testing.T, first *testHistory) {
		child := first.fork(4)
		child.removeAll(metadataName)
		watched := hookedStore{first.mem, func(key string) error {
			t.Errorf("%s is changed", key)
			return nil
		}}
		var err error
		child.Archive, err = Open(t.Context(), Options{Store: watched, Cluster: "shop", ReadOnly: true})
		must(t, err)
		_, err = child.restore(99)
		must(t, err)
	})
}

func TestCheckDuringExpiry(t *testing.T) {
	for _, newBackup := range []bool{false, true} {
		withHistory(t, func(t *testing.T, h *testHistory) {
			checker := openMemArchive(t, h.mem, 0)
			checker.store = &afterLogListing{Store: h.mem, do: func() {
				if newBackup {
					h.write(1)
					h.backUp()
				}
				h.expire(false)
			}}
			if r, err := checker.Check(t.Context(), true, nil); err != nil || r.From != h.end() {
				t.Errorf("new backup %t: %+v, %v", newBackup, r, err)
			}
		})
	}
}

// afterLogListing calls do once, when the log has been listed.
type afterLogListing struct {
	Store
	do   func()
	once sync.Once
}

func (s *afterLogListing) List(
	ctx context.Context, prefix, after string, fn func(ObjectInfo) error,
) error {
	if strings.HasSuffix(prefix, "/log/") {
		defer s.once.Do(s.do)
	}
	return s.Store.List(ctx, prefix, after, fn)
}

func TestMachinesInLockedStore(t *testing.T) {
	store := &ruledStore{lockedFor: time.Hour}
	withRules(t, store, func(t *testing.T, a *Archive, _ []Backup) {
		var want []Machine
		for _, name := range []string{"a", "b", "c"} {
			if got, err := a.Machines(t.Context()); !slices.Equal(got, want) || err != nil {
				t.Fatalf("%v, want %v: %v", got, want, err)
			}
			want = append(want, Machine{Name: name, Addr: name + ":7600"})
			must(t, a.SetMachines(t.Context(), want))
			must(t, a.SetMachines(t.Context(), want))
		}
		store.flip(a, fmt.Sprintf(machinesName, 3))
		if _, err := a.Machines(t.Context()); !errors.Is(err, ErrDamaged) {
			t.Errorf("a damaged list: %v", err)
		}
		must(t, a.SetMachines(t.Context(), want))
		_, err := a.Machines(t.Context())
		must(t, err)
	})
}

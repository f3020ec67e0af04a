package archive

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"repld/wal"
)

const day = 24 * time.Hour

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// ruledStore applies the rules of a bucket, by the age of each object.
type ruledStore struct {
	*memStore
	lockedFor time.Duration
	noDelete  bool
	coldAfter time.Duration // 0 for never
	coldOnly  string        // part of the keys that become cold
	refusals  atomic.Int64
}

func (s *ruledStore) checkLock(ctx context.Context, key string) error {
	if i, err := s.Stat(ctx, key); err == nil && time.Since(i.Modified) < s.lockedFor {
		s.refusals.Add(1)
		return fs.ErrPermission
	}
	return nil
}

func (s *ruledStore) Put(ctx context.Context, key string, r io.Reader, size int64) error {
	if err := s.checkLock(ctx, key); err != nil {
		return err
	}
	return s.memStore.Put(ctx, key, r, size)
}

func (s *ruledStore) Renew(ctx context.Context, key string) error {
	if err := s.checkLock(ctx, key); err != nil {
		return err
	}
	return s.memStore.Renew(ctx, key)
}

func (s *ruledStore) Delete(ctx context.Context, key string) error {
	if s.noDelete || s.checkLock(ctx, key) != nil {
		return fs.ErrPermission
	}
	return s.memStore.Delete(ctx, key)
}

func (s *ruledStore) classify(i ObjectInfo) ObjectInfo {
	old := s.coldAfter > 0 && time.Since(i.Modified) > s.coldAfter
	i.Cold = old && strings.Contains(i.Key, s.coldOnly)
	return i
}

func (s *ruledStore) Stat(ctx context.Context, key string) (ObjectInfo, error) {
	i, err := s.memStore.Stat(ctx, key)
	return s.classify(i), err
}

func (s *ruledStore) List(
	ctx context.Context, prefix, after string, fn func(ObjectInfo) error,
) error {
	classified := func(i ObjectInfo) error { return fn(s.classify(i)) }
	return s.memStore.List(ctx, prefix, after, classified)
}

func (s *ruledStore) Get(ctx context.Context, key string) (io.ReadCloser, error) {
	if i, err := s.Stat(ctx, key); err == nil && i.Cold {
		return nil, ErrCold
	}
	return s.memStore.Get(ctx, key)
}

// withRules runs test in simulated time, on the archive of [threeBackups] in s.
func withRules(t *testing.T, s *ruledStore, test func(*testing.T, *Archive, []Backup)) {
	synctest.Test(t, func(t *testing.T) {
		m, a, all := threeBackups(t)
		s.memStore = m
		a.store = s
		test(t, a, all)
	})
}

// readBack reads the files of a backup as a restore does.
func readBack(t *testing.T, a *Archive, b Backup) error {
	reader, err := Open(t.Context(), Options{Store: a.store, Cluster: "shop", KeyFile: a.o.KeyFile})
	if err != nil {
		return err
	}
	o := BaseOptions{ID: b.ID, Warn: func(error) {}}
	return reader.TryBackups(t.Context(), o, func(base Base) (err error) {
		for _, f := range base.Files {
			err = errors.Join(err, reader.fetchFile(t.Context(), f))
		}
		return err
	})
}

// backUpAgain repeats the last backup of [threeBackups].
func backUpAgain(t *testing.T, a *Archive, all []Backup) Backup {
	t.Helper()
	src := source(t, 0, "cont")
	src.Position = all[2].Position
	return mustBackUp(t, a, src)
}

// R26: the log needs no overwriting, whatever the age of the archive.
func TestLockedStoreTakesLog(t *testing.T) {
	s := &ruledStore{lockedFor: 30 * day}
	withRules(t, s, func(t *testing.T, a *Archive, all []Backup) {
		must(t, a.ClaimForHistory(t.Context(), "OWN"))
		<-time.After(8 * day)
		log := frames(t, all[2].Position, 1, 3)
		for i := range log {
			must(t, a.ClaimForHistory(t.Context(), "OWN"))
			mustPut(t, a, log[i:i+1])
		}
		if n := s.refusals.Load(); n != 2 {
			t.Errorf("%d refusals, want one for about.json and one for the label", n)
		}
		repeated := mustPut(t, a, log[:1])
		s.flip(a, repeated.name())
		if _, err := a.PutFrames(t.Context(), log[:1]); !IsRefused(err) {
			t.Errorf("a damaged chunk counts as archived: %v", err)
		}
		for range 2 {
			must(t, a.NoteGap(t.Context(), 1))
			must(t, a.SetProtected(t.Context(), all[0].ID, true))
			a.o.Store = s
			_, err := a.BeginGeneration(t.Context(), "NEXT")
			must(t, err)
		}
	})
}

// R26: an expiry that may not delete leaves every backup ready for a restore.
func TestRefusedExpiryLeavesBackupsUsable(t *testing.T) {
	for _, s := range []*ruledStore{{lockedFor: 30 * day}, {noDelete: true}} {
		withRules(t, s, func(t *testing.T, a *Archive, all []Backup) {
			<-time.After(8 * day)
			out, err := a.Expire(t.Context(), RetentionPolicy{Keep: 1, Age: 7 * day})
			if !errors.Is(err, ErrRetained) || out.Kept != 3 || out.Chunks != 0 {
				t.Fatalf("%+v, %v", out, err)
			}
			must(t, readBack(t, a, all[0]))

			// The remedies.
			s.noDelete = false
			longer := RetentionPolicy{Keep: 1, Age: 31 * day}
			for _, kept := range []int{3, 1} {
				if out, err := a.Expire(t.Context(), longer); err != nil || out.Kept != kept {
					t.Fatalf("%+v, %v, want %d backups", out, err, kept)
				}
				<-time.After(24 * day)
			}
		})
	}
}

// R26: in a locked store, expiry keeps a backup that is read for long, or protected just now.
func TestLockedStoreKeepsWhatIsInUse(t *testing.T) {
	s := &ruledStore{lockedFor: day}
	withRules(t, s, func(t *testing.T, a *Archive, all []Backup) {
		<-time.After(2 * day)
		protected := false
		expiring := &Archive{o: a.o, limiter: a.limiter}
		expiring.store = hookedStore{s, func(key string) error {
			if key == a.objectKey(all[1].manifestName()) && !protected {
				protected = true
				must(t, a.SetProtected(t.Context(), all[1].ID, true))
			}
			return nil
		}}
		o := BaseOptions{ID: all[0].ID, Warn: func(err error) { t.Error(err) }}
		must(t, a.TryBackups(t.Context(), o, func(Base) error {
			<-time.After(3 * readerLease)
			_, err := expiring.Expire(t.Context(), RetentionPolicy{Keep: 1})
			return err
		}))
		for _, b := range all {
			must(t, readBack(t, a, b))
		}
	})
}

func TestChangedFileIsNeverStored(t *testing.T) {
	s := &ruledStore{noDelete: true}
	withRules(t, s, func(t *testing.T, a *Archive, all []Backup) {
		key := a.objectKey(objectName(all[2].Files[0].Object))
		delete(s.objects, key)
		src := source(t, 6, "cont")
		for _, text := range []string{"CONT", "con"} {
			must(t, os.WriteFile(filepath.Join(src.Dir, src.Files[0].Name), []byte(text), 0o600))
			_, err := a.CreateBackup(t.Context(), src, nil)
			if !errors.Is(err, ErrDamaged) || s.objects[key] != nil {
				t.Errorf("stored %q: %v", s.objects[key], err)
			}
		}
	})
}

// R26: a new backup can be restored at once, and a check counts on nothing in cold storage.
func TestColdObjectsAreNotReused(t *testing.T) {
	for _, part := range []string{"/objects/", ""} {
		s := &ruledStore{coldAfter: 3 * day, coldOnly: part}
		withRules(t, s, func(t *testing.T, a *Archive, all []Backup) {
			<-time.After(4 * day)
			if _, err := a.Check(t.Context(), false, nil); err == nil {
				t.Errorf("%q: the check passes", part)
			}
			if err := readBack(t, a, all[2]); !errors.Is(err, ErrCold) {
				t.Errorf("%q: %v", part, err)
			}
			b := backUpAgain(t, a, all)
			must(t, readBack(t, a, b))
			for _, deep := range []bool{false, true} {
				r, err := a.Check(t.Context(), deep, nil)
				if err != nil || r.From != b.Position || r.Cold == 0 || r.Earlier != nil {
					t.Errorf("%q: %+v, %v", part, r, err)
				}
			}
		})
	}
}

func TestEachColdManifestHasItsOwnWarning(t *testing.T) {
	s := &ruledStore{coldAfter: 3 * day, coldOnly: "/backups/"}
	withRules(t, s, func(t *testing.T, a *Archive, all []Backup) {
		<-time.After(4 * day)
		backUpAgain(t, a, all)
		var got, want []string
		o := BaseOptions{Warn: func(err error) { got = append(got, err.Error()) }}
		must(t, a.TryBackups(t.Context(), o, func(Base) error { return nil }))
		for _, b := range all {
			want = append(want, "a backup cannot be read: "+b.manifestName()+": "+ErrCold.Error())
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestExpireKeepsObjectsOfColdManifest(t *testing.T) {
	s := &ruledStore{coldAfter: 3 * day, coldOnly: "/backups/"}
	withRules(t, s, func(t *testing.T, a *Archive, all []Backup) {
		<-time.After(4 * day)
		backUpAgain(t, a, all)
		if _, err := a.Expire(t.Context(), RetentionPolicy{Keep: 9}); !errors.Is(err, ErrCold) {
			t.Error(err)
		}
		s.coldAfter = 0
		_, err := a.Expire(t.Context(), RetentionPolicy{Keep: 9})
		must(t, errors.Join(err, readBack(t, a, all[0])))
	})
}

// R26: the points between the end of the log and a later backup cannot be restored.
func TestCheckWithBackupAheadOfLog(t *testing.T) {
	for _, at := range []wal.Position{{Epoch: 1, LSN: 50}, {Epoch: 2, LSN: 5}} {
		_, a, all := threeBackups(t)
		backupAt(t, a, at, "after a gap")
		r, err := a.Check(t.Context(), true, nil)
		earlier := []Range{{From: all[0].Position, To: all[2].Position}}
		if at.Epoch == 2 {
			earlier = nil // the archive does not say yet where that epoch has branched off
		}
		if err != nil || r.From != at || r.To != at || !slices.Equal(r.Earlier, earlier) {
			t.Errorf("%+v, %v", r, err)
		}
	}
}

package archive

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"repld/wal"
)

func openFolder(t *testing.T, dir string) *Archive {
	t.Helper()
	a, err := Open(t.Context(), Options{URL: "file://" + dir, Cluster: "shop", Create: true})
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// backupAt makes a backup of one file.
func backupAt(t *testing.T, a *Archive, at wal.Position, content string) Backup {
	t.Helper()
	src := source(t, at.LSN, content)
	src.Position = at
	b, err := a.CreateBackup(t.Context(), src, nil)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func putChunks(t *testing.T, a *Archive, chunks ...[]*wal.Frame) {
	t.Helper()
	for _, c := range chunks {
		if _, err := a.PutFrames(t.Context(), c); err != nil {
			t.Fatal(err)
		}
	}
}

// R23: a backup of discarded records does not replace the last backup of the current history.
func TestExpireKeepsCurrentHistory(t *testing.T) {
	for _, length := range []int{1, 8} { // the new epoch ends before or after the discarded backup
		a := openFolder(t, t.TempDir())
		old := frames(t, wal.Position{}, 1, 8)
		current := frames(t, old[3].End(), 2, length)
		end := current[length-1].End()
		putChunks(t, a, old[:2], old[2:], current)
		oldest := backupAt(t, a, old[0].End(), "oldest")
		good := backupAt(t, a, old[1].End(), "good")
		discarded := backupAt(t, a, old[6].End(), "discarded")
		expire := func(from wal.Position, want ...string) {
			t.Helper()
			if out, err := a.Expire(t.Context(), RetentionPolicy{Keep: 1, Grace: -1}); err != nil || !slices.Equal(out.Backups, want) {
				t.Fatalf("expired %v (%v), want %v", out.Backups, err, want)
			}
			if r, err := a.Check(t.Context(), true, nil); err != nil || r.From != from || r.To != end {
				t.Fatalf("check: %+v (%v), want %s to %s", r, err, from, end)
			}
		}
		expire(good.Position, oldest.ID)
		expire(good.Position)
		backupAt(t, a, end, "new")
		expire(end, good.ID, discarded.ID)
	}
}

// R23: no backup expires while the newest one is damaged, even if its sizes are right.
func TestExpireReadsNewestBackup(t *testing.T) {
	a := openFolder(t, t.TempDir())
	log := frames(t, wal.Position{}, 1, 2)
	backupAt(t, a, log[0].End(), "older")
	newest := backupAt(t, a, log[1].End(), "new")
	if err := a.store.Put(t.Context(), a.objectKey(objectName(newest.Files[0].Object)), strings.NewReader("bad"), 3); err != nil {
		t.Fatal(err)
	}
	if _, err := a.Expire(t.Context(), RetentionPolicy{Keep: 1, Grace: -1}); !errors.Is(err, ErrDamaged) {
		t.Errorf("expire: %v", err)
	}
	if all, err := a.Backups(t.Context()); err != nil || len(all) != 2 {
		t.Errorf("%d backups are left (%v), want 2", len(all), err)
	}
}

// A complete log can be restored although every backup holds discarded records.
func TestCheckCountsCompleteLog(t *testing.T) {
	a := openFolder(t, t.TempDir())
	old := frames(t, wal.Position{}, 1, 4)
	current := frames(t, old[1].End(), 2, 1)
	putChunks(t, a, old[:2], old[2:], current)
	backupAt(t, a, old[3].End(), "discarded")
	if r, err := a.Check(t.Context(), true, nil); err != nil || r.From.LSN != 0 || r.To != current[0].End() {
		t.Errorf("%+v, %v", r, err)
	}
}

func TestScheduleKeepsManualBackupWithoutItsLog(t *testing.T) {
	a, ctx := openFolder(t, t.TempDir()), t.Context()
	log := frames(t, wal.Position{}, 1, 8)
	putChunks(t, a, log[:2], log[2:4], log[4:6], log[6:])
	var all []Backup
	for i, note := range []string{"before the release", NoteScheduled, NoteScheduled} {
		src := source(t, log[2*i+1].Last(), note+strings.Repeat("!", i))
		src.Position, src.Note = log[2*i+1].End(), note
		b, err := a.CreateBackup(ctx, src, nil)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, b)
	}
	out, err := a.Expire(ctx, RetentionPolicy{Keep: 1, Grace: -1, KeepManual: true})
	if err != nil || !slices.Equal(out.Backups, []string{all[1].ID}) || out.Chunks != 3 {
		t.Fatalf("the schedule has expired %+v: %v", out, err)
	}
	at := all[0].Position
	if err := a.SetProtected(ctx, all[0].ID, true); err == nil || !strings.Contains(err.Error(), "--to-lsn 4") {
		t.Errorf("the protection of a log that has expired: %v", err)
	}
	if r, err := a.Check(ctx, true, nil); err != nil || !slices.Equal(r.Earlier, []Range{{at, at}}) {
		t.Errorf("check: %+v, %v", r, err)
	}
	chunks, _ := a.Chunks(ctx)
	if _, err := a.VerifiedReplayPath(ctx, chunks, at, at.LSN, 0); err != nil {
		t.Errorf("the backup cannot be restored: %v", err)
	}
	older, err := a.OlderThan(ctx, all[2].ID, 6, 0, nil)
	if err != nil || !slices.Equal(older.Manual, []string{all[0].ID}) {
		t.Errorf("a purge would be told %+v, %v", older, err)
	}
	out, err = a.Expire(ctx, RetentionPolicy{Keep: 1, Grace: -1})
	if err != nil || !slices.Equal(out.Backups, []string{all[0].ID}) {
		t.Errorf("an operator has expired %+v: %v", out, err)
	}
}

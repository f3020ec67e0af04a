package archiving

import (
	"testing"
	"time"

	"repld/internal/archive"
	"repld/test/support/bubble"
	"repld/wal"
)

func TestRetentionKeepsPeriod(t *testing.T) {
	const every, retain = time.Hour, 150 * time.Minute
	for name, tc := range map[string]struct {
		clockJump time.Duration
		nodes     int // that take the backup that is due
	}{
		"steady":            {0, 1},
		"two nodes at once": {0, 2},
		"clock jumps ahead": {1000 * time.Hour, 1},
	} {
		run := func(t *testing.T) {
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			ar, err := archive.Open(t.Context(), archive.Options{
				URL: "file://" + t.TempDir(), Cluster: "shop", Group: "default", Create: true,
			})
			must(err)
			src := archive.BackupSource{Node: "a", Position: wal.Position{Epoch: 1, LSN: 1}, Note: archive.NoteScheduled}
			backUp := func() {
				_, err := ar.CreateBackup(t.Context(), src, func(archive.Progress) {})
				must(err)
			}
			for range 4 {
				backUp()
				time.Sleep(every)
			}
			time.Sleep(tc.clockJump)
			all, err := ar.Backups(t.Context())
			must(err)
			policy := retention(all, every, retain, time.Now())
			for range tc.nodes {
				backUp()
			}
			policy.Keep++ // as in maintainBackups
			expired, err := ar.Expire(t.Context(), policy)
			must(err)
			if len(expired.Backups) != 1 || expired.Backups[0] != all[0].ID {
				t.Errorf("expired %v, want only the oldest, %s", expired.Backups, all[0].ID)
			}
		}
		t.Run(name, func(t *testing.T) { bubble.Test(t, run) })
	}
}

// R19: a backup from a node with a wrong clock does not silence the alert for old backups.
func TestLastBackupIgnoresFutureDates(t *testing.T) {
	past := archive.Backup{Node: "past", Created: time.Now().AddDate(0, 0, -3)}
	future := archive.Backup{Node: "future", Created: time.Now().AddDate(1, 0, 0)}
	for _, all := range [][]archive.Backup{{past, future}, {future, past}} {
		var a Archiver
		if a.recordBackups(all...); a.mu.last.Node != past.Node {
			t.Errorf("the last backup is from %v", a.mu.last.Created)
		}
	}
}

// The period needs the log before the first backup, until that backup is as old as the period.
func TestRetentionKeepsLogBeforeFirstBackup(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const every, retain = time.Hour, 150 * time.Minute
		must := func(_ any, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		ar, err := archive.Open(t.Context(), archive.Options{URL: "file://" + t.TempDir(), Cluster: "shop", Create: true})
		must(ar, err)
		f, err := wal.EncodeFrame(wal.Position{}, wal.FrameOptions{Epoch: 1, Time: time.Now()}, []wal.Record{{Kind: wal.KindMark}})
		must(f, err)
		must(ar.PutFrames(t.Context(), []*wal.Frame{f}))
		for hour, want := range []int{0, 0, 0, 1} {
			all, err := ar.Backups(t.Context())
			must(all, err)
			policy := retention(all, every, retain, time.Now())
			must(ar.CreateBackup(t.Context(), archive.BackupSource{Node: "a", Position: f.End()}, nil))
			policy.Keep++ // as in maintainBackups
			if expired, err := ar.Expire(t.Context(), policy); err != nil || expired.Chunks != want {
				t.Errorf("hour %d: %d chunks expired (%v), want %d", hour, expired.Chunks, err, want)
			}
			time.Sleep(every)
		}
	})
}

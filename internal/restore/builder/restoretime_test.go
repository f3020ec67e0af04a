package builder

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/archive"
	"repld/wal"
)

// A backup that contains a record after the target time is not used, even if a wrong clock dates
// the backup earlier.
func TestRestoreToTimeWithWrongClock(t *testing.T) {
	t.Parallel()
	for _, late := range []bool{false, true} {
		ar, err := archive.Open(t.Context(), archive.Options{URL: "file://" + t.TempDir(), Cluster: "shop", Create: true})
		if err != nil {
			t.Fatal(err)
		}
		now := time.Now()
		src := archive.BackupSource{FS: vfs.Default, Position: wal.Position{Epoch: 1, LSN: 4, Hash: 4}}
		if late {
			src.Written = now.Add(3 * time.Minute)
		}
		if _, err := ar.CreateBackup(t.Context(), src, nil); err != nil {
			t.Fatal(err)
		}
		// The backup has no files, so a restore that uses it finds it damaged.
		o := Options{Archive: ar, Of: "shop", Cluster: "x", Node: "r", Dir: t.TempDir(), ToTime: now.Add(time.Minute)}
		if _, err := Run(t.Context(), o); errors.Is(err, archive.ErrNotFound) != late || errors.Is(err, archive.ErrDamaged) == late {
			t.Errorf("late %t: %v", late, err)
		}
	}
}

// R19: a restore replays the frames of a clock that was ahead and was corrected before the target.
// It does not depend on the log after the target.
func TestRestoreToTimeWithDecreasingTimes(t *testing.T) {
	t.Parallel()
	ar, err := archive.Open(t.Context(), archive.Options{URL: "file://" + t.TempDir(), Cluster: "shop", Create: true})
	if err != nil {
		t.Fatal(err)
	}
	times := []int64{40, 141, 142, 45, 46, 51}
	var path []archive.ReplayStep
	var end wal.Position
	for _, at := range times {
		f, err := wal.EncodeFrame(end, wal.FrameOptions{Epoch: 1, Time: time.Unix(at, 0)}, []wal.Record{{Kind: wal.KindEffects}})
		if err != nil {
			t.Fatal(err)
		}
		chunk, err := ar.PutFrames(t.Context(), []*wal.Frame{f})
		if err != nil {
			t.Fatal(err)
		}
		end = f.End()
		path = append(path, archive.ReplayStep{Chunk: chunk, To: end.LSN})
	}
	path = append(path, archive.ReplayStep{To: end.LSN + 1}) // a missing chunk
	r := restorer{Options: Options{Archive: ar, ToTime: time.Unix(50, 0), Progress: func(string, float64) {}}}
	var got []int64
	err = r.walkToTime(t.Context(), r.archivedLog(t.Context(), path), wal.Position{}, func(f *wal.Frame) error {
		got = append(got, f.Time.Unix())
		return nil
	})
	if err != nil || !slices.Equal(got, times[:5]) || !r.passedTarget {
		t.Errorf("replayed %v, passed the target: %t, error: %v", got, r.passedTarget, err)
	}
}

package builder

import (
	"errors"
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
		if _, err := Run(t.Context(), o); errors.Is(err, ErrNothingArchived) != late || errors.Is(err, archive.ErrDamaged) == late {
			t.Errorf("late %t: %v", late, err)
		}
	}
}

package archiving

import (
	"testing"
	"time"

	"repld/internal/archive"
)

// R19: a backup from a node with a wrong clock does not suspend the schedule.
func TestNextBackupIgnoresFutureDates(t *testing.T) {
	now := time.Unix(1e9, 0)
	all := []archive.Backup{{Created: now.Add(-time.Hour)}, {Created: now.AddDate(1, 0, 0)}}
	if got := nextBackup(all, 24*time.Hour, now).Sub(now); got != 23*time.Hour {
		t.Errorf("the next backup is due in %v, want 23h", got)
	}
}

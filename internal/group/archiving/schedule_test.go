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

// R36: heavy writes bring a backup forward, within a bound.
func TestBackupIsDueEarlyOnceLogOutweighsIt(t *testing.T) {
	now := time.Unix(1e9, 0)
	for _, tc := range []struct {
		size, log int64
		age       time.Duration
		want      bool
	}{
		{1 << 30, 1<<30 + 1, time.Hour, true},
		{1 << 30, 1 << 30, 23 * time.Hour, false},
		{1 << 30, 1 << 40, 59 * time.Minute, false},
		{1, minEarlyLogBytes, time.Hour, false},
	} {
		last := archive.Backup{Created: now.Add(-tc.age), Files: []archive.File{{Size: tc.size}}}
		if got := isDueEarly(last, tc.log, 24*time.Hour, now); got != tc.want {
			t.Errorf("%+v: got %t", tc, got)
		}
	}
}

// Neither early backups nor an unchecked one at its start shorten the period.
func TestRetentionCoversPeriodWithEarlyBackups(t *testing.T) {
	now := time.Unix(1e9, 0)
	var all []archive.Backup
	for age := range 100 {
		all = append(all, archive.Backup{Created: now.Add(-time.Duration(age) * time.Hour), Unchecked: age == 48})
	}
	if got := now.Sub(retention(all, 24*time.Hour, 48*time.Hour, now).Since); got != 49*time.Hour {
		t.Errorf("the oldest kept backup is %v old, want 49h", got)
	}
}

func TestUncheckedBackupPostponesTheScheduleOnlyBriefly(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Now()
	for age, want := range map[time.Duration]time.Duration{day: uncheckedGrace, day / 2: day / 2} {
		all := []archive.Backup{{Created: now.Add(-age)}, {Created: now, Unchecked: true}}
		if got := nextBackup(all, day, now).Sub(now); got != want {
			t.Errorf("%s after a checked backup, the next is due in %s, want %s", age, got, want)
		}
	}
}

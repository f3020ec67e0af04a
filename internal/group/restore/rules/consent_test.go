package rules

import (
	"testing"
	"time"

	"repld/wal"
)

// R31: the command was given an hour ago, when the archive ended at LSN 10 of epoch 3.
func TestConsentCoversOnlyEarlierWrites(t *testing.T) {
	consent := Consent{Age: time.Hour, Seen: map[string]wal.Position{old: {Epoch: 3, LSN: 10}}}
	current, aside := Copy{History: old}, Copy{History: old, Aside: "before"}
	const before, since = 2 * time.Hour, time.Minute
	for _, tc := range []struct {
		name  string
		in    Copy
		epoch wal.Epoch
		lsn   wal.LSN
		age   time.Duration
		want  bool
	}{
		{"archived, by a clock that is ahead", current, 3, 10, since, true},
		{"not archived", current, 3, 11, before, true},
		{"by an active that kept running", current, 3, 11, since, false},
		{"after a restart, by a clock that is behind", current, 4, 11, before, false},
		{"after an unarchived failover", aside, 4, 11, before, true},
		{"between the commands of two machines", aside, 4, 11, since, false},
		{"of an unknown history", Copy{History: "OTHER"}, 1, 1, since, false},
	} {
		if got := consent.Covers(tc.in, wal.Position{Epoch: tc.epoch, LSN: tc.lsn}, tc.age); got != tc.want {
			t.Errorf("a write %s: got %t", tc.name, got)
		}
	}
}

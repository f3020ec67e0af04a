package replicate

import (
	"testing"
	"time"

	"repld/wal"
)

// R34: recent ages are exact, and old ones are never too high, which would shrink a sync set early.
func TestRecordAgesAreBounded(t *testing.T) {
	const last = 10 * maxAgeMarks
	var ages recordAges
	at := func(lsn wal.LSN) time.Time { return time.Unix(int64(lsn), 0) }
	for lsn := wal.LSN(1); lsn <= last; lsn++ {
		ages.observe(wal.Position{Epoch: 1, LSN: lsn}, at(lsn))
	}
	now := at(last + 1)
	for lsn := range wal.LSN(last + 1) {
		got, exact := ages.after(lsn, now), now.Sub(at(lsn+1))
		if got > exact || got < min(exact, maxAgeMarks/2*time.Second) {
			t.Fatalf("the record after %d is %v old, not %v", lsn, exact, got)
		}
	}
	if len(ages.marks) > maxAgeMarks {
		t.Errorf("%d marks", len(ages.marks))
	}
	ages.observe(wal.Position{Epoch: 2, LSN: 5}, now)
	if got := ages.after(5, now); got != 0 {
		t.Errorf("a truncated record is %v old", got)
	}
}

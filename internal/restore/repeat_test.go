package restore

import (
	"testing"
	"time"

	"repld/internal/operate/admin"
)

// R31: whatever has changed since its first run, a repeated command loses the group's new writes
// only with --discard. That always lets it proceed, and another target does not need it.
func TestRepeatedCommandKeepsNewWrites(t *testing.T) {
	targets := []admin.RestoreTarget{
		{}, {Generation: 1}, {ToLSN: 7}, {ToLSN: 7, Epoch: 2}, {ToTime: time.Unix(1, 0)},
	}
	changes := []func(*repetition){
		func(r *repetition) { r.now.From = "file:///offsite/" },
		func(r *repetition) { r.now.Of = "shop" },
		func(r *repetition) { r.now.KeyFile = "key" },
		func(r *repetition) { r.now.Backup = "older" },
		func(r *repetition) { r.grown = true },
		func(r *repetition) { r.serves = true },
		func(r *repetition) { r.ownHistory = true },
		func(r *repetition) { r.discards = true },
	}
	for _, was := range targets {
		for _, now := range targets {
			for subset := range 1 << len(changes) {
				r := repetition{was: was, now: now}
				for i, change := range changes {
					if subset&(1<<i) != 0 {
						change(&r)
					}
				}
				proceeds := was != now || r.discards || (r.ownHistory && !r.serves)
				identical := was == now && subset == 0
				if got := r.judge(); (got == newRestore) != proceeds || (identical && got != alreadyDone) {
					t.Fatalf("%+v: verdict %d", r, got)
				}
			}
		}
	}
}

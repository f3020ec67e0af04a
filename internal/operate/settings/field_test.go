package settings

import (
	"testing"
	"time"
)

func TestDefault(t *testing.T) {
	type options struct {
		Apply
		Log   struct{ WAL } `key:"wal"`
		Sync  Sync          `key:"sync"`
		Scrub Scrub         `key:"scrub"`
	}
	o := Default[options]()
	if o.Mode != ModeHot || o.Log.Retain != 1<<30 || o.Scrub.Every != 6*time.Hour {
		t.Errorf("defaults: %+v", o)
	}
	// Derived defaults are left to the caller. A rate may be 0, but not an interval.
	o.Scrub = Scrub{}
	const want = "sync.shrink_after is not set\nscrub.every is not set"
	if err := CheckSet(&o); err == nil || err.Error() != want {
		t.Errorf("CheckSet: %v, want %s", err, want)
	}
}

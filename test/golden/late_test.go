package golden

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/latetime"
	"repld/internal/recovery"
	"repld/wal"
)

// late is the data directory of a node whose clock was an hour ahead in epoch 1, and then right.
const late = "late/node"

func TestLateFrames(t *testing.T) {
	var target recovery.TimeTarget
	place := func(f *wal.Frame) error {
		if latetime.IsMarked(f.Time) != (f.Epoch > 1) {
			t.Errorf("a frame of epoch %d is dated %v", f.Epoch, f.Time)
		}
		if f.Epoch == 1 {
			target.Time = f.Time
		}
		target.Place(f)
		return nil
	}
	_, err := wal.Verify(vfs.Default, late+"/groups/default/wal", wal.VerifyOptions{OnFrame: place})
	must(t, err)
	err = target.Check(target.Time.Add(24 * time.Hour))
	if !strings.Contains(fmt.Sprint(err), "a clock was set back") {
		t.Errorf("a target just before the marked frames: %v", err)
	}
}

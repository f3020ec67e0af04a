package switchover

import (
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/durable"
	"repld/internal/operate/admin"
)

// A switchover that cannot be persisted is not scheduled. An invalid file schedules nothing and
// does not prevent startup.
func TestScheduleFile(t *testing.T) {
	files := vfs.NewMem()
	var s scheduleStore
	if bad, err := s.open(files, "missing/switchover"); bad != nil || err != nil {
		t.Fatal(bad, err)
	}
	if _, err := s.set(admin.ScheduledSwitchover{At: time.Unix(1, 0)}); err == nil || s.get() != nil {
		t.Fatalf("planned without a file: %v", err)
	}
	for _, text := range []string{"", "{", "{}", "null", `{"at":"now"}`} {
		if err := durable.ReplaceFile(files, "switchover", []byte(text)); err != nil {
			t.Fatal(err)
		}
		var s scheduleStore
		if bad, err := s.open(files, "switchover"); bad == nil || err != nil || s.get() != nil {
			t.Errorf("%q: %v, %v, planned %+v", text, bad, err, s.get())
		}
		if already, err := s.set(admin.ScheduledSwitchover{At: time.Unix(1, 0)}); already || err != nil {
			t.Errorf("over %q: %v", text, err)
		}
	}
}

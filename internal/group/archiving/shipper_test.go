package archiving

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/group/alarms"
	"repld/internal/operate/events"
)

// A promotion that is canceled before log shipping has stopped raises an alarm that explains what
// to do.
func TestInterruptedEndRaisesAlarm(t *testing.T) {
	journal, err := events.Open(events.Options{FS: vfs.NewMem(), Dir: "events", Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	s := &Shipper{o: Options{Alarms: alarms.New(journal)}}
	s.from.Of = "shop"
	s.mu.cancel, s.mu.done = func() {}, make(chan struct{})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := s.StopForPromotion(ctx, 1); err == nil || !strings.Contains(s.o.Alarms.Get(AlarmShip), "promote this node again") {
		t.Errorf("%v, alarm %q", err, s.o.Alarms.Get(AlarmShip))
	}
}

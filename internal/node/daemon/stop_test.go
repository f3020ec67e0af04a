package daemon

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"repld/internal/operate/config"
)

// R35: the save makes progress for an hour, and then hangs.
func TestStopWaitsWhileItsSaveMakesProgress(t *testing.T) {
	for setting, want := range map[string]time.Duration{
		"": time.Hour + 30*time.Second, "30s": 30 * time.Second,
	} {
		var o config.LoadOptions
		if setting != "" {
			o.Translated = []config.Translated{{Key: "stop.timeout", Text: setting}}
		}
		c, err := config.Load(o)
		if c == nil { // the required settings do not matter
			t.Fatal(err)
		}
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			d := &daemon{config: c}
			d.saveProgress = func() time.Time { return began.Add(min(time.Since(began), time.Hour)) }
			ctx, stop := context.WithCancel(t.Context())
			stop()
			err := d.awaitExit(ctx, nil)
			if took := time.Since(began); took != want || !errors.Is(err, ErrUnclean) {
				t.Errorf("with stop.timeout %q, after %v: %v", setting, took, err)
			}
		})
	}
}

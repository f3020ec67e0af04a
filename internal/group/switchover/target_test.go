package switchover

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"repld/failover"
)

// A preparation can be used once, only in its own epoch, and only for a short time.
func TestPreparationExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var h preparation
		prepare := func() {
			h.survey, h.epoch, h.expires = new(failover.SurveyDone), 7, time.Now().Add(preparationTTL)
		}
		prepare()
		if h.take(7) == nil || h.take(7) != nil {
			t.Error("a preparation does not count once")
		}
		prepare()
		if h.take(8) != nil || h.take(7) != nil {
			t.Error("a preparation counts in another epoch")
		}
		prepare()
		ctx, cancel := context.WithTimeout(t.Context(), preparationTTL)
		defer cancel()
		<-ctx.Done()
		if h.take(7) != nil {
			t.Error("a preparation counts too long")
		}
	})
}

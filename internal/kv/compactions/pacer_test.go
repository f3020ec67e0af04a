package compactions

import (
	"testing"
	"testing/synctest"
	"time"
)

// Compactions yield to reads only while their debt is bounded, and only a bulk load is slowed down
// early (R27).
func TestPacer(t *testing.T) {
	for name, c := range map[string]struct {
		reads, written, sublevels int
		yields                    bool
		excess                    int
	}{
		"idle":              {0, 0, BulkSublevels + 1, false, 0},
		"reads":             {busyReads, bulkRate / 2, BulkSublevels + 1, true, 0},
		"reads, deep L0":    {busyReads, 0, MaxSublevels + 2, false, 2},
		"reads beside load": {busyReads, bulkRate, BulkSublevels + 1, false, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			var p Pacer
			p.load()
			for range c.reads {
				p.RecordRead()
			}
			p.RecordWrite(c.written)
			time.Sleep(rateWindow)
			pause, _ := p.Pause(workSlice, func() int { return c.sublevels })
			if excess := p.ExcessSublevels(c.sublevels); (pause > 0) != c.yields || excess != c.excess {
				t.Errorf("%s: a pause of %v, and %d sublevels too many", name, pause, excess)
			}
		})
	}
}

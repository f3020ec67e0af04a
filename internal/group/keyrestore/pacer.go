package keyrestore

import (
	"context"
	"time"

	"repld/internal/base/sleep"
)

// pacer leaves half of the time to clients while the node is busy.
type pacer struct {
	busy  func() bool
	since time.Time
}

const (
	minWorkTime = 5 * time.Millisecond
	maxPause    = 100 * time.Millisecond
)

// yield is called between small steps of work.
func (p *pacer) yield(ctx context.Context) {
	worked := time.Since(p.since)
	if worked < minWorkTime {
		return
	}
	if !p.since.IsZero() && p.busy() {
		sleep.AtMost(ctx, min(worked, maxPause), nil)
	}
	p.since = time.Now()
}

package group

import (
	"context"
	"time"

	"repld/internal/base/quiesce"
	"repld/internal/group/heartbeat"
)

const (
	// aloneIdleTime is how long a node with [Options.SmallFootprint] is idle before it quiesces.
	aloneIdleTime = time.Second
	// alonePause is its heartbeat.pause. It has no peers to ask after a pause.
	alonePause = 8 * time.Second
)

func (o *Options) completeFootprint() {
	o.SmallFootprint = o.SmallFootprint && len(o.Peers) == 0
	if o.SmallFootprint && o.Heartbeat.Doze > 0 {
		o.quiescence = quiesce.NewSignal()
		o.roundRobin = new(heartbeat.RoundRobin)
		o.Heartbeat.Pause = max(o.Heartbeat.Pause, alonePause)
	}
}

// quiesceAlone quiesces an idle active without peers, until ctx ends.
func (g *Group) quiesceAlone(ctx context.Context) error {
	signal := g.o.quiescence
	defer signal.Wake()
	t := signal.Ticker(aloneIdleTime, quiesce.Interval)
	defer t.Stop()
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return nil
		}
		if !signal.ConsumeWake() && g.Active() {
			signal.MarkIdle()
			signal.SetQuiesced(true)
		}
	}
}

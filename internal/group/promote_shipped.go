package group

import (
	"context"
	"fmt"
	"time"

	"repld/internal/group/promoteplan"
	"repld/wal"
)

// shippedLoss describes what a log-shipping standby lacks if its history ends at last.
func (p *promotion) shippedLoss(last wal.LSN) string {
	of, _ := p.ship.Source()
	loss := promoteplan.Shipping{Cluster: of}.Loss(last)
	if t, err := p.log.TimeOf(last); err == nil && !t.IsZero() {
		loss += fmt.Sprintf(" (written %s, %s ago)", t.UTC().Format(time.RFC3339), time.Since(t).Round(time.Second))
	}
	return loss
}

// catchUpShipping has the shipper read the rest of the archive.
func (p *promotion) catchUpShipping(ctx context.Context) error {
	c, err := p.ship.CatchUp(ctx)
	p.noteOmissions(c)
	return err
}

// endShipping stops log shipping for good.
func (p *promotion) endShipping(ctx context.Context) error {
	p.changes = append(p.changes, "log shipping has stopped")
	return p.ship.StopForPromotion(ctx, p.log.End().Epoch)
}

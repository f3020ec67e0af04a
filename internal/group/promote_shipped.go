package group

import (
	"context"
	"fmt"
	"time"

	"repld/internal/base/secret"
	"repld/internal/operate/admin"
	"repld/wal"
)

// planShipped plans to make a log-shipping standby the active of its own cluster. The operator must
// always allow data loss: writes that the source cluster acknowledged after the end of the archive
// are missing, and this node cannot fence that cluster.
func (p *promotion) planShipped() (admin.PromoteResult, error) {
	of, url := p.ship.Source()
	end := p.log.End()
	unfenced := fmt.Sprintf("%s may still be running and cannot be fenced from here: stop its nodes, or its clients, first", of)
	r := admin.PromoteResult{
		Node: p.o.Name, Allowed: true, Epoch: end.Epoch + 1, Previous: p.fence.Epoch(), From: end, Source: secret.RedactURL(url),
		LossSummary: p.shippedLoss(end.LSN), Reasons: []string{unfenced},
	}
	if p.target != nil {
		r.From, r.LossSummary = p.target.At, p.shippedLoss(p.target.LSN)
	}
	switch {
	case p.store.Blank() || p.state.MissingReason() != "":
		return refuse(r, p.o.Name+" has no state from the archive yet")
	case p.self.IsOnHold() && p.target == nil:
		return refuse(r, p.o.Name+" is held: release it, or promote it to a point in time")
	case !p.req.AllowDataLoss && !p.req.Plan:
		return refuse(r, fmt.Sprintf("%s is a log-shipping standby: %s; then repeat the command with --allow-data-loss",
			p.o.Name, unfenced))
	case !p.req.AllowDataLoss:
		p.notes = append(p.notes, "the promotion needs --allow-data-loss, because "+of+
			" may have acknowledged writes that are not archived")
	}
	p.notes = append(p.notes, unfenced)
	return r, nil
}

// shippedLoss describes what a log-shipping standby lacks if its history ends at last.
func (p *promotion) shippedLoss(last wal.LSN) string {
	of, _ := p.ship.Source()
	loss := fmt.Sprintf("any writes that %s acknowledged after LSN %d", of, last)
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

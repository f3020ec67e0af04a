package group

import (
	"context"
	"fmt"
	"time"

	"repld/failover"
	"repld/internal/base/secret"
	"repld/internal/operate/admin"
)

// promoteShippingStandby makes a log-shipping standby the active of its own cluster. The operator
// must always allow data loss: writes that the source cluster acknowledged after the end of the
// archive are missing, and this node cannot fence that cluster.
func (a API) promoteShippingStandby(ctx context.Context, req admin.PromoteRequest, opts failover.PromoteOptions, emit func(admin.Event)) (admin.PromoteResult, error) {
	of, url := a.ship.Source()
	end := a.Group.Log.End()
	written := "never"
	if t, err := a.Group.Log.TimeOf(end.LSN); err == nil && !t.IsZero() {
		written = fmt.Sprintf("%s, %s ago", t.UTC().Format(time.RFC3339), time.Since(t).Round(time.Second))
	}
	r := admin.PromoteResult{Node: a.o.Name, Plan: req.Plan, Epoch: end.Epoch + 1, Previous: a.Fence.Epoch(), From: end, Source: secret.RedactURL(url), Allowed: req.AllowDataLoss,
		LossSummary: fmt.Sprintf("any writes that %s acknowledged after LSN %d (written %s), the last record received from the archive", of, end.LSN, written),
		Reasons:     []string{fmt.Sprintf("%s may still be running and cannot be fenced from here: stop its nodes, or its clients, first", of)}}
	warning := fmt.Sprintf("%s is a log-shipping standby: it lacks %s; %s", a.o.Name, r.LossSummary, r.Reasons[0])
	switch {
	case a.Store.Blank() || a.State.MissingReason() != "":
		r.Allowed = false
		return r, &admin.Error{Code: admin.CodeRefused, Message: fmt.Sprintf("%s has no state from the archive yet", a.o.Name)}
	case req.Plan:
		return r, nil
	case !req.AllowDataLoss:
		return r, &admin.Error{Code: admin.CodeRefused, Message: warning + "; then repeat the command with --allow-data-loss"}
	}
	emit(admin.Event{Message: warning})
	if err := a.prePromote.run(ctx, opts, func(line string) { emit(admin.Event{Message: line}) }); err != nil {
		// Nothing has been changed yet.
		r.Allowed = false
		return r, err
	}
	if err := a.ship.StopForPromotion(ctx, end.Epoch); err != nil {
		return r, err
	}
	loss := r.LossSummary
	r, err := a.promoteApproved(ctx, opts, emit)
	r.LossSummary = loss
	return r, err
}

// followArchive replays the archive until ctx is done or the node is promoted. A node that has been
// promoted serves as a single node.
func (g *Group) followArchive(ctx context.Context) error {
	if !g.ship.Shipping() {
		return g.serveAlone(ctx)
	}
	g.ship.Run(ctx)
	<-ctx.Done() // the promotion in progress does the rest
	return nil
}

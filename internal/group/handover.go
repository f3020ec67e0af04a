package group

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"repld/failover"
	"repld/internal/group/peers"
	"repld/internal/operate/admin"
	"repld/wal"
)

// handover is the target's side of a switchover, in two calls of the active: prepare, while clients still write, and take over, while they wait.
// What may take long, or refuse, is in the first: the operator's hook, the survey, memory. The active may ask for the second without the first (one of an older
// version does), or too late: then everything happens in the second.
type handover struct {
	sync.Mutex
	seen   *failover.SurveyDone // nil: nothing is prepared
	epoch  wal.Epoch            // obeyed when it was
	before time.Time            // until when it counts
}

// prepareKeeps is how long a preparation counts. The hook allowed the promotion of now, not one of later.
const prepareKeeps = 5 * time.Second

// take returns what was prepared while the node obeyed epoch, once.
func (h *handover) take(epoch wal.Epoch) *failover.SurveyDone {
	h.Lock()
	defer h.Unlock()
	seen := h.seen
	h.seen = nil
	if h.epoch != epoch || !time.Now().Before(h.before) {
		return nil
	}
	return seen
}

type prepareRequest struct {
	Epoch  wal.Epoch `json:"epoch"` // of the active
	Reason string    `json:"reason"`
}

// prepareTakeOver does what of a promotion can be done ahead. It changes nothing that lasts: a switchover that is not carried out leaves nothing to be undone.
func (g *Group) prepareTakeOver(ctx context.Context, r prepareRequest) (struct{}, error) {
	if at := g.Fence.Epoch(); at != r.Epoch {
		return struct{}{}, fmt.Errorf("node %s obeys epoch %d, not %d", g.o.Name, at, r.Epoch)
	}
	opts := failover.PromoteOptions{Reason: r.Reason}
	if err := g.askPrePromote(ctx, opts, func(text string) { g.logger.Info("promotion", "progress", text) }); err != nil {
		return struct{}{}, err
	}
	seen, err := g.Runner.Prepare(ctx, opts)
	if err != nil {
		return struct{}{}, err
	}
	if err := g.Scrub.CheckTail(ctx); err != nil {
		return struct{}{}, err
	}
	g.handover.Lock()
	defer g.handover.Unlock()
	g.handover.seen, g.handover.epoch, g.handover.before = seen, r.Epoch, time.Now().Add(prepareKeeps)
	return struct{}{}, nil
}

// takeOver is the active asking this node to promote itself.
func (g *Group) takeOver(ctx context.Context, r peers.TakeOverRequest) (peers.TakeOverAnswer, error) {
	if at := g.Log.Durable(); at != r.Position {
		return peers.TakeOverAnswer{}, fmt.Errorf("log ends at %s, not at %s", at, r.Position)
	}
	say := func(text string) { g.logger.Info("promotion", "progress", text) }
	opts := failover.PromoteOptions{Reason: r.Reason}
	if seen := g.handover.take(g.Fence.Epoch()); seen != nil {
		opts.Surveyed = seen
		res, err := g.Runner.Promote(ctx, opts, say)
		if !errors.Is(err, failover.ErrConflict) {
			return peers.TakeOverAnswer{Epoch: res.Epoch}, err
		}
		opts.Surveyed = nil // the token was written since (a sync set that changed): look again
		res, err = g.Runner.Promote(ctx, opts, say)
		return peers.TakeOverAnswer{Epoch: res.Epoch}, err
	}
	if err := g.askPrePromote(ctx, opts, say); err != nil {
		return peers.TakeOverAnswer{}, err
	}
	res, err := g.Runner.Promote(ctx, opts, say)
	return peers.TakeOverAnswer{Epoch: res.Epoch}, err
}

// prepareLimit bounds the preparation, the operator's hook apart, which has a limit of its own.
const prepareLimit = 10 * time.Second

// prepareOther asks the target of a switchover to prepare. Clients still write, so a refusal costs them nothing.
func (g *Group) prepareOther(ctx context.Context, to, reason string) error {
	ctx, cancel := g.whileWell(ctx, to)
	defer cancel()
	ctx, late := context.WithTimeoutCause(ctx, prepareLimit+g.hooks.Options().Timeout, errors.New("it does not answer in time"))
	defer late()
	err := g.Peers.Call(ctx, to, peers.PathPrepare, prepareRequest{Epoch: g.Fence.Epoch(), Reason: reason}, new(struct{}))
	var fault *peers.Error
	if err == nil || errors.As(err, &fault) && fault.Status == http.StatusNotFound {
		return nil // or an older version: it does everything when it takes over
	}
	said := &admin.Error{Code: admin.CodeFailed, Message: fmt.Sprintf("switchover to %s: nothing was changed: %v", to, err)}
	if fault != nil {
		said.Code = fault.Code
	}
	return said
}

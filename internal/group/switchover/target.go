package switchover

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"repld/failover"
	"repld/internal/group/peers"
	"repld/wal"
)

// TargetOptions are what a standby needs of its group to take it over.
type TargetOptions struct {
	Node   string
	Log    *wal.Log
	Fence  *failover.Fence
	Runner *failover.Runner
	// Ask returns why the operator's hook does not allow the promotion.
	Ask func(ctx context.Context, opts failover.PromoteOptions, progress func(string)) error
	// CheckTail returns what is wrong with the end of the log.
	CheckTail func(context.Context) error
	Logger    *slog.Logger
}

// Target is the standby's side of a switchover, in two calls of the active: prepare, while clients still write, and take over, while they wait.
// What may take long, or refuse, is in the first: the operator's hook, the survey, memory. The active may ask for the second without the first (one of an older
// version does), or too late: then everything happens in the second.
type Target struct {
	o        TargetOptions
	prepared preparation
}

// NewTarget makes one.
func NewTarget(o TargetOptions) *Target { return &Target{o: o} }

// Answer adds the two calls to those that other nodes may make.
func (t *Target) Answer(mux *http.ServeMux) {
	mux.HandleFunc("POST "+peers.PathPrepare, peers.Answer(t.prepare))
	mux.HandleFunc("POST "+peers.PathTakeOver, peers.Answer(t.takeOver))
}

// preparation is what the first call leaves for the second.
type preparation struct {
	sync.Mutex
	seen   *failover.SurveyDone // nil: nothing is prepared
	epoch  wal.Epoch            // obeyed when it was
	before time.Time            // until when it counts
}

// prepareKeeps is how long a preparation counts. The hook allowed the promotion of now, not one of later.
const prepareKeeps = 5 * time.Second

// take returns what was prepared while the node obeyed epoch, once.
func (p *preparation) take(epoch wal.Epoch) *failover.SurveyDone {
	p.Lock()
	defer p.Unlock()
	seen := p.seen
	p.seen = nil
	if p.epoch != epoch || !time.Now().Before(p.before) {
		return nil
	}
	return seen
}

type prepareRequest struct {
	Epoch  wal.Epoch `json:"epoch"` // of the active
	Reason string    `json:"reason"`
}

// prepare does what of a promotion can be done ahead. It changes nothing that lasts: a switchover that is not carried out leaves nothing to be undone.
func (t *Target) prepare(ctx context.Context, r prepareRequest) (struct{}, error) {
	if at := t.o.Fence.Epoch(); at != r.Epoch {
		return struct{}{}, fmt.Errorf("node %s is in epoch %d, not %d", t.o.Node, at, r.Epoch)
	}
	opts := failover.PromoteOptions{Reason: r.Reason}
	if err := t.o.Ask(ctx, opts, func(text string) { t.o.Logger.Info("promotion", "progress", text) }); err != nil {
		return struct{}{}, err
	}
	seen, err := t.o.Runner.Prepare(ctx, opts)
	if err != nil {
		return struct{}{}, err
	}
	if err := t.o.CheckTail(ctx); err != nil {
		return struct{}{}, err
	}
	t.prepared.Lock()
	defer t.prepared.Unlock()
	t.prepared.seen, t.prepared.epoch, t.prepared.before = seen, r.Epoch, time.Now().Add(prepareKeeps)
	return struct{}{}, nil
}

// takeOver is the active asking this node to promote itself.
func (t *Target) takeOver(ctx context.Context, r peers.TakeOverRequest) (peers.TakeOverAnswer, error) {
	if at := t.o.Log.Durable(); at != r.Position {
		return peers.TakeOverAnswer{}, fmt.Errorf("log ends at %s, not at %s", at, r.Position)
	}
	say := func(text string) { t.o.Logger.Info("promotion", "progress", text) }
	opts := failover.PromoteOptions{Reason: r.Reason}
	if seen := t.prepared.take(t.o.Fence.Epoch()); seen != nil {
		opts.Surveyed = seen
		res, err := t.o.Runner.Promote(ctx, opts, say)
		if !errors.Is(err, failover.ErrConflict) {
			return peers.TakeOverAnswer{Epoch: res.Epoch}, err
		}
		opts.Surveyed = nil // the token was written since (a sync set that changed): look again
		res, err = t.o.Runner.Promote(ctx, opts, say)
		return peers.TakeOverAnswer{Epoch: res.Epoch}, err
	}
	if err := t.o.Ask(ctx, opts, say); err != nil {
		return peers.TakeOverAnswer{}, err
	}
	res, err := t.o.Runner.Promote(ctx, opts, say)
	return peers.TakeOverAnswer{Epoch: res.Epoch}, err
}

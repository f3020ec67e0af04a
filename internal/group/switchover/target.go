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

// TargetOptions hold the dependencies of a Target.
type TargetOptions struct {
	Node   string
	Log    *wal.Log
	Fence  *failover.Fence
	Runner *failover.Runner
	// MayShrink reports whether an epoch may start with a reduced sync set, as it must if the
	// former active has a full disk and no other standby is left.
	MayShrink func() bool
	// PrePromote runs the pre_promote hook and returns an error if it rejects the promotion.
	PrePromote func(ctx context.Context, opts failover.PromoteOptions, progress func(string)) error
	// CheckTail returns an error if the log tail is damaged.
	CheckTail func(context.Context) error
	Logger    *slog.Logger
}

// Target is the standby's side of a switchover. The active makes two calls: prepare, while writes
// continue, and take over, while they wait. Work that may be slow or may refuse is done in the
// first call: the hook, the survey and memory allocation. If the active skips that call, as older
// versions do, or the preparation has expired, the second call does everything.
type Target struct {
	o        TargetOptions
	prepared preparation
}

// NewTarget returns a Target.
func NewTarget(o TargetOptions) *Target { return &Target{o: o} }

// RegisterHandlers registers the two peer calls on mux.
func (t *Target) RegisterHandlers(mux *http.ServeMux) {
	mux.HandleFunc("POST "+peers.PathPrepare, peers.JSONHandler(t.prepare))
	mux.HandleFunc("POST "+peers.PathTakeOver, peers.JSONHandler(t.takeOver))
}

// preparation holds the result of prepare for use by takeOver.
type preparation struct {
	sync.Mutex
	survey  *failover.SurveyDone // nil: nothing is prepared
	epoch   wal.Epoch            // epoch at the time of the preparation
	expires time.Time
}

// preparationTTL is how long a preparation is valid. The hook approved a promotion now, not at some
// later time.
const preparationTTL = 5 * time.Second

// take consumes the preparation. It returns nil if the preparation has expired or was made in
// another epoch.
func (p *preparation) take(epoch wal.Epoch) *failover.SurveyDone {
	p.Lock()
	defer p.Unlock()
	seen := p.survey
	p.survey = nil
	if p.epoch != epoch || !time.Now().Before(p.expires) {
		return nil
	}
	return seen
}

type prepareRequest struct {
	Epoch  wal.Epoch `json:"epoch"` // of the active
	Reason string    `json:"reason"`
}

// prepare performs the steps of a promotion that can be done in advance. It makes no lasting
// change, so an abandoned switchover needs no cleanup.
func (t *Target) prepare(ctx context.Context, r prepareRequest) (struct{}, error) {
	if at := t.o.Fence.Epoch(); at != r.Epoch {
		return struct{}{}, fmt.Errorf("node %s is in epoch %d, not %d", t.o.Node, at, r.Epoch)
	}
	opts := failover.PromoteOptions{Reason: r.Reason, Shrink: t.o.MayShrink()}
	if err := t.o.PrePromote(ctx, opts, func(text string) { t.o.Logger.Info("promotion", "progress", text) }); err != nil {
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
	t.prepared.survey, t.prepared.epoch, t.prepared.expires = seen, r.Epoch, time.Now().Add(preparationTTL)
	return struct{}{}, nil
}

// takeOver promotes this node at the active's request.
func (t *Target) takeOver(ctx context.Context, r peers.TakeOverRequest) (peers.TakeOverResponse, error) {
	if at := t.o.Log.Durable(); at != r.Position {
		return peers.TakeOverResponse{}, fmt.Errorf("log ends at %s, not at %s", at, r.Position)
	}
	report := func(text string) { t.o.Logger.Info("promotion", "progress", text) }
	opts := failover.PromoteOptions{Reason: r.Reason, Shrink: t.o.MayShrink()}
	if seen := t.prepared.take(t.o.Fence.Epoch()); seen != nil {
		opts.Surveyed = seen
		res, err := t.o.Runner.Promote(ctx, opts, report)
		if !errors.Is(err, failover.ErrConflict) {
			return peers.TakeOverResponse{Epoch: res.Epoch}, err
		}
		opts.Surveyed = nil // a sync set change has rewritten the token, so survey again
		res, err = t.o.Runner.Promote(ctx, opts, report)
		return peers.TakeOverResponse{Epoch: res.Epoch}, err
	}
	if err := t.o.PrePromote(ctx, opts, report); err != nil {
		return peers.TakeOverResponse{}, err
	}
	res, err := t.o.Runner.Promote(ctx, opts, report)
	return peers.TakeOverResponse{Epoch: res.Epoch}, err
}

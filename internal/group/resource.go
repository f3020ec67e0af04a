package group

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"repld/internal/group/alarms"
)

// Resource is what only the active's machine may have: a network address, say. It is taken before clients are let in, and given up before anything else when they are shut out. Two machines that have it for a
// moment are a nuisance and no danger: who is not the active answers nobody as if it were.
type Resource interface {
	// Take takes it, or keeps it: it is lost by itself if that is not said every resourceEvery or so.
	Take(ctx context.Context) error
	Give(ctx context.Context) error
}

const (
	resourceEvery  = time.Second
	resourceWithin = 500 * time.Millisecond // for an answer; a promotion waits no longer, and goes on without
	alarmResource  = "active-address"
)

// holding is what the group knows of its Resource.
type holding struct {
	resource Resource    // nil: there is none
	serves   func() bool // this node is the active, and has its lease if it needs one
	alarms   *alarms.Board
	logger   *slog.Logger

	held  atomic.Bool
	until atomic.Int64  // UnixNano: a candidate that is about to let clients in has it until then
	shut  chan struct{} // capacity 1: clients were shut out
}

// take is the last step before clients are let in.
func (h *holding) take(ctx context.Context) {
	if h.resource != nil {
		h.until.Store(time.Now().Add(2 * resourceEvery).UnixNano())
		h.renew(ctx)
	}
}

func (h *holding) renew(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, resourceWithin)
	defer cancel()
	if err := h.resource.Take(ctx); err != nil {
		h.alarms.Raise(alarmResource, fmt.Sprintf("this node is the active but could not acquire the virtual IP address: %v; check that repld-address is running", err))
		return
	}
	h.held.Store(true)
	h.alarms.Clear(alarmResource)
}

// give has the Resource given up. It does not wait.
func (h *holding) give() {
	h.until.Store(0)
	select {
	case h.shut <- struct{}{}:
	default:
	}
}

// mayHold reports whether this node is the active, as far as it can know: one that was cut off is none any more when its lease has ended.
func (h *holding) mayHold() bool {
	return h.serves() || time.Now().UnixNano() < h.until.Load()
}

// keep renews the Resource while this node may hold it.
func (h *holding) keep(ctx context.Context) error {
	tick := time.NewTicker(resourceEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-h.shut:
		case <-ctx.Done():
			h.drop()
			return nil
		}
		if h.mayHold() {
			h.renew(ctx)
		} else {
			h.drop()
		}
	}
}

func (h *holding) drop() {
	h.alarms.Clear(alarmResource)
	if !h.held.Swap(false) {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), resourceWithin)
	defer cancel()
	if err := h.resource.Give(ctx); err != nil {
		h.logger.Warn("failed to release the virtual IP address; it will expire automatically", "error", err)
	}
}

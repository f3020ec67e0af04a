package group

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"repld/internal/group/alarms"
)

// ExclusiveResource is something that only the active's machine may hold, such as a virtual IP
// address. It is acquired before clients are admitted, and its release is the first step when the
// node stops accepting writes. A brief overlap between two machines is inconvenient but safe,
// because a node that is not the active never replies as if it were.
type ExclusiveResource interface {
	// Acquire acquires or renews the resource. The resource expires unless it is called about
	// once per resourceRenewInterval.
	Acquire(ctx context.Context) error
	Release(ctx context.Context) error
}

const (
	resourceRenewInterval = time.Second
	// Per call; a promotion then proceeds without the resource.
	resourceTimeout = 500 * time.Millisecond
	alarmResource   = "active-address"
)

// resourceState tracks and renews the group's Resource.
type resourceState struct {
	resource ExclusiveResource // nil if none is configured
	// Reports whether this node is active and has any lease that it needs.
	serves func() bool
	alarms *alarms.Registry
	logger *slog.Logger

	held atomic.Bool
	// until is the time, in Unix nanoseconds, up to which a candidate that is about to admit
	// clients may hold the resource.
	until      atomic.Int64
	gateClosed chan struct{} // capacity 1
}

// acquire takes the resource. It is the last step before clients are admitted.
func (h *resourceState) acquire(ctx context.Context) {
	if h.resource != nil {
		h.until.Store(time.Now().Add(2 * resourceRenewInterval).UnixNano())
		h.renew(ctx)
	}
}

func (h *resourceState) renew(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, resourceTimeout)
	defer cancel()
	if err := h.resource.Acquire(ctx); err != nil {
		h.alarms.Raise(alarmResource, fmt.Sprintf("this node is the active but could not acquire the virtual IP address: %v; check that repld-address is running", err))
		return
	}
	h.held.Store(true)
	h.alarms.Clear(alarmResource)
}

// requestRelease asks run to release the resource. It does not block.
func (h *resourceState) requestRelease() {
	h.until.Store(0)
	select {
	case h.gateClosed <- struct{}{}:
	default:
	}
}

// mayHold reports whether this node is the active as far as it knows. A partitioned node ceases to
// be the active when its lease expires.
func (h *resourceState) mayHold() bool {
	return h.serves() || time.Now().UnixNano() < h.until.Load()
}

// run renews the Resource while this node may hold it.
func (h *resourceState) run(ctx context.Context) error {
	tick := time.NewTicker(resourceRenewInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-h.gateClosed:
		case <-ctx.Done():
			h.release()
			return nil
		}
		if h.mayHold() {
			h.renew(ctx)
		} else {
			h.release()
		}
	}
}

func (h *resourceState) release() {
	h.alarms.Clear(alarmResource)
	if !h.held.Swap(false) {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), resourceTimeout)
	defer cancel()
	if err := h.resource.Release(ctx); err != nil {
		h.logger.Warn("failed to release the virtual IP address; it will expire automatically", "error", err)
	}
}

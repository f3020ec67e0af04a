package group

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"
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
	held  atomic.Bool
	until atomic.Int64  // UnixNano: a candidate that is about to let clients in has it until then
	shut  chan struct{} // capacity 1: clients were shut out
}

// takeResource is the last step before clients are let in.
func (g *Group) takeResource(ctx context.Context) {
	if g.o.Resource != nil {
		g.holding.until.Store(time.Now().Add(2 * resourceEvery).UnixNano())
		g.renewResource(ctx)
	}
}

func (g *Group) renewResource(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, resourceWithin)
	defer cancel()
	if err := g.o.Resource.Take(ctx); err != nil {
		g.Alarms.Raise(alarmResource, fmt.Sprintf("this node is the active, and its machine does not have the address for clients: %v: is repld-address running?", err))
		return
	}
	g.holding.held.Store(true)
	g.Alarms.Clear(alarmResource)
}

// giveResource has the Resource given up. It does not wait.
func (g *Group) giveResource() {
	g.holding.until.Store(0)
	select {
	case g.holding.shut <- struct{}{}:
	default:
	}
}

// mayHold reports whether this node is the active, as far as it can know: one that was cut off is none any more when its lease has ended.
func (g *Group) mayHold() bool {
	return g.Active() && (g.mayWriteWithout() || g.Lease.Live()) || time.Now().UnixNano() < g.holding.until.Load()
}

// keepResource renews the Resource while this node may hold it.
func (g *Group) keepResource(ctx context.Context) error {
	tick := time.NewTicker(resourceEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-g.holding.shut:
		case <-ctx.Done():
			g.dropResource()
			return nil
		}
		if g.mayHold() {
			g.renewResource(ctx)
		} else {
			g.dropResource()
		}
	}
}

func (g *Group) dropResource() {
	g.Alarms.Clear(alarmResource)
	if !g.holding.held.Swap(false) {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), resourceWithin)
	defer cancel()
	if err := g.o.Resource.Give(ctx); err != nil {
		g.logger.Warn("the address for clients is not given up: it ends by itself", "error", err)
	}
}

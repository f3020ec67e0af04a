package sim

import (
	"context"
	"errors"
	"sync"
	"time"

	"repld/failover"
)

// tokens is a token store that all nodes reach over the simulated network.
type tokens struct {
	mu     sync.Mutex
	record failover.Record
	cut    map[string]int // number of faults that cut each node off
}

// tokenClient is one node's client for the shared store. A call whose reply is lost has an unknown
// outcome.
type tokenClient struct {
	*tokens
	node string
	net  *network
}

var _ failover.Store = tokenClient{}

var errUnreachable = errors.New("token store does not answer")

// transit waits for the one-way latency, and fails if the link is cut.
func (r tokenClient) transit(ctx context.Context) error {
	t := time.NewTimer(r.net.latency(r.node, "store"))
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	r.mu.Lock()
	cut := r.cut[r.node] > 0
	r.mu.Unlock()
	if !cut {
		return nil
	}
	<-ctx.Done()
	return errors.Join(errUnreachable, context.Cause(ctx))
}

func (r tokenClient) call(ctx context.Context, act func() error) (failover.Record, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	if err := r.transit(ctx); err != nil {
		return failover.Record{}, err
	}
	r.mu.Lock()
	err := act()
	rec := r.record
	r.mu.Unlock()
	if lost := r.transit(ctx); lost != nil {
		return failover.Record{}, lost
	}
	return rec, err
}

// Load implements failover.Store.
func (r tokenClient) Load(ctx context.Context) (failover.Record, error) {
	return r.call(ctx, func() error { return nil })
}

// CompareAndSet implements failover.Store.
func (r tokenClient) CompareAndSet(ctx context.Context, rev uint64, next failover.Record) (failover.Record, error) {
	return r.call(ctx, func() error {
		set, err := failover.Advance(r.record, rev, next)
		if err == nil {
			r.record = set
		}
		return err
	})
}

// Watch implements failover.Store.
func (r tokenClient) Watch(ctx context.Context, after uint64) (failover.Record, error) {
	for {
		rec, err := r.Load(ctx)
		if err != nil || rec.Rev > after {
			return rec, err
		}
		t := time.NewTimer(500 * time.Millisecond)
		select {
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
			return failover.Record{}, ctx.Err()
		}
	}
}

// Shared implements failover.Store.
func (r tokenClient) Shared() bool { return true }

func (t *tokens) reachable(node string, on bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if on {
		t.cut[node]--
	} else {
		t.cut[node]++
	}
}

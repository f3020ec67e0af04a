package migrate

import (
	"context"
	"sync/atomic"
)

// Limits on the uncommitted records of an import. Each takes several times its size in memory.
const (
	maxInFlight      = 16
	maxInFlightBytes = 4 << 20 // the last record may exceed it
)

// window counts the uncommitted records of an import. One goroutine at a time may wait on it.
type window struct {
	records, bytes atomic.Int64
	left           chan struct{} // capacity 1: a record has left
}

func newWindow() *window { return &window{left: make(chan struct{}, 1)} }

// enter waits until another record may begin, and counts it.
func (w *window) enter(ctx context.Context) error {
	err := w.await(ctx, maxInFlight-1)
	if err == nil {
		w.records.Add(1)
	}
	return err
}

// grow adds bytes to a record that has entered.
func (w *window) grow(bytes int) { w.bytes.Add(int64(bytes)) }

// leave removes a record that has grown to so many bytes.
func (w *window) leave(bytes int) {
	w.grow(-bytes)
	w.records.Add(-1)
	select {
	case w.left <- struct{}{}:
	default:
	}
}

// drain waits until all records have left.
func (w *window) drain(ctx context.Context) error { return w.await(ctx, 0) }

func (w *window) await(ctx context.Context, records int64) error {
	for ctx.Err() == nil && (w.records.Load() > records || w.bytes.Load() >= maxInFlightBytes) {
		select {
		case <-w.left:
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}

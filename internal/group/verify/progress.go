package verify

import (
	"context"
	"sync/atomic"
	"time"

	"repld/internal/base/stall"
)

const peerProgress = "/peer/v1/verify-progress" // POST: nodeProgress

// nodeProgress holds the counters that grow while a node works for a verification or a repair.
type nodeProgress struct {
	DigestSteps   int64 `json:"digest_steps"` // of all digests, because they wait for each other
	IncomingBytes int64 `json:"incoming_bytes"`
}

func (v *Verifier) handleProgress(context.Context, struct{}) (nodeProgress, error) {
	return nodeProgress{DigestSteps: v.o.Digests.steps.Load(), IncomingBytes: v.o.Store.IncomingBytes()}, nil
}

// progressOf returns the counters of a node. They are zero if it is unreachable or too old.
func (v *Verifier) progressOf(ctx context.Context, node string) (p nodeProgress) {
	if node == v.o.Node {
		p, _ = v.handleProgress(ctx, struct{}{})
	} else {
		_ = v.o.Peers.Call(ctx, node, peerProgress, struct{}{}, &p)
	}
	return p
}

// whileDigesting returns a context that ends with cause once node has digested nothing for limit.
func (v *Verifier) whileDigesting(
	ctx context.Context, node string, limit time.Duration, cause error,
) (_ context.Context, stop func()) {
	return stall.Watch(ctx, limit, cause, func(ctx context.Context) int64 {
		return v.progressOf(ctx, node).DigestSteps
	})
}

// stepCounter counts the steps of a digest, which checks its context after each.
type stepCounter struct {
	context.Context
	steps *atomic.Int64
}

// Err implements [context.Context].
func (c stepCounter) Err() error {
	c.steps.Add(1)
	return c.Context.Err()
}

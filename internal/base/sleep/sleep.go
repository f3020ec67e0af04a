// Package sleep provides pauses that a context can interrupt.
package sleep

import (
	"context"
	"time"
)

// For pauses for d. If ctx is done before the pause is over, For returns its cause at once.
func For(ctx context.Context, d time.Duration) error {
	AtMost(ctx, d, nil)
	return context.Cause(ctx)
}

// AtMost pauses until d has passed, ctx is done or it receives from wake.
func AtMost(ctx context.Context, d time.Duration, wake <-chan struct{}) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-wake:
	case <-ctx.Done():
	}
}

// Until calls check at growing intervals until it returns nil. It returns the last error of check
// once limit has passed, and the cause of ctx if that ends first.
func Until(ctx context.Context, limit time.Duration, check func() error) error {
	for began := time.Now(); ; {
		err, waited := check(), time.Since(began)
		if err == nil || waited >= limit {
			return err
		}
		if For(ctx, min(10*time.Millisecond+waited/4, time.Second)) != nil {
			return context.Cause(ctx)
		}
	}
}

package stall

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// R35: the limit counts from the last progress.
func TestJobEndsOnlyWithoutProgress(t *testing.T) {
	const limit = 16 * time.Minute
	type measure func(ctx context.Context, minutes int64) int64
	for name, c := range map[string]struct {
		done  measure
		lasts time.Duration
	}{
		"never begins":    {func(context.Context, int64) int64 { return 0 }, limit},
		"works for a day": {func(_ context.Context, m int64) int64 { return min(m, 24*60) }, 24*time.Hour + limit},
		"starts over":     {func(_ context.Context, m int64) int64 { return m % 5 }, 4*time.Minute + limit},
		"does not answer": {func(ctx context.Context, _ int64) int64 { <-ctx.Done(); return 0 }, time.Minute + limit},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			stalled := errors.New("stalled")
			ctx, stop := Watch(t.Context(), limit, stalled, func(ctx context.Context) int64 {
				return c.done(ctx, int64(time.Since(began).Minutes()))
			})
			defer stop()
			<-ctx.Done()
			if took := time.Since(began); took != c.lasts || !errors.Is(context.Cause(ctx), stalled) {
				t.Errorf("%s: ended after %v with %v, want %v", name, took, context.Cause(ctx), c.lasts)
			}
		})
	}
}

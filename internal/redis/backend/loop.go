package backend

import (
	"context"
	"errors"
)

// ErrLockBusy is the result of an event loop's submission that would have waited long for the
// sequencer lock. Nothing was evaluated.
var ErrLockBusy = errors.New("another command holds the sequencer lock")

type loopKey struct{}

// OnLoop returns the context for the submissions of an event loop. [Backend.Ready] does not protect
// these, because a long command can take the lock right after it.
func OnLoop(ctx context.Context) context.Context { return context.WithValue(ctx, loopKey{}, true) }

// IsOnLoop reports whether ctx is from [OnLoop].
func IsOnLoop(ctx context.Context) bool { return ctx.Value(loopKey{}) != nil }

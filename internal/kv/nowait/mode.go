package nowait

import (
	"context"
	"errors"
	"runtime/debug"
)

// ErrWouldBlock is the error of a nonblocking read whose data is not in memory.
var ErrWouldBlock = errors.New("the data is not in memory")

// Set makes the reads of the calling goroutine nonblocking or blocking. Turn it on for one call
// into Pebble at a time.
//
// The mode is stored in the runtime's panic-on-fault flag, the only goroutine-local value that Go
// lets a program read and write. New goroutines, such as compactions, do not inherit it. Its own
// effect is that an invalid memory access panics, as a nil dereference always does.
func Set(nonblocking bool) { debug.SetPanicOnFault(nonblocking) }

func isNonblocking() bool {
	on := debug.SetPanicOnFault(false)
	debug.SetPanicOnFault(on)
	return on
}

// Context returns the context for a Pebble iterator. It is done only for a goroutine whose reads
// are nonblocking, so one iterator can serve both modes. Do not derive other contexts from it.
func Context() context.Context { return iteratorContext }

var iteratorContext = func() context.Context {
	closed := make(chan struct{})
	close(closed)
	return modeContext{context.Background(), closed}
}()

type modeContext struct {
	context.Context
	closed chan struct{}
}

// Done implements context.Context.
func (c modeContext) Done() <-chan struct{} {
	if isNonblocking() {
		return c.closed
	}
	return nil
}

// Err implements context.Context.
func (modeContext) Err() error {
	if isNonblocking() {
		return ErrWouldBlock
	}
	return nil
}

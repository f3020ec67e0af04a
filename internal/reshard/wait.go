package reshard

import (
	"context"
	"sync"
	"time"

	"repld/internal/base/sleep"
)

// signal wakes all goroutines that wait for the next event. The zero value is ready for use.
type signal struct {
	mu   sync.Mutex
	wait chan struct{}
}

// next returns a channel that the next call of notify closes. Call it before testing the condition.
func (s *signal) next() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.wait == nil {
		s.wait = make(chan struct{})
	}
	return s.wait
}

func (s *signal) notify() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.wait != nil {
		close(s.wait)
		s.wait = nil
	}
}

// await waits until event is closed. It returns false if ctx has ended.
func await(ctx context.Context, event <-chan struct{}) bool {
	select {
	case <-event:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

const (
	firstRetry = 50 * time.Millisecond
	lastRetry  = time.Second
)

// backoff is the pause after the last of consecutive failures, or 0 after a success.
type backoff time.Duration

func (b *backoff) next() time.Duration {
	*b = backoff(min(max(2*time.Duration(*b), firstRetry), lastRetry))
	return time.Duration(*b)
}

// retry calls fn until it succeeds. It returns false if ctx ends first.
func retry(ctx context.Context, fn func() error) bool {
	for pause := backoff(0); fn() != nil; {
		if sleep.For(ctx, pause.next()) != nil {
			return false
		}
	}
	return true
}

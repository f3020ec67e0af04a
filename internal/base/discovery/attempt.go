package discovery

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptrace"
	"sync"
	"time"
)

// longStep is the timeout of a look-up, and of the later steps of a first attempt. It is as long as
// a resolver needs for two rounds over three silent name servers.
const longStep = 30 * time.Second

// Opener opens one connection of type C. Its timeouts apply to each step, and not to the whole,
// because an attempt that is begun again has to repeat its slow steps. A resolver, for example,
// asks the next name server only after 5 s, and each look-up begins with the first.
//
// A busy node or client cannot be told from a frozen one. So if a step on an accepted connection is
// slow, that attempt continues, and others are made beside it, one at a time. They may reach
// another node behind the same address.
type Opener[C any] struct {
	// Connect is the time for a machine to accept. It should be short, because the kernel's own
	// retries would notice the machine's return late.
	Connect time.Duration
	// Step is the time for each later step, such as the TLS handshake.
	Step time.Duration
	// Attempt opens a connection. It calls [Progress], and must return when ctx is done.
	Attempt func(ctx context.Context) (C, error)
	// Discard closes a connection that another has overtaken.
	Discard func(C)
	// OnSlow, if not nil, is called once if the first attempt exceeds Step.
	OnSlow func(error)
}

// Open returns the first result of an attempt, other than the timeout of an additional one.
func (o Opener[C]) Open(ctx context.Context) (C, error) {
	type result struct {
		conn  C
		err   error
		first bool
	}
	ctx, cancel := context.WithCancel(ctx)
	results, running := make(chan result), 0
	defer func() {
		cancel()
		for range running {
			if r := <-results; r.err == nil {
				o.Discard(r.conn)
			}
		}
	}()
	start := func(slow chan struct{}) {
		running++
		go func() {
			w := &watchdog{connect: o.Connect, step: o.Step, slow: slow}
			conn, err := o.Attempt(w.begin(ctx))
			results <- result{conn, w.end(err), slow != nil}
		}()
	}
	slow := make(chan struct{}, 1)
	start(slow)
	for {
		select {
		case <-slow:
			slow = nil
			if o.OnSlow != nil {
				o.OnSlow(stepTimeoutError{o.Step})
			}
		case r := <-results:
			running--
			if r.first || !errors.As(r.err, new(stepTimeoutError)) {
				return r.conn, r.err
			}
		}
		start(nil)
	}
}

// Progress reports that the attempt of ctx, if it has one, has connected or finished a later step.
func Progress(ctx context.Context) {
	if w, ok := ctx.Value(watchdogKey{}).(*watchdog); ok {
		w.allow(w.step, w.slow != nil)
	}
}

// watchdog ends an attempt that makes no progress.
type watchdog struct {
	connect, step time.Duration
	slow          chan<- struct{} // only of a first attempt
	cancel        context.CancelCauseFunc

	mu       sync.Mutex
	timer    *time.Timer // of the current step; nil once the attempt has ended
	timedOut error
}

type watchdogKey struct{}

// begin returns the context of the attempt.
func (w *watchdog) begin(ctx context.Context) context.Context {
	ctx, w.cancel = context.WithCancelCause(context.WithValue(ctx, watchdogKey{}, w))
	w.mu.Lock()
	defer w.mu.Unlock()
	w.startTimerLocked(w.connect, false)
	// These hooks are how a net.Dialer reports its look-up, also outside HTTP.
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		DNSStart: func(httptrace.DNSStartInfo) { w.allow(longStep, false) },
		DNSDone:  func(httptrace.DNSDoneInfo) { w.allow(w.connect, false) },
	})
}

// allow begins a step that may take limit. With extend, it is then only reported as slow.
func (w *watchdog) allow(limit time.Duration, extend bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer != nil {
		w.timer.Stop()
		w.startTimerLocked(limit, extend)
	}
}

func (w *watchdog) startTimerLocked(limit time.Duration, extend bool) {
	var own *time.Timer
	own = time.AfterFunc(limit, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		switch {
		case w.timer != own: // the step has ended meanwhile
		case extend:
			w.startTimerLocked(longStep, false)
			select {
			case w.slow <- struct{}{}:
			default:
			}
		default:
			w.timer = nil
			w.timedOut = stepTimeoutError{limit}
			w.cancel(w.timedOut)
		}
	})
	w.timer = own
}

// end ends the context of the attempt. It returns err, or the timeout that has caused it.
func (w *watchdog) end(err error) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer != nil {
		w.timer.Stop()
		w.timer = nil
	}
	w.cancel(nil)
	if err != nil && w.timedOut != nil {
		return w.timedOut
	}
	return err
}

// stepTimeoutError is the end of an attempt that has made no progress.
type stepTimeoutError struct{ limit time.Duration }

func (e stepTimeoutError) Error() string { return fmt.Sprintf("no answer within %s", e.limit) }

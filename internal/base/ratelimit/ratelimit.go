// Package ratelimit limits the rate at which bytes are read or sent.
package ratelimit

import (
	"cmp"
	"context"
	"io"
	"math"
	"sync"
	"time"
)

// NoBurstLimit is the burst of a job that may make up for any delay, so that only its average rate
// since the start is limited.
const NoBurstLimit = math.MaxInt64

// Limiter is a token bucket whose balance may go negative. Callers take bytes first and wait
// afterwards, so chunks larger than the bucket can pass. The bucket starts empty. A Limiter is safe
// for concurrent use, and limits the sum of its callers.
type Limiter struct {
	mu          sync.Mutex
	rate, burst int64
	balance     float64   // bytes
	updated     time.Time // of balance
}

// New returns a limiter for rate bytes per second; 0 is unlimited. Of the bytes that were allowed
// but not used, it saves at most burst.
func New(rate, burst int64) *Limiter { return &Limiter{rate: rate, burst: burst, updated: time.Now()} }

// Set changes the arguments of [New]. A wait that has begun is not affected.
func (l *Limiter) Set(rate, burst int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rate, l.burst = rate, burst
}

// Rate returns the rate in bytes per second.
func (l *Limiter) Rate() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.rate
}

// Limited reports whether l has a rate.
func (l *Limiter) Limited() bool { return l.Rate() > 0 }

// Take consumes n bytes, and returns how long the caller must wait before it continues.
func (l *Limiter) Take(n int) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.rate <= 0 {
		return 0
	}
	now, rate := time.Now(), float64(l.rate)
	l.balance = min(float64(l.burst), l.balance+now.Sub(l.updated).Seconds()*rate) - float64(n)
	l.updated = now
	return time.Duration(max(0, -l.balance) / rate * float64(time.Second))
}

// Wait consumes n bytes and waits until the rate covers them. If ctx ends, it returns its error.
func (l *Limiter) Wait(ctx context.Context, n int) error {
	if d := l.Take(n); d > 0 {
		t := time.NewTimer(d)
		defer t.Stop()
		select {
		case <-t.C:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// maxRead caps a single limited read, to keep a low rate smooth.
const maxRead = 64 << 10

// Reader returns a reader that calls [Limiter.Wait] after each read from r.
func (l *Limiter) Reader(ctx context.Context, r io.Reader) io.Reader { return &reader{l, ctx, r} }

type reader struct {
	limiter *Limiter
	ctx     context.Context
	from    io.Reader
}

// Read implements io.Reader.
func (r *reader) Read(b []byte) (int, error) {
	if len(b) > maxRead && r.limiter.Limited() {
		b = b[:maxRead]
	}
	n, err := r.from.Read(b)
	return n, cmp.Or(r.limiter.Wait(r.ctx, n), err)
}

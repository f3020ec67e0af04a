package archive

import (
	"context"
	"io"
	"sync"
	"time"
)

// rateLimiter limits the combined throughput of all readers of an archive.
type rateLimiter struct {
	rate int64
	mu   sync.Mutex
	due  time.Time // when the bytes granted so far are covered by the rate
}

func newRateLimiter(rate int64) *rateLimiter { return &rateLimiter{rate: rate} }

// maxLimitedRead caps a single read, to keep a low rate smooth.
const maxLimitedRead = 64 << 10

// wait blocks until n more bytes are allowed.
func (p *rateLimiter) wait(ctx context.Context, n int) error {
	if p.rate <= 0 {
		return ctx.Err()
	}
	p.mu.Lock()
	now := time.Now()
	if p.due.Before(now) {
		p.due = now
	}
	p.due = p.due.Add(time.Duration(float64(n) / float64(p.rate) * float64(time.Second)))
	d := p.due.Sub(now)
	p.mu.Unlock()
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (p *rateLimiter) reader(ctx context.Context, r io.Reader) io.Reader {
	return &rateLimitedReader{p, ctx, r}
}

type rateLimitedReader struct {
	p   *rateLimiter
	ctx context.Context
	r   io.Reader
}

// Read implements io.Reader.
func (x *rateLimitedReader) Read(b []byte) (int, error) {
	if x.p.rate > 0 && len(b) > maxLimitedRead {
		b = b[:maxLimitedRead]
	}
	n, err := x.r.Read(b)
	if e := x.p.wait(x.ctx, n); e != nil {
		return n, e
	}
	return n, err
}

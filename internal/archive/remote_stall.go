package archive

import (
	"context"
	"errors"
	"io"
	"net/http"
	"time"
)

// stallTimeout is how long a request to a store may make no progress (R12). A call as a whole has
// no limit, because its size has none.
const stallTimeout = time.Minute

// ErrStalled means that a store has stopped sending or receiving in the middle of a call.
var ErrStalled = errors.New("the store has stopped responding")

// abortKey is the context key of the function that aborts a call of [remoteStore].
type abortKey struct{}

// beginCall returns the context of one call, which may make many requests. A stalled request ends
// the call, because the client library would repeat it many times.
func beginCall(ctx context.Context) (_ context.Context, end func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	return context.WithValue(ctx, abortKey{}, cancel), func() { cancel(nil) }
}

// stallTransport aborts the call of a request that waits for the store for longer than timeout. The
// time during which the caller does not read the response does not count.
type stallTransport struct {
	next    http.RoundTripper
	timeout time.Duration
}

// RoundTrip implements [http.RoundTripper].
func (t *stallTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	abort, ok := req.Context().Value(abortKey{}).(context.CancelCauseFunc)
	if !ok {
		return t.next.RoundTrip(req)
	}
	onStall := func() { abort(ErrStalled) }
	header := time.AfterFunc(t.timeout, onStall)
	defer header.Stop()
	if req.Body != nil && req.Body != http.NoBody {
		req = req.Clone(req.Context())
		req.Body = &requestBody{req.Body, header, t.timeout}
	}
	resp, err := t.next.RoundTrip(req)
	if err == nil {
		reading := time.AfterFunc(t.timeout, onStall)
		reading.Stop()
		resp.Body = &responseBody{resp.Body, reading, t.timeout}
	}
	return resp, err
}

// requestBody restarts a running timer whenever the connection takes more of it.
type requestBody struct {
	io.ReadCloser
	timer   *time.Timer
	timeout time.Duration
}

func (b *requestBody) Read(p []byte) (int, error) {
	if b.timer.Stop() {
		defer b.timer.Reset(b.timeout)
	}
	return b.ReadCloser.Read(p)
}

// responseBody runs a timer while a read waits.
type responseBody requestBody

func (b *responseBody) Read(p []byte) (int, error) {
	b.timer.Reset(b.timeout)
	defer b.timer.Stop()
	return b.ReadCloser.Read(p)
}

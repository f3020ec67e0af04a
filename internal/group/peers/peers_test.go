package peers

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"time"
)

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// A call ends with its context, also when the session takes no more and net/http waits for that: a promotion would else wait for a node that is cut off.
func TestCallEndsWithContext(t *testing.T) {
	stuck := make(chan struct{})
	defer close(stuck)
	p := &Others{http: http.Client{Transport: roundTripper(func(*http.Request) (*http.Response, error) { <-stuck; return nil, errors.New("closed") })}}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if err := p.Call(ctx, "b", PathState, nil, nil); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatal(err)
	}
}

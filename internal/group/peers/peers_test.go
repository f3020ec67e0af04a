//go:build integration

package peers

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"testing"
	"time"

	"repld/failover"
)

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// A call returns when its context is done, even if net/http is blocked on a full session. Otherwise
// a promotion would wait for a partitioned node.
func TestCallEndsWithContext(t *testing.T) {
	stuck := make(chan struct{})
	defer close(stuck)
	p := &Client{http: http.Client{Transport: roundTripper(func(*http.Request) (*http.Response, error) { <-stuck; return nil, errors.New("closed") })}}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if err := p.Call(ctx, "b", PathState, nil, nil); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatal(err)
	}
}

// A survey accepts a response that arrived during a process pause. Otherwise a promotion would be
// refused because healthy nodes seemed unreachable.
func TestSurveySurvivesProcessPause(t *testing.T) {
	p := &Client{Data: func() []string { return []string{"b"} }}
	answers := p.Survey(t.Context(), false, SurveyOptions{}, func(ctx context.Context, _ string) (failover.Answer, error) {
		stand := fmt.Sprintf("kill -STOP %d; sleep %.1f; kill -CONT %[1]d", os.Getpid(), 2*SurveyTimeout.Seconds())
		err := exec.Command("sh", "-c", stand).Run()
		select {
		case <-ctx.Done():
		case <-time.After(time.Millisecond): // let overdue timers fire first
		}
		return failover.Answer{}, errors.Join(err, ctx.Err())
	})
	if !answers[0].Reachable {
		t.Error(answers[0].Err)
	}
}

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

// A survey takes the answer that came while this process stood still: a promotion would else be refused for the silence of nodes that are well.
func TestSurveyOverStandstill(t *testing.T) {
	p := &Others{Data: func() []string { return []string{"b"} }}
	answers := p.Survey(t.Context(), false, Terms{}, func(ctx context.Context, _ string) (failover.Answer, error) {
		stand := fmt.Sprintf("kill -STOP %d; sleep %.1f; kill -CONT %[1]d", os.Getpid(), 2*AskTimeout.Seconds())
		err := exec.Command("sh", "-c", stand).Run()
		select {
		case <-ctx.Done():
		case <-time.After(time.Millisecond): // timers that are overdue go first
		}
		return failover.Answer{}, errors.Join(err, ctx.Err())
	})
	if !answers[0].Reachable {
		t.Error(answers[0].Err)
	}
}

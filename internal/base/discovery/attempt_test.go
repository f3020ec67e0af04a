package discovery

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"repld/internal/base/sleep"
)

// pace is how long the steps of an attempt take.
type pace struct {
	lookup, connect time.Duration
	later           []time.Duration
}

func (p pace) attempt(ctx context.Context) error {
	_, err := RacingDialer{
		Lookup: func(ctx context.Context, _ string) ([]string, error) { return []string{"ip"}, sleep.For(ctx, p.lookup) },
		Dial:   func(ctx context.Context, _, _ string) (net.Conn, error) { return nil, sleep.For(ctx, p.connect) },
	}.DialContext(ctx, "tcp", "name:1")
	for _, step := range p.later {
		if err == nil {
			Progress(ctx)
			err = sleep.For(ctx, step)
		}
	}
	return err
}

func TestOpener(t *testing.T) {
	const s, most = time.Second, 900 * time.Millisecond
	steps := func(later ...time.Duration) pace { return pace{later: later} }
	type outcome struct {
		took             time.Duration
		winner, attempts int64 // winner is 0 after an error
		slow             bool
	}
	for name, c := range map[string]struct {
		paces []pace // of each attempt; the last one repeats
		want  outcome
	}{
		"a silent first name server":  {[]pace{{lookup: 5 * s}}, outcome{5 * s, 1, 1, false}},
		"no name server":              {[]pace{{lookup: never}}, outcome{longStep, 0, 1, false}},
		"a silent machine":            {[]pace{{lookup: 5 * s, connect: never}}, outcome{6 * s, 0, 1, false}},
		"steps that make progress":    {[]pace{steps(most, most, most)}, outcome{3 * most, 1, 1, false}},
		"a busy node":                 {[]pace{steps(3 * most)}, outcome{3 * most, 1, 3, true}},
		"another node at the address": {[]pace{steps(never), steps(never), steps(most)}, outcome{2*s + most, 3, 3, true}},
		"a frozen node":               {[]pace{steps(never), steps(most, never)}, outcome{s + longStep, 0, 17, true}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var got outcome
			var attempts atomic.Int64
			began := time.Now()
			winner, err := Opener[int64]{
				Connect: s, Step: s,
				Attempt: func(ctx context.Context) (int64, error) {
					n := attempts.Add(1)
					return n, c.paces[min(int(n), len(c.paces))-1].attempt(ctx)
				},
				OnSlow: func(error) { got.slow = true },
			}.Open(t.Context())
			if err == nil {
				got.winner = winner
			}
			got.took, got.attempts = time.Since(began), attempts.Load()
			if got != c.want {
				t.Errorf("%s: got %+v, want %+v: %v", name, got, c.want, err)
			}
		})
	}
}

func TestOpenerDiscardsTheSecondConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ready := time.Now().Add(1500 * time.Millisecond)
		discarded := 0
		_, err := Opener[int]{
			Connect: time.Second, Step: time.Second,
			Attempt: func(ctx context.Context) (int, error) {
				Progress(ctx)
				time.Sleep(time.Until(ready))
				return 1, nil
			},
			Discard: func(n int) { discarded += n },
		}.Open(t.Context())
		if err != nil || discarded != 1 {
			t.Errorf("%d discarded: %v", discarded, err)
		}
	})
}

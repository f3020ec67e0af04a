package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
)

// verifyRun measures how much a consistency check slows the clients of an active with one
// synchronous standby. Each round runs the same load with and without verify, and the ratio of the
// medians is reported. A check that finishes before the load is restarted.
func verifyRun(ctx context.Context, o options) error {
	dir, err := o.folder("s")
	if err != nil {
		return err
	}
	size, err := settings.ParseSize(o.verifyRate)
	if err != nil {
		return fmt.Errorf("-verify-rate: %w", err)
	}
	run, err := startRepldPair(ctx, o, dir)
	if run != nil {
		defer run.stop()
	}
	if err != nil {
		return err
	}
	if err := fill(ctx, run, o); err != nil {
		return errors.Join(fmt.Errorf("write all keys: %w", err), run.exitErrors())
	}
	c := run.nodes[0].Admin()
	x := row{requestSet, o.clients[len(o.clients)-1], 1, o.value}
	if _, err := load(ctx, run, x, o); err != nil {
		return errors.Join(fmt.Errorf("warm up: %w", err), run.exitErrors())
	}
	var off, on []float64
	for round := range o.rounds {
		var plain, verified sample
		var done int64
		for turn := range 2 {
			var err error
			if (round+turn)%2 == 0 {
				// Alternate the order, because the growing state slows the second run.
				plain, err = load(ctx, run, x, o)
			} else {
				verified, done, err = loadDuringVerify(ctx, c, int64(size), run, x, o)
			}
			if err != nil {
				return errors.Join(err, run.exitErrors())
			}
		}
		off, on = append(off, plain.PerSecond), append(on, verified.PerSecond)
		fmt.Printf("round %d: %.0f SET/s without (p99 %v), %.0f with verify (p99 %v), ratio %.3f; %d comparisons ended\n",
			round+1, plain.PerSecond, plain.P99, verified.PerSecond, verified.P99,
			verified.PerSecond/plain.PerSecond, done)
	}
	slices.Sort(off)
	slices.Sort(on)
	a, b := off[len(off)/2], on[len(on)/2]
	fmt.Printf("%d keys of %d bytes, %d clients, verify at %s/s: median %.0f SET/s without, %.0f with verify, ratio %.3f\n",
		o.keys, o.value, x.Clients, o.verifyRate, a, b, b/a)
	return nil
}

// loadDuringVerify runs load while verify runs repeatedly. It waits for the last check, because
// nodes continue a digest even after the requester has disconnected.
func loadDuringVerify(ctx context.Context, c *admin.Client, rate int64, run *deployment, x row, o options) (sample, int64, error) {
	var over atomic.Bool
	var done atomic.Int64
	var bad error
	ended := make(chan struct{})
	began := make(chan struct{})
	go func() {
		defer close(ended)
		first := true
		for !over.Load() && ctx.Err() == nil {
			request := admin.VerifyRequest{BytesPerSec: rate, WaitSeconds: time.Hour.Seconds()}
			v, err := admin.Verify.Call(ctx, c, request, func(admin.Event) {
				if first {
					first = false
					close(began)
				}
			})
			switch {
			case err != nil:
				bad = err
				return
			case !v.OK:
				bad = fmt.Errorf("the copies differ: %v", v.Notes)
				return
			default:
				done.Add(1)
			}
		}
	}()
	select {
	case <-began:
	case <-ended:
	}
	got, err := load(ctx, run, x, o)
	over.Store(true)
	<-ended
	return got, done.Load(), errors.Join(err, bad)
}

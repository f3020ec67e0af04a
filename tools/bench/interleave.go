package main

import (
	"context"
	"errors"
	"fmt"
	"os"
)

// interleave keeps all systems running and gives each a short period of load per round. Background
// noise then affects adjacent measurements equally, so the median ratio resolves differences of a
// few percent even if whole runs vary by half. Idle systems still send heartbeats and finish their
// flushes.
func (r *results) interleave(ctx context.Context, o options) error {
	all, left, err := systems(o)
	if err != nil {
		return err
	}
	r.LeftOut = left
	runs := make([]*deployment, len(all))
	for i, s := range all {
		fmt.Fprintln(os.Stderr, "start", s.name)
		run, stop, err := startAndWarm(ctx, o, s)
		if err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
		defer stop()
		runs[i] = run
	}
	for _, x := range o.rows {
		fmt.Fprintln(os.Stderr, x)
		for round := range o.rounds {
			for k := range all {
				i := (round + k) % len(all)
				if !all[i].supports(x) {
					continue
				}
				got, err := load(ctx, runs[i], x, o)
				if err != nil {
					return errors.Join(fmt.Errorf("%s: %v: %w", all[i].name, x, err), runs[i].exitErrors())
				}
				r.add(all[i].name, x, got)
			}
		}
	}
	for i, s := range all {
		if err := r.recordMemory(s.name, runs[i]); err != nil {
			return err
		}
	}
	r.order(all)
	return nil
}

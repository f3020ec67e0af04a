package conversion

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"repld/internal/base/doze"
	"repld/internal/group/store"
	"repld/internal/group/writes"
	"repld/internal/kv"
	"repld/internal/operate/admin"
)

const (
	pollInterval = time.Second
	// While clients write, the driver pauses for yieldFactor times as long as a record held the
	// sequencer.
	yieldFactor = 3
)

// Options hold the dependencies of a Driver.
type Options struct {
	Seq      *writes.Sequencer
	State    *store.State
	Active   func() bool
	Activity *doze.Bell
	Logger   *slog.Logger
}

// Driver runs the pending steps while this node is active.
type Driver struct {
	o        Options
	failures sync.Map // step name → error of its last record
}

// New returns a Driver. Call Run to start it.
func New(o Options) *Driver { return &Driver{o: o} }

// Run converts until ctx ends. A step that fails is tried again, and does not delay the others.
func (d *Driver) Run(ctx context.Context) error {
	t := d.o.Activity.Ticker(pollInterval, doze.QuiescedInterval)
	defer t.Stop()
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return nil
		}
		for _, step := range steps {
			err := d.complete(ctx, step)
			if err == nil || ctx.Err() != nil || !d.o.Active() {
				d.failures.Delete(step.Name)
			} else if _, known := d.failures.Swap(step.Name, err.Error()); !known {
				d.o.Logger.Warn("conversion failed and will be retried", "step", step.Name, "error", err)
			}
		}
	}
}

// complete advances a step until it has no more work or this node is no longer active.
func (d *Driver) complete(ctx context.Context, step Step) error {
	for d.o.Active() && ctx.Err() == nil {
		if _, pending, err := d.progress(step); err != nil || !pending {
			return err
		}
		submitted := d.o.Seq.SubmissionCount()
		var held time.Duration
		// No key has expired at time 0. An import may still renew one that has expired by now.
		if err := d.o.Seq.WriteRecord(ctx, time.UnixMilli(0), func(t *kv.Txn) error {
			defer func(began time.Time) { held = time.Since(began) }(time.Now())
			t.MarkConversion()
			return step.Advance(t)
		}); err != nil {
			return err
		}
		d.failures.Delete(step.Name)
		if d.o.Seq.SubmissionCount() > submitted+1 {
			select {
			case <-time.After(yieldFactor * held):
			case <-ctx.Done():
			}
		}
	}
	return nil
}

func (d *Driver) progress(step Step) (done float64, pending bool, err error) {
	st, err := d.o.State.Acquire()
	if err != nil {
		return 0, false, err
	}
	defer d.o.State.Release()
	v := st.View(time.Now())
	defer func() { _ = v.Close() }() // it holds no snapshot
	return step.Progress(v)
}

// Status returns the steps that are pending or failing.
func (d *Driver) Status() (list []admin.Conversion) {
	for _, step := range steps {
		done, pending, _ := d.progress(step) // Run records a lasting error
		failure, failed := d.failures.Load(step.Name)
		if pending || failed {
			text, _ := failure.(string)
			list = append(list, admin.Conversion{Name: step.Name, Percent: 100 * done, Error: text})
		}
	}
	return list
}

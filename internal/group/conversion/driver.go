package conversion

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"repld/internal/collection"
	"repld/internal/group/background"
	"repld/internal/group/store"
	"repld/internal/group/writes"
	"repld/internal/kv"
	"repld/internal/operate/admin"
)

const (
	pollInterval = time.Second
	alarmAfter   = 24 * time.Hour // it reads all data, and always yields to clients
)

// Options hold the dependencies of a Driver.
type Options struct {
	Seq    *writes.Sequencer
	State  *store.State
	Active func() bool
}

// Driver has the job that converts, and reports its progress.
type Driver struct {
	o       Options
	failure atomic.Pointer[string] // for Status

	// The following fields belong to the job.
	collections collections
	skipped     error // of the last collection that failed
}

// New returns a Driver.
func New(o Options) *Driver {
	return &Driver{o: o, collections: collections{convert: collection.BuildIndex}}
}

// Job returns the job for a background.Scheduler.
func (d *Driver) Job() background.Job {
	// Converts existing data to the new format after the state version was raised.
	return background.Job{Name: "conversion", Step: d.step, AlarmAfter: alarmAfter}
}

func (d *Driver) step(ctx context.Context, _ int) (background.Progress, error) {
	var result advanceResult
	pending, err := d.unconverted()
	if err == nil && !pending.Empty() {
		// No key has expired at time 0. An import may still renew one that has expired by now.
		err = d.o.Seq.WriteRecord(ctx, time.UnixMilli(0), func(t *kv.Txn) (err error) {
			t.MarkConversion()
			result, err = d.collections.advance(t)
			return err
		})
	}
	more := d.collections.finish(result, err)
	if _, ok := errors.AsType[*collectionError](err); ok {
		d.skipped, err = err, nil
	} else if err == nil && result.ahead == 0 && len(d.collections.failed) == 0 {
		d.skipped = nil
	}
	var text string
	if failure := errors.Join(err, d.skipped); failure != nil {
		text = failure.Error()
	}
	d.failure.Store(&text)
	return background.Progress{More: more, Pause: pollInterval, Skipped: d.skipped}, err
}

func (d *Driver) unconverted() (kv.IDRange, error) {
	st, err := d.o.State.Acquire()
	if err != nil {
		return kv.IDRange{}, err
	}
	defer d.o.State.Release()
	v := st.View(time.Now())
	defer func() { _ = v.Close() }() // it holds no snapshot
	return v.Unconverted()
}

// Status returns the conversions that are pending or failing.
func (d *Driver) Status() []admin.Conversion {
	c := admin.Conversion{Name: "collections"}
	if text := d.failure.Load(); text != nil && d.o.Active() {
		c.Error = *text
	}
	r, _ := d.unconverted() // the job records a lasting error
	if !r.Empty() {
		c.Percent = 100 * float64(r.Next-1) / float64(r.End-1)
	} else if c.Error == "" {
		return nil
	}
	return []admin.Conversion{c}
}

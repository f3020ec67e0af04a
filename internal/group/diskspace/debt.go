package diskspace

import (
	"context"
	"time"

	"repld/internal/group/background"
	"repld/internal/group/store"
)

// pressurePerSublevel delays writes by milliseconds at first, and long pipelines effectively from
// four further sublevels on.
const pressurePerSublevel = 0.7

// CompactionJob returns a job that only watches Pebble's compactions. Its pressure slows writes
// down when they fall behind, so that reads stay fast during and after a load (R27).
func CompactionJob(state *store.State) background.Job {
	step := func(context.Context, int) (background.Progress, error) {
		st, err := state.Acquire()
		if err != nil {
			return background.Progress{}, err
		}
		defer state.Release()
		excess := float64(st.ExcessSublevels())
		if excess <= 0 {
			return background.Progress{}, nil
		}
		return background.Progress{Behind: true, Pressure: 1 + excess*pressurePerSublevel}, nil
	}
	// Watches the compactions of the state, and delays writes while they are behind.
	return background.Job{Name: "compaction", Step: step, AlarmAfter: 30 * time.Minute}
}

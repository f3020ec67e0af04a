package node

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/group/alarms"
)

// drainState records that a process is about to stop. It is only in memory, so a restart ends it.
// It does not expire, because an operator may stop the node long after the drain.
type drainState struct {
	// announced is what the groups report in surveys. It is set while a request is checked, and
	// stays set once one is granted.
	announced atomic.Bool
	since     atomic.Pointer[time.Time] // of the first granted request; nil if there is none

	mu struct {
		sync.Mutex          // held during the check of a request
		granted    []string // ids of the requests; "" is released only with all others
	}
}

// maxDrainIDs bounds the ids that a drainState keeps. Further requests share the empty one.
const maxDrainIDs = 64

// request grants a drain if allowed returns true. It announces the stop before that surveys the
// other nodes, so that two concurrent drains cannot overlook each other; see failover.MayStop.
func (d *drainState) request(id string, allowed func() bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	defer d.publishLocked()
	d.announced.Store(true)
	if len(d.mu.granted) >= maxDrainIDs {
		id = ""
	}
	if allowed() && !slices.Contains(d.mu.granted, id) {
		d.mu.granted = append(d.mu.granted, id)
	}
}

// release ends the drain with the given id, or all if that is "".
func (d *drainState) release(id string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.granted = slices.DeleteFunc(d.mu.granted, func(other string) bool { return id == "" || other == id })
	d.publishLocked()
}

func (d *drainState) publishLocked() {
	if len(d.mu.granted) == 0 {
		d.since.Store(nil)
	} else {
		d.since.CompareAndSwap(nil, new(time.Now()))
	}
	d.announced.Store(len(d.mu.granted) > 0)
}

const (
	alarmDrained       = "drained"
	drainAlarmAfter    = 10 * time.Minute
	drainAlarmInterval = 30 * time.Second
)

// watch raises an alarm while a drain has lasted so long that it was probably forgotten (R12).
func (d *drainState) watch(ctx context.Context, registry *alarms.Registry) error {
	tick := time.NewTicker(drainAlarmInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		if since := d.since.Load(); since == nil || time.Since(*since) < drainAlarmAfter {
			registry.Clear(alarmDrained)
		} else {
			registry.Raise(alarmDrained, fmt.Sprintf("the node has been drained since %s, so no other node may stop; "+
				"restart it, or run replctl drain --cancel there", since.UTC().Format(time.RFC3339)))
		}
	}
}

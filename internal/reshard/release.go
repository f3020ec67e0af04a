package reshard

import (
	"context"

	"repld/internal/kv"
	"repld/internal/reshard/protocol"
)

// local reads or releases this group, without the coordinator.
func (tm *term) local(ctx context.Context, req protocol.LocalRequest, _ progressFunc) (protocol.GroupState, error) {
	edit, step := unchanged, "group/state"
	switch {
	case req.Release && req.Plan:
		edit = func(m *marks, _ *kv.Txn) error { return tm.checkRelease(m, req.AllowDataLoss) }
	case req.Release:
		edit, step = func(m *marks, _ *kv.Txn) error { return tm.release(m, req.AllowDataLoss) }, "group/release"
	}
	g, err := tm.updateAndDescribe(step, edit)
	if err == nil && req.Release && !req.Plan && g.Target != nil && g.Target.Phase == protocol.Ended {
		// The group serves only once nothing of the copy is left.
		if !tm.awaitMarks(ctx, func(m *marks) bool { return !m.target.Clearing }) {
			return *g, context.Cause(ctx)
		}
		g, err = tm.updateAndDescribe(step, func(m *marks, _ *kv.Txn) error {
			m.target = releaseTarget(m.target)
			return nil
		})
	}
	if g == nil {
		return protocol.GroupState{Group: tm.o.Group}, err
	}
	return *g, err
}

// checkRelease refuses a release that may lose data without consent.
func (tm *term) checkRelease(m *marks, allowDataLoss bool) error {
	source, target := m.source, m.target
	switch {
	case allowDataLoss:
	case hasMoved(source):
		return refusef("group %s is %s, and %s may have accepted writes: to give those up, stop that cluster for good "+
			"and pass --allow-data-loss", tm.o.Group, source.Phase, source.To.Name)
	case source.Phase == protocol.Sealed, source.Doubt:
		phase := string(source.Phase)
		if source.Doubt {
			phase = "in doubt"
		}
		return refusef("group %s is %s, and %s may have accepted writes: run replctl reshard abort there, or stop that "+
			"cluster for good and pass --allow-data-loss", tm.o.Group, phase, source.To.Name)
	case target.Phase == protocol.Copying:
		return refusef("group %s holds a copy of %s, which may be needed: let the reshard finish, run replctl reshard "+
			"abort, or pass --allow-data-loss to delete it", tm.o.Group, m.plan.From.Name)
	}
	return nil
}

// release ends the roles of the group. Their IDs count as ended, so no later message or file closes
// the group again.
func (tm *term) release(m *marks, allowDataLoss bool) error {
	if err := tm.checkRelease(m, allowDataLoss); err != nil {
		return err
	}
	if isLiveSource(m.source) {
		m.source = endSource(m.source, m.source.ID)
	}
	// After a rollback into an earlier reshard, only the file knows of the later one.
	if file := tm.file.Load().message; file != nil && allowDataLoss {
		m.source = endSource(m.source, file.ID)
	}
	if m.target.Phase == protocol.Copying {
		m.target = endTarget(m.target, m.target.ID)
	}
	if !m.coordinates(tm.o.Cluster) {
		m.coordinator = protocol.CoordinatorMark{}
	} else if isUndecided(m.coordinator) { // it could never cut over
		m.coordinator.Phase = protocol.Aborting
	}
	return nil
}

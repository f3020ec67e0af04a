package reshard

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"

	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/internal/reshard/plan"
	"repld/internal/reshard/protocol"
)

// start assesses a reshard, and begins it unless req asks only for the plan. It continues a reshard
// from the same cluster.
func (tm *term) start(ctx context.Context, req protocol.ControlRequest) (protocol.Status, error) {
	m, err := tm.currentReshard()
	if err != nil {
		return protocol.Status{}, err
	}
	p, err := tm.planFor(ctx, req, m)
	switch {
	case err != nil:
		return protocol.Status{}, err
	case isOver(m):
		m = protocol.CoordinatorMark{Plan: p}
	case m.Plan.From.Name != p.From.Name:
		return tm.status(ctx, m), refusef("this cluster has a reshard from %s; see replctl reshard status", m.Plan.From.Name)
	case m.Phase == protocol.Open:
		return tm.status(ctx, m), nil
	case !isUndecided(m):
		return tm.status(ctx, m), errPhase(m)
	case !sameGroups(m.Plan.From, p.From) || !sameGroups(m.Plan.To, p.To):
		return tm.status(ctx, m), refusef("the running reshard has other groups or slots. Each group on the old " +
			"nodes needs a new cluster of its own; if the slots have changed, run replctl reshard abort")
	default:
		if req.Rate == nil {
			p.Rate = m.Plan.Rate
		}
		m.Plan = p
	}
	status := tm.status(ctx, m)
	plan.Assess(&status)
	if req.Do == protocol.DoPlan {
		return status, nil
	}
	if len(status.Refusals) > 0 && m.ID == "" {
		return status, refusef("%s", strings.Join(status.Refusals, "; "))
	}
	if m, err = tm.commitPlan(m.ID, p); err != nil {
		return protocol.Status{}, err
	}
	err = tm.enlist(ctx, m)
	started := tm.status(ctx, m)
	started.ExpectedSeconds = status.ExpectedSeconds
	return started, err
}

// planFor returns the plan that req asks for. m is the mark of the last reshard.
func (tm *term) planFor(ctx context.Context, req protocol.ControlRequest, m protocol.CoordinatorMark,
) (p protocol.Plan, err error) {
	if req.Plan != nil {
		p = *req.Plan
		if req.Rate != nil {
			p.Rate = *req.Rate
		}
	} else {
		own, _ := tm.o.Describe()
		req = withCredentials(req, m, tm.o.Credentials)
		if p, err = plan.Discover(ctx, req, own, tm.o.Connect); err != nil {
			return p, err
		}
	}
	if err := p.Validate(); err != nil {
		return p, admin.UsageErrorf("invalid plan: %v", err)
	}
	if first := p.To.Groups[0].Name; p.To.Name != tm.o.Cluster || first != tm.o.Group {
		return p, admin.UsageErrorf("group %s of %s coordinates the reshard, but this is group %s of %s",
			first, p.To.Name, tm.o.Group, tm.o.Cluster)
	}
	return p, nil
}

// withCredentials fills in the directories that req omits. A running reshard keeps its own.
func withCredentials(req protocol.ControlRequest, m protocol.CoordinatorMark, dir string) protocol.ControlRequest {
	if from, to := m.Plan.From.Credentials, m.Plan.To.Credentials; !isOver(m) {
		dir = from
		if to != from {
			req.OwnCredentials = cmp.Or(req.OwnCredentials, to)
		}
	}
	req.Credentials = cmp.Or(req.Credentials, dir)
	return req
}

// sameGroups reports whether two descriptions of a cluster differ at most in how it is reached.
func sameGroups(a, b protocol.Cluster) bool {
	return a.ClusterMode == b.ClusterMode && slices.EqualFunc(a.Groups, b.Groups, func(a, b protocol.Group) bool {
		return a.Name == b.Name && slices.Equal(a.Slots, b.Slots)
	})
}

// commitPlan replaces the plan of the reshard id, or begins a reshard if id is empty.
func (tm *term) commitPlan(id string, p protocol.Plan) (protocol.CoordinatorMark, error) {
	fresh := protocol.CoordinatorMark{ID: rand.Text(), Phase: protocol.Copying, Origin: tm.history.origin, Plan: p}
	m, err := tm.update("coordinator/start", func(m *marks, _ *kv.Txn) error {
		switch now := tm.coordinatorStage(m); {
		case id == "" && isOver(now):
			m.coordinator = fresh
		case now.ID != id:
			return refusef("another reshard has begun meanwhile; see replctl reshard status")
		case !isUndecided(now):
			return errPhase(now)
		default:
			m.coordinator.Plan = p
		}
		return nil
	})
	if err != nil {
		return protocol.CoordinatorMark{}, err
	}
	return m.coordinator, nil
}

// enlist waits until all targets have begun and all sources are attached.
func (tm *term) enlist(ctx context.Context, m protocol.CoordinatorMark) error {
	if m.Phase != protocol.Copying {
		return nil
	}
	ps := tm.peersOf(m.Plan)
	defer ps.close()
	_, err := ps.insistOnAll(ctx, ps.all(), ps.telling(m))
	// Groups also refuse if a cut-over has begun meanwhile, which is no failure.
	if err != nil && tm.marks.Load().coordinator.Attempt == m.Attempt {
		return fmt.Errorf("%w. The coordinator keeps trying until replctl reshard abort", err)
	}
	return nil
}

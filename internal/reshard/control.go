package reshard

import (
	"context"
	"slices"
	"sync"
	"time"

	"repld/internal/operate/admin"
	"repld/internal/reshard/plan"
	"repld/internal/reshard/protocol"
)

// Register makes api serve [protocol.Control] and [protocol.Local].
func (s *Service) Register(api *admin.Server) {
	protocol.Control.Handle(api, onActive(s, (*term).control))
	protocol.Local.Handle(api, onActive(s, (*term).local))
}

// progressFunc tells the operator how far a command has come.
type progressFunc = func(admin.Event)

// onActive runs an admin operation within a term, and gives its error a code of the admin API.
func onActive[Req, Res any](s *Service, do func(*term, context.Context, Req, progressFunc) (Res, error)) admin.Func[Req, Res] {
	return func(ctx context.Context, req Req, progress progressFunc) (res Res, err error) {
		tm, err := s.activeTerm()
		if err == nil {
			ctx, unbind := tm.bind(ctx)
			defer unbind()
			res, err = do(tm, ctx, req, progress)
		}
		switch {
		case err == nil:
		case tm == nil || tm.ctx.Err() != nil || !s.o.Active():
			err = &admin.Error{Code: admin.CodeNoActive, Message: errRoleChanged.Error()}
		case protocol.CodeOf(err) == protocol.CodeRefused:
			err = admin.RefusedErrorf("%v", err)
		}
		return res, err
	}
}

// control does what an operator asks of the coordinator. An error also comes with the status.
func (tm *term) control(ctx context.Context, req protocol.ControlRequest, progress progressFunc) (protocol.Status, error) {
	if err := tm.refuseOnOldCluster(req.Do); err != nil {
		return protocol.Status{}, err
	}
	if ctx.Err() != nil { // this process may have been frozen while the caller went elsewhere
		return protocol.Status{}, context.Cause(ctx)
	}
	caller := ctx
	ctx = tm.ctx
	var pause time.Duration
	var err error
	switch req.Do {
	case protocol.DoPlan, protocol.DoStart:
		return tm.start(ctx, req)
	case protocol.DoStatus:
		if m := tm.coordinatorStage(tm.marks.Load()); m.Phase == protocol.Done {
			// The old cluster and the credentials may be gone.
			return protocol.Status{ID: m.ID, Phase: m.Phase, Attempt: m.Attempt, Plan: m.Plan, CaughtUp: true}, nil
		}
	case protocol.DoCheck:
		if req.ForCutOver {
			tm.cutOvers.Add(1)
			defer tm.cutOvers.Add(-1)
		}
		err = tm.check(caller, progress)
	case protocol.DoCutOver:
		if req.Timeout < 0 {
			return protocol.Status{}, admin.UsageErrorf("--max-pause must not be negative")
		}
		pause, err = tm.cutOver(caller, req, progress)
	case protocol.DoAbort:
		err = tm.abort(ctx, req.Force)
	case protocol.DoRetire:
		err = tm.retire(ctx, req.Force)
	default:
		return protocol.Status{}, admin.UsageErrorf("unknown action %q: want plan, start, status, check, cut-over, "+
			"abort or retire", req.Do)
	}
	// Before the phase, so that a cut-over that has just ended shows in one of the two.
	cutOverRuns := tm.cutOvers.Load() > 0
	status := tm.status(ctx, tm.coordinatorStage(tm.marks.Load()))
	status.CutOverRuns = cutOverRuns
	status.PauseSeconds = pause.Seconds()
	return status, err
}

// refuseOnOldCluster keeps a command for the running reshard from acting on an earlier one, which
// has filled this cluster, or from finding none.
func (tm *term) refuseOnOldCluster(do protocol.Action) error {
	m := tm.marks.Load()
	if do == protocol.DoStatus || !isLiveSource(m.source) || !isOver(tm.coordinatorStage(m)) {
		return nil
	}
	return refusef("this is the old cluster of a reshard to %[1]s: run the command on a data node of %[1]s, "+
		"or replctl reshard release here if that is lost", m.source.To.Name)
}

// currentReshard returns the committed mark of this cluster's reshard, or the zero mark.
func (tm *term) currentReshard() (protocol.CoordinatorMark, error) {
	m, err := tm.update("coordinator/read", unchanged)
	if err != nil {
		return protocol.CoordinatorMark{}, err
	}
	return tm.coordinatorStage(m), nil
}

// statusTimeout is how long the status waits for a group.
const statusTimeout = 3 * time.Second

// status asks each group of the plan of m for its state.
func (tm *term) status(ctx context.Context, m protocol.CoordinatorMark) protocol.Status {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	ps := tm.peersOf(m.Plan)
	defer ps.close()
	job := tm.lastCheck.Load()
	checking := job != nil && job.running()
	states := make([]protocol.GroupState, len(ps.all()))
	var calls sync.WaitGroup
	for i, p := range ps.all() {
		calls.Go(func() {
			if reply, err := ps.send(ctx, p, protocol.Request{Kind: protocol.KindState, ID: m.ID}); err != nil {
				states[i] = protocol.GroupState{Group: p.name, Problem: err.Error()}
			} else {
				states[i] = *reply.State
				states[i].Problem = tm.problems.get(p)
			}
		})
	}
	calls.Wait()
	sources, targets := states[:len(ps.sources):len(ps.sources)], states[len(ps.sources):]
	s := protocol.Status{
		ID: m.ID, Phase: m.Phase, Attempt: m.Attempt, Plan: m.Plan, Sources: sources, Targets: targets,
		CaughtUp: hasOpened(m) || isUndecided(m) && !slices.ContainsFunc(targets, isBehind) && allAnswered(sources),
	}
	if m.Phase == protocol.Copying {
		s.Check = describeCheck(job, checking, m.ID, targets)
	}
	if m.Phase == "" || isUndecided(m) {
		s.Differences = plan.Differences(&s)
	}
	for _, source := range ps.sources {
		if failure := tm.relayFailures.get(source); failure != "" {
			s.RelayFailures = append(s.RelayFailures, failure)
		}
	}
	for _, g := range states {
		if g.Service != nil {
			g.Service.Users = nil // fingerprints of passwords
		}
	}
	return s
}

func allAnswered(groups []protocol.GroupState) bool {
	return !slices.ContainsFunc(groups, func(g protocol.GroupState) bool { return !plan.Answered(g) })
}

func isBehind(target protocol.GroupState) bool {
	return !allPairs(&target, func(p protocol.PairState) bool { return p.CaughtUp })
}

package reshard

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"repld/internal/base/sleep"
	"repld/internal/reshard/protocol"
)

// peer is a group as the coordinator addresses it. Both clusters may have a group of one name.
type peer struct {
	name   string
	target bool
}

func (p peer) cluster(plan *protocol.Plan) *protocol.Cluster {
	if p.target {
		return &plan.To
	}
	return &plan.From
}

// lazyCaller connects at its first call, so that missing credentials fail like any other call.
type lazyCaller struct {
	connect func(protocol.Cluster) (protocol.Caller, error)
	cluster protocol.Cluster

	mu     sync.Mutex
	caller protocol.Caller
}

func (l *lazyCaller) get() (protocol.Caller, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.caller == nil {
		caller, err := l.connect(l.cluster)
		if err != nil {
			return nil, err
		}
		l.caller = caller
	}
	return l.caller, nil
}

func (l *lazyCaller) call(ctx context.Context, group string, req protocol.Request) (protocol.Reply, error) {
	caller, err := l.get()
	switch {
	case err != nil:
		return protocol.Reply{}, err
	case req.Kind.IsStored():
		return caller.CallAll(ctx, group, req)
	}
	return caller.Call(ctx, group, req)
}

// close must follow the last call.
func (l *lazyCaller) close() {
	if l.caller != nil {
		l.caller.Close()
	}
}

// peers is the coordinator's connection to the groups of a plan.
type peers struct {
	*term
	plan             protocol.Plan
	sources, targets []peer
	old, new         lazyCaller
}

func (tm *term) peersOf(plan protocol.Plan) *peers {
	ps := &peers{
		term: tm, plan: plan,
		old: lazyCaller{connect: tm.o.Connect, cluster: plan.From}, new: lazyCaller{connect: tm.o.Connect, cluster: plan.To},
	}
	for _, g := range plan.From.Groups {
		ps.sources = append(ps.sources, peer{name: g.Name})
	}
	for _, g := range plan.To.Groups {
		ps.targets = append(ps.targets, peer{name: g.Name, target: true})
	}
	return ps
}

func (ps *peers) close() {
	ps.old.close()
	ps.new.close()
}

// all returns the sources, followed by the targets.
func (ps *peers) all() []peer {
	return slices.Concat(ps.sources, ps.targets)
}

func (ps *peers) describe(p peer) string {
	return fmt.Sprintf("group %s of %s", p.name, p.cluster(&ps.plan).Name)
}

// send sends req once. Without an error, the reply has a state.
func (ps *peers) send(ctx context.Context, to peer, req protocol.Request) (reply protocol.Reply, err error) {
	step := "coordinator/send-" + string(req.Kind)
	ps.o.Step(step + "/before")
	switch req.Target = to.target; {
	case to == peer{name: ps.o.Group, target: true}:
		req.Cluster, req.Group = ps.plan.To.Name, to.name
		reply, err = ps.answer(ctx, req)
	case to.target:
		reply, err = ps.new.call(ctx, to.name, req)
	default:
		reply, err = ps.old.call(ctx, to.name, req)
	}
	ps.o.Step(step + "/after")
	if err == nil && reply.State == nil {
		err = errors.New("the reply has no state")
	}
	return reply, err
}

// exchange is a step of the protocol with one group.
type exchange func(context.Context, peer) (protocol.Reply, error)

// sending returns the exchange that sends req.
func (ps *peers) sending(req protocol.Request) exchange {
	return func(ctx context.Context, to peer) (protocol.Reply, error) { return ps.send(ctx, to, req) }
}

// unreachableTimeout is how long an operation repeats a message to a group that gives no answer.
// It covers a failover.
const unreachableTimeout = 20 * time.Second

// insist repeats an exchange until the group has accepted or refused it, has given no answer for
// unreachableTimeout, or ctx ends.
func (ps *peers) insist(ctx context.Context, with peer, do exchange) (state protocol.GroupState, err error) {
	var last error
	for answered := time.Now(); time.Since(answered) < unreachableTimeout; {
		reply, err := do(ctx, with)
		if err == nil {
			return *reply.State, nil
		}
		if last == nil || ctx.Err() == nil { // the end of ctx explains less than the previous error
			last = err
		}
		if protocol.CodeOf(err) == protocol.CodePending {
			answered = time.Now()
		}
		if protocol.CodeOf(err) == protocol.CodeRefused || sleep.For(ctx, firstRetry) != nil {
			break
		}
	}
	return state, &peerError{ps.describe(with), last}
}

// insistOnAll calls insist for all groups in parallel, and returns their states in order. It stops
// at the first error.
func (ps *peers) insistOnAll(ctx context.Context, groups []peer, do exchange) ([]protocol.GroupState, error) {
	states := make([]protocol.GroupState, len(groups))
	var calls []func(context.Context) error
	for i, p := range groups {
		calls = append(calls, func(ctx context.Context) (err error) { states[i], err = ps.insist(ctx, p, do); return err })
	}
	return states, inParallel(ctx, calls...)
}

// insistOnEach is like insistOnAll, but one group's error does not stop the others.
func (ps *peers) insistOnEach(ctx context.Context, groups []peer, do exchange) error {
	errs := make([]error, len(groups))
	var calls sync.WaitGroup
	for i, p := range groups {
		calls.Go(func() { _, errs[i] = ps.insist(ctx, p, do) })
	}
	calls.Wait()
	return errors.Join(errs...)
}

// peerError is the failure of an exchange. It hides the code, which is about the other group.
type peerError struct {
	group string
	err   error
}

func (e *peerError) Error() string { return e.group + ": " + e.err.Error() }

// inParallel runs the functions, and returns the first error, which cancels the others.
func inParallel(ctx context.Context, fns ...func(context.Context) error) (first error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var once sync.Once
	var running sync.WaitGroup
	for _, fn := range fns {
		running.Go(func() {
			if err := fn(ctx); err != nil {
				once.Do(func() { first = err; cancel() })
			}
		})
	}
	running.Wait()
	return first
}

package failover

import (
	"context"
	"errors"
	"fmt"

	"repld/internal/base/quiesce"
)

// Run drives the machine until ctx ends. It starts by following the holder that the fence has
// persisted. Before returning, it closes clients and stops the writer and all jobs. It must be
// called only once.
func (r *Runner) Run(ctx context.Context) error {
	ticker := r.o.Bell.Ticker(r.o.Tick, quiesce.Interval)
	defer ticker.Stop()
	r.step(Started{Epoch: r.o.Fence.Epoch(), Holder: r.o.Fence.Holder()})
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-r.urgent:
			r.stepUrgent()
		case q := <-r.requests:
			r.waiting[q.id] = q
			r.stepAfterUrgent(q.event)
		case ev := <-r.completions:
			r.stepAfterUrgent(ev)
		case <-ticker.C:
			r.stepAfterUrgent(Tick{})
		}
	}
	return r.shutdown()
}

// stepAfterUrgent processes any pending higher epoch or storage failure before ev, so that the node
// does not admit clients or answer requests on outdated state.
func (r *Runner) stepAfterUrgent(ev Event) {
	r.stepUrgent()
	r.step(ev)
}

func (r *Runner) stepUrgent() {
	r.inbox.Lock()
	failed, higher := r.inbox.failed, r.inbox.higher
	r.inbox.failed, r.inbox.higher = nil, nil
	r.inbox.Unlock()
	if failed != nil {
		r.step(*failed)
	}
	if higher != nil {
		r.step(*higher)
	}
}

func (r *Runner) step(ev Event) {
	actions := r.machine.Step(ev)
	if r.machine.Waits() {
		r.o.Bell.Wake()
	}
	r.status.Store(&machineStatus{role: r.machine.Role(), epoch: r.machine.Epoch()})
	for _, a := range actions {
		r.execute(a)
	}
}

// execute runs an action, either directly or as a job that completes with an event.
func (r *Runner) execute(a Action) {
	switch a := a.(type) {
	case OpenClients:
		r.o.Host.OpenClients(a.Epoch)
	case CloseClients:
		r.o.Host.CloseClients(a.Reason)
	case PauseWrites:
		r.o.Host.PauseWrites()
	case ResumeWrites:
		r.o.Host.ResumeWrites()
	case FollowActive:
		r.o.Host.Follow(a.Node, a.Epoch)
	case Exit:
		r.o.Logger.Error("exiting because storage failed", "err", a.Err)
		r.o.Host.Exit(a.Err)
	case Report:
		r.deliverReport(a)
	case Tell:
		r.sendProgress(a)
	case RoleChanged:
		r.publishRoleChange(a.RoleChange)
	case Ignored:
		r.o.Logger.Debug("event ignored", "event", fmt.Sprintf("%T", a.Event), "reason", a.Reason)
	default:
		r.jobs.start(a)
	}
}

func (r *Runner) deliverReport(a Report) {
	q, ok := r.waiting[a.ID]
	if !ok {
		return
	}
	delete(r.waiting, a.ID)
	q.reply <- a
}

// sendProgress forwards a progress message, or drops it if the caller is slow.
func (r *Runner) sendProgress(a Tell) {
	q, ok := r.waiting[a.ID]
	if !ok {
		return
	}
	select {
	case q.progress <- a.Text:
	default:
	}
}

func (r *Runner) publishRoleChange(c RoleChange) {
	r.o.Logger.Info("role changed", "old", c.Old, "new", c.New, "epoch", c.Epoch, "reason", c.Reason)
	r.subs.Lock()
	defer r.subs.Unlock()
	for id := range r.subs.nextID {
		if fn, ok := r.subs.fns[id]; ok {
			fn(c)
		}
	}
}

// shutdown stops the writer and all goroutines, unless the host fails to return in time.
func (r *Runner) shutdown() error {
	close(r.ended)
	r.jobs.cancelAll()
	var err error
	if r.machine.Role() != RoleStandby {
		r.o.Host.CloseClients("shutting down")
		err = r.stopWriterOnShutdown()
	}
	if !r.jobs.wait(r.o.Bounds.StopWriter) {
		err = errors.Join(err, fmt.Errorf("steps still running: %w", ErrTimeout))
	}
	for id := range r.waiting {
		r.deliverReport(Report{ID: id, Err: ErrClosed})
	}
	return err
}

func (r *Runner) stopWriterOnShutdown() error {
	if !r.jobs.wait(r.o.Bounds.StopWriter) {
		return fmt.Errorf("writer not stopped: %w", ErrTimeout)
	}
	ctx, cancel := context.WithTimeout(context.Background(), r.o.Bounds.StopWriter)
	defer cancel()
	if err := r.o.Host.StopWriter(ctx); err != nil {
		return fmt.Errorf("stop writer: %w", err)
	}
	return nil
}

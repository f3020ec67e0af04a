package switchover

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/operate/admin"
	"repld/internal/operate/events"
)

// ScheduleOptions configure a Schedule.
type ScheduleOptions struct {
	FS     vfs.FS
	Dir    string // group directory
	Alone  bool   // the configuration has no peers
	Events *events.Log
}

// Schedule runs a switchover at a time chosen by an operator.
type Schedule struct {
	o      ScheduleOptions
	source *Source
	store  scheduleStore
}

// OpenSchedule loads the persisted schedule. Call Run to start it.
func (h *Source) OpenSchedule(o ScheduleOptions) (*Schedule, error) {
	s := &Schedule{o: o, source: h}
	bad, err := s.store.open(o.FS, o.FS.PathJoin(o.Dir, ScheduleFile))
	if bad != nil {
		h.o.Logger.Warn("ignoring an invalid switchover schedule", "error", bad)
	}
	return s, err
}

// Get returns the scheduled switchover, or nil.
func (s *Schedule) Get() *admin.ScheduledSwitchover { return s.store.get() }

// Set schedules a switchover.
func (s *Schedule) Set(req admin.SwitchoverRequest) (admin.PromoteResult, error) {
	if ahead := time.Until(req.At); ahead > MaxSchedule || ahead < 0 {
		return admin.PromoteResult{}, &admin.Error{Code: admin.CodeUsage, Message: fmt.Sprintf("%s is not within the next %s", req.At.Format(time.RFC3339), MaxSchedule)}
	}
	if s.o.Alone || req.To == s.source.o.Node || req.To != "" && !slices.Contains(s.source.o.Nodes(), req.To) {
		return admin.PromoteResult{}, &admin.Error{Code: admin.CodeUsage, Message: fmt.Sprintf("%q is not another node that holds data", req.To)}
	}
	next := admin.ScheduledSwitchover{At: req.At.UTC(), To: req.To, Reason: req.Reason, From: s.source.o.Node}
	already, err := s.store.set(next)
	if err != nil {
		return admin.PromoteResult{}, err
	}
	if !already {
		s.o.Events.Record(events.Promotion, "switchover scheduled", slog.String("to", next.To), slog.Time("at", next.At), slog.String("reason", next.Reason))
	}
	return admin.PromoteResult{Node: req.To, Allowed: true, Already: already, Previous: s.source.o.Fence.Epoch(), Scheduled: &next}, nil
}

// Cancel cancels the switchover that is scheduled on this node, if there is one.
func (s *Schedule) Cancel() (admin.PromoteResult, error) {
	old, err := s.store.cancel()
	if old != nil {
		s.o.Events.Record(events.Promotion, "scheduled switchover cancelled", slog.String("to", old.To), slog.Time("at", old.At))
	}
	return admin.PromoteResult{Scheduled: old}, err
}

// Run executes scheduled switchovers when they are due.
func (s *Schedule) Run(ctx context.Context) error {
	look := time.NewTimer(schedulePollInterval)
	defer look.Stop()
	var reason string // why the last attempt could not start
	for {
		next := s.Get()
		if next == nil {
			select {
			case <-s.store.changed:
				continue
			case <-ctx.Done():
				return nil
			}
		}
		outcome, not := s.runIfDue(ctx, next)
		late := time.Since(next.At)
		if not != nil && ctx.Err() == nil {
			s.source.o.Logger.Warn("scheduled switchover is not possible yet", "to", next.TargetText(), "error", not)
			reason = not.Error()
		}
		if outcome == "" && late > ScheduleGrace {
			outcome = fmt.Sprintf("abandoned, %s late: %s", late.Round(time.Second), cmp.Or(reason, "the node was not running at the scheduled time"))
		}
		if outcome != "" {
			reason = ""
			s.o.Events.Record(events.Promotion, "scheduled switchover ended", slog.String("to", next.To), slog.Time("at", next.At), slog.String("outcome", outcome))
			s.source.o.Logger.Info("scheduled switchover ended", "to", next.TargetText(), "at", next.At, "outcome", outcome)
			if err := s.store.removeFinished(next); err != nil {
				s.source.o.Logger.Error("failed to clear the switchover schedule", "error", err)
			}
			continue
		}
		if look.Reset(schedulePollInterval); late > 0 {
			look.Reset(scheduleRetryInterval)
		}
		select {
		case <-look.C:
		case <-s.store.changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// runIfDue executes next if it is due. It returns the final outcome, or "" while the switchover is
// pending. notReady explains why it cannot start yet, in which case it is retried until
// ScheduleGrace has passed. A failed handover is not retried, because it has already paused writes
// once.
func (s *Schedule) runIfDue(ctx context.Context, next *admin.ScheduledSwitchover) (outcome string, notReady error) {
	if holder := s.source.o.Fence.Holder(); holder != "" && holder != s.source.o.Node {
		return fmt.Sprintf("abandoned: %s holds epoch %d now", holder, s.source.o.Fence.Epoch()), nil
	}
	if late := time.Since(next.At); late < 0 || late > ScheduleGrace {
		return "", nil
	}
	reason := cmp.Or(next.Reason, "scheduled")
	r, err := s.source.chooseAndPrepare(ctx, next.To, reason)
	if err != nil {
		return "", err
	}
	if !s.store.markStarted(next) {
		return "", nil // cancelled
	}
	r, err = s.source.handOver(ctx, r, reason, nil)
	if ctx.Err() != nil {
		return "", nil // the node is stopping; keep the schedule for the next start
	}
	if err != nil {
		return "failed: " + err.Error(), nil
	}
	return fmt.Sprintf("%s is active in epoch %d", r.Node, r.Epoch), nil
}

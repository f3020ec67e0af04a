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

// ScheduleOptions are what a Schedule needs besides its Source.
type ScheduleOptions struct {
	FS     vfs.FS
	Dir    string // of the group
	Alone  bool   // the configuration has no peers
	Events *events.Log
}

// Schedule has a Source hand over at the time that a person has named.
type Schedule struct {
	o      ScheduleOptions
	source *Source
	plan   plan
}

// OpenSchedule reads what was planned before the start. Nothing runs yet.
func (h *Source) OpenSchedule(o ScheduleOptions) (*Schedule, error) {
	s := &Schedule{o: o, source: h}
	bad, err := s.plan.open(o.FS, o.FS.PathJoin(o.Dir, ScheduleFile))
	if bad != nil {
		h.o.Logger.Warn("ignoring an invalid switchover schedule", "error", bad)
	}
	return s, err
}

// Get returns what is planned, nil for nothing.
func (s *Schedule) Get() *admin.Scheduled { return s.plan.get() }

// Set plans a switchover at a person's word.
func (s *Schedule) Set(req admin.SwitchoverRequest) (admin.PromoteResult, error) {
	if ahead := time.Until(req.At); ahead > MaxSchedule || ahead < 0 {
		return admin.PromoteResult{}, &admin.Error{Code: admin.CodeUsage, Message: fmt.Sprintf("%s is not within the next %s", req.At.Format(time.RFC3339), MaxSchedule)}
	}
	if s.o.Alone || req.To == s.source.o.Node || req.To != "" && !slices.Contains(s.source.o.Nodes(), req.To) {
		return admin.PromoteResult{}, &admin.Error{Code: admin.CodeUsage, Message: fmt.Sprintf("%q is not another node that holds data", req.To)}
	}
	next := admin.Scheduled{At: req.At.UTC(), To: req.To, Reason: req.Reason, From: s.source.o.Node}
	already, err := s.plan.set(next)
	if err != nil {
		return admin.PromoteResult{}, err
	}
	if !already {
		s.o.Events.Record(events.Promotion, "switchover scheduled", slog.String("to", next.To), slog.Time("at", next.At), slog.String("reason", next.Reason))
	}
	return admin.PromoteResult{Node: req.To, Allowed: true, Already: already, Previous: s.source.o.Fence.Epoch(), Scheduled: &next}, nil
}

// Cancel cancels what is planned here. Without a plan it changes nothing.
func (s *Schedule) Cancel() (admin.PromoteResult, error) {
	old, err := s.plan.cancel()
	if old != nil {
		s.o.Events.Record(events.Promotion, "scheduled switchover cancelled", slog.String("to", old.To), slog.Time("at", old.At))
	}
	return admin.PromoteResult{Scheduled: old}, err
}

// Run carries a scheduled switchover out when its time has come.
func (s *Schedule) Run(ctx context.Context) error {
	look := time.NewTimer(scheduleLook)
	defer look.Stop()
	var reason string // why it was not possible so far
	for {
		next := s.Get()
		if next == nil {
			select {
			case <-s.plan.changed:
				continue
			case <-ctx.Done():
				return nil
			}
		}
		outcome, not := s.scheduled(ctx, next)
		late := time.Since(next.At)
		if not != nil && ctx.Err() == nil {
			s.source.o.Logger.Warn("scheduled switchover is not possible yet", "to", next.Whom(), "error", not)
			reason = not.Error()
		}
		if outcome == "" && late > ScheduleGrace {
			outcome = fmt.Sprintf("abandoned, %s late: %s", late.Round(time.Second), cmp.Or(reason, "the node was not running at the scheduled time"))
		}
		if outcome != "" {
			reason = ""
			s.o.Events.Record(events.Promotion, "scheduled switchover ended", slog.String("to", next.To), slog.Time("at", next.At), slog.String("outcome", outcome))
			s.source.o.Logger.Info("scheduled switchover ended", "to", next.Whom(), "at", next.At, "outcome", outcome)
			if err := s.plan.end(next); err != nil {
				s.source.o.Logger.Error("failed to clear the switchover schedule", "error", err)
			}
			continue
		}
		if look.Reset(scheduleLook); late > 0 {
			look.Reset(scheduleAgain)
		}
		select {
		case <-look.C:
		case <-s.plan.changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// scheduled looks at what is planned and carries it out if it is time. It says how that ended, "" while there is more to wait for, and why it is not possible yet: that is tried again
// until the grace is over. A hand-over that failed is not: it has held writes up once.
func (s *Schedule) scheduled(ctx context.Context, next *admin.Scheduled) (outcome string, not error) {
	if holder := s.source.o.Fence.Holder(); holder != "" && holder != s.source.o.Node {
		return fmt.Sprintf("abandoned: %s holds epoch %d now", holder, s.source.o.Fence.Epoch()), nil
	}
	if late := time.Since(next.At); late < 0 || late > ScheduleGrace {
		return "", nil
	}
	reason := cmp.Or(next.Reason, "scheduled")
	r, err := s.source.readyOther(ctx, next.To, reason)
	if err != nil {
		return "", err
	}
	if !s.plan.begin(next) {
		return "", nil // cancelled
	}
	r, err = s.source.handOver(ctx, r, reason, nil)
	if ctx.Err() != nil {
		return "", nil // the node stops: whoever starts it again finds the plan as it is
	}
	if err != nil {
		return "failed: " + err.Error(), nil
	}
	return fmt.Sprintf("%s is active in epoch %d", r.Node, r.Epoch), nil
}

package hooks

import (
	"cmp"
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"repld/internal/operate/events"
	"repld/wal"
)

// Options are programs to run, each with its arguments.
type Options struct {
	OnRoleChange []string      // after each change of this node's role
	OnAlarm      []string      // after each alarm that begins or ends here
	PrePromote   []string      // before this node is promoted; a failure aborts the promotion
	Timeout      time.Duration // of each; then it is killed and has failed. Default 10 s
}

// Input is what hooks read.
type Input struct {
	Hook    string        `json:"hook"`
	Cluster string        `json:"cluster"`
	Group   string        `json:"group"`
	Node    string        `json:"node"`
	Event   *events.Event `json:"event,omitempty"` // for on_…

	// For pre_promote.
	Epoch    wal.Epoch `json:"epoch,omitempty"`  // that is obeyed now
	Holder   string    `json:"holder,omitempty"` // of that
	Reason   string    `json:"reason,omitempty"`
	MayLose  bool      `json:"allow_data_loss,omitempty"`
	Position string    `json:"position,omitempty"` // of this node's log
}

// Runner runs the operator's programs for a node.
type Runner struct {
	o      atomic.Pointer[Options]
	who    Input // cluster, group and node
	events *events.Log
	from   uint64 // number of the last event before this life
	logger *slog.Logger
}

// NewRunner makes the runner of a node. who names the cluster, the group and the node.
func NewRunner(o Options, who Input, journal *events.Log, logger *slog.Logger) *Runner {
	r := &Runner{who: who, events: journal, from: journal.Last(), logger: logger}
	r.Set(o)
	return r
}

// Set puts other programs in force, from the next one that is run on.
func (r *Runner) Set(o Options) { r.o.Store(&o) }

// Options are the programs in force.
func (r *Runner) Options() Options { return *r.o.Load() }

// one runs a hook and notes how it went.
func (r *Runner) one(ctx context.Context, name string, command []string, in Input) error {
	h := Hook{Name: name, Command: command, Timeout: cmp.Or(r.Options().Timeout, 10*time.Second), Cluster: r.who.Cluster, Node: r.who.Node}
	in.Hook, in.Cluster, in.Group, in.Node = name, r.who.Cluster, r.who.Group, r.who.Node
	res, err := h.Run(ctx, in)
	attrs := []slog.Attr{slog.String("hook", name), slog.Bool("ok", err == nil), slog.Float64("took_ms", float64(res.Took.Microseconds())/1000), slog.String("output", res.Output)}
	if err != nil {
		attrs = append(attrs, slog.Any("error", err))
		r.logger.Warn("hook failed", "hook", name, "error", err, "output", res.Output)
	}
	r.events.Record(events.Hook, "hook ended", attrs...)
	return err
}

// Asks reports whether promotions have to be allowed by pre_promote.
func (r *Runner) Asks() bool { return len(r.Options().PrePromote) > 0 }

// Ask asks pre_promote: an error does not allow the promotion.
func (r *Runner) Ask(ctx context.Context, in Input) error {
	return r.one(ctx, "pre_promote", r.Options().PrePromote, in)
}

// Run runs hooks for what the journal tells, one after the other in its order, until ctx ends. They are behind when they are slow; nothing else is.
func (r *Runner) Run(ctx context.Context) error {
	at := r.from
	for {
		all, more := r.events.Since(at, 0)
		for _, e := range all {
			at = e.Seq
			name, command := "on_role_change", r.Options().OnRoleChange
			switch e.Kind {
			case events.Role:
			case events.Alarm, events.Cleared:
				name, command = "on_alarm", r.Options().OnAlarm
			default:
				continue
			}
			if len(command) > 0 && ctx.Err() == nil {
				_ = r.one(ctx, name, command, Input{Event: &e}) // noted; there is nobody to ask
			}
		}
		select {
		case <-more:
		case <-ctx.Done():
			return nil
		}
	}
}

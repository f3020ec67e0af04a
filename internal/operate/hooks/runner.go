package hooks

import (
	"context"
	"log/slog"
	"sync/atomic"

	"repld/internal/operate/events"
	"repld/internal/operate/settings"
	"repld/wal"
)

// Input is the JSON object that a hook receives.
type Input struct {
	Hook    string        `json:"hook"`
	Cluster string        `json:"cluster"`
	Group   string        `json:"group"`
	Node    string        `json:"node"`
	Event   *events.Event `json:"event,omitempty"` // for on_role_change and on_alarm

	// For pre_promote.
	Epoch         wal.Epoch `json:"epoch,omitempty"`  // the current epoch
	Holder        string    `json:"holder,omitempty"` // the holder of Epoch
	Reason        string    `json:"reason,omitempty"`
	AllowDataLoss bool      `json:"allow_data_loss,omitempty"`
	Position      string    `json:"position,omitempty"` // this node's log position
}

// Runner runs the operator's programs for a node.
type Runner struct {
	o        atomic.Pointer[settings.Hooks]
	identity Input // cluster, group and node
	events   *events.Log
	startSeq uint64 // last event before this process started
	logger   *slog.Logger
}

// NewRunner makes the runner of a node. who names the cluster, the group and the node.
func NewRunner(o settings.Hooks, who Input, journal *events.Log, logger *slog.Logger) *Runner {
	r := &Runner{identity: who, events: journal, startSeq: journal.LastSeq(), logger: logger}
	r.SetOptions(o)
	return r
}

// SetOptions replaces the options. It does not affect a running hook.
func (r *Runner) SetOptions(o settings.Hooks) { r.o.Store(&o) }

// Options returns the current options.
func (r *Runner) Options() settings.Hooks { return *r.o.Load() }

// runHook runs a hook and records the outcome in the journal.
func (r *Runner) runHook(ctx context.Context, name string, command []string, in Input) error {
	h := Hook{Name: name, Command: command, Timeout: r.Options().Timeout, Cluster: r.identity.Cluster, Node: r.identity.Node}
	in.Hook, in.Cluster, in.Group, in.Node = name, r.identity.Cluster, r.identity.Group, r.identity.Node
	res, err := h.Run(ctx, in)
	attrs := []slog.Attr{slog.String("hook", name), slog.Bool("ok", err == nil), slog.Float64("took_ms", float64(res.Took.Microseconds())/1000), slog.String("output", res.Output)}
	if err != nil {
		attrs = append(attrs, slog.Any("error", err))
		r.logger.Warn("hook failed", "hook", name, "error", err, "output", res.Output)
	}
	r.events.Record(events.Hook, "hook ended", attrs...)
	return err
}

// HasPrePromote reports whether promotions need the approval of a pre_promote hook.
func (r *Runner) HasPrePromote() bool { return len(r.Options().PrePromote) > 0 }

// RunPrePromote runs the pre_promote hook. An error vetoes the promotion.
func (r *Runner) RunPrePromote(ctx context.Context, in Input) error {
	return r.runHook(ctx, "pre_promote", r.Options().PrePromote, in)
}

// Run runs the hooks for journal events, one at a time and in order, until ctx is done. A slow hook
// delays only later hooks.
func (r *Runner) Run(ctx context.Context) error {
	at := r.startSeq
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
				_ = r.runHook(ctx, name, command, Input{Event: &e}) // the error is already recorded
			}
		}
		select {
		case <-more:
		case <-ctx.Done():
			return nil
		}
	}
}

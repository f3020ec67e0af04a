package group

import (
	"log/slog"
	"sync"
	"time"

	"repld/failover"
	"repld/internal/operate/events"
	"repld/replicate"
	"repld/wal"
)

// witness notes what the parts of the group tell of themselves.
func (g *Group) witness() {
	g.Runner.Subscribe((&roleWatch{g: g}).changed)
	g.Fence.OnRise(func(e wal.Epoch, holder string) {
		g.events.Record(events.Epoch, "epoch promised", slog.Uint64("epoch", uint64(e)), slog.String("holder", holder))
	})
}

// roleWatch follows the role to tell how long a promotion took.
type roleWatch struct {
	g     *Group
	mu    sync.Mutex
	began time.Time // this node became a candidate
}

// changed runs on the runner's goroutine: it must not wait.
func (w *roleWatch) changed(c failover.RoleChange) {
	attrs := []slog.Attr{slog.String("old", string(c.Old)), slog.String("new", string(c.New)), slog.Uint64("epoch", uint64(c.Epoch)), slog.String("reason", c.Reason)}
	w.mu.Lock()
	defer w.mu.Unlock()
	switch c.New {
	case failover.RoleCandidate:
		w.began = time.Now()
	case failover.RoleActive:
		if !w.began.IsZero() {
			attrs = append(attrs, slog.Float64("took_ms", float64(time.Since(w.began).Microseconds())/1000))
		}
		w.began = time.Time{}
	default:
		w.began = time.Time{}
	}
	w.g.events.Record(events.Role, "role changed", attrs...)
}

// divergedEvent notes a suffix that was set aside (R9).
func (g *Group) divergedEvent(d wal.Diverged) {
	g.events.Record(events.Diverged, "suffix of the log set aside", slog.Uint64("from", uint64(d.From.LSN+1)), slog.Uint64("to", uint64(d.To.LSN)),
		slog.Uint64("records", d.Records), slog.String("path", d.Path), slog.String("reason", d.Reason))
}

// regressEvent notes that a standby lost what it had acked (R11).
func (g *Group) regressEvent(standby string, r replicate.Regress) {
	g.events.Record(events.Repair, "standby lost records that it had acked", slog.String("standby", standby), slog.Uint64("had", uint64(r.Had)),
		slog.Uint64("has", uint64(r.Has)), slog.String("reason", r.Reason))
}

// began notes how this life begins.
func (g *Group) began() {
	g.logger.Info("node opened", "incarnation", g.node.Identity.Incarnation, "epoch", g.Fence.Epoch(), "log", g.Log.End(), "applied", g.State.Applied(), "clean", g.Recovery.Clean)
	g.events.Record(events.Start, "node opened", slog.String("node", g.o.Name), slog.String("version", g.o.Version), slog.String("incarnation", g.node.Identity.Incarnation),
		slog.Uint64("epoch", uint64(g.Fence.Epoch())), slog.String("holder", g.Holder()), slog.Any("log_end", g.Log.End()),
		slog.Uint64("applied", uint64(g.State.Applied().LSN)), slog.Bool("clean", g.Recovery.Clean))
	if g.Recovery.Doubt {
		g.events.Record(events.Repair, "damaged tail of the log was cut", slog.Any("log_end", g.Log.End()))
	}
}

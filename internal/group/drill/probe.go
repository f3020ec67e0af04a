package drill

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/internal/operate/hooks"
)

const probeKey = "repld:drill"

// listen serves the fork's clients on a Unix socket in a private directory.
func (d *drill) listen(n ForkedNode) (path string, closed func() error, err error) {
	dir, err := os.MkdirTemp("", "repld-drill-")
	if err != nil {
		return "", nil, err
	}
	path = filepath.Join(dir, "s")
	l, err := net.Listen("unix", path)
	if err != nil {
		return "", nil, errors.Join(err, os.RemoveAll(dir))
	}
	done := make(chan error, 1)
	go func() { done <- n.ServeClients(l, false) }()
	return path, func() error {
		err := l.Close()
		if errors.Is(err, net.ErrClosed) {
			err = nil
		}
		<-done
		return errors.Join(err, os.RemoveAll(dir))
	}, nil
}

// probe writes and reads a key like a client, retrying until the fork serves.
func (d *drill) probe(ctx context.Context, socket string, ended <-chan struct{}) error {
	value := fmt.Sprint(d.out.At.UnixNano())
	// Each command uses a new connection, because a connection accepts no writes after one was
	// refused.
	ask := func(line string) (string, error) {
		c, err := net.Dial("unix", socket)
		if err != nil {
			return "", err
		}
		defer c.Close()
		defer context.AfterFunc(ctx, func() { _ = c.Close() })()
		if _, err := fmt.Fprintf(c, "%s\r\n", line); err != nil {
			return "", err
		}
		in := bufio.NewReader(c)
		text, err := in.ReadString('\n')
		if err == nil && strings.HasPrefix(text, "$") {
			text, err = in.ReadString('\n')
		}
		return strings.TrimSpace(text), err
	}
	retry := time.NewTicker(2 * time.Millisecond)
	defer retry.Stop()
	for {
		answer, err := ask("SET " + probeKey + " " + value)
		if err != nil {
			return fmt.Errorf("probe: %w", errors.Join(err, context.Cause(ctx)))
		}
		if answer == "+OK" {
			break
		}
		d.out.Probe = answer
		select {
		case <-retry.C:
		case <-ended:
			return fmt.Errorf("the fork exited during its promotion; its last reply was %q", answer)
		case <-ctx.Done():
			return fmt.Errorf("probe: the fork still answers %q: %w", answer, context.Cause(ctx))
		}
	}
	answer, err := ask("GET " + probeKey)
	if err != nil || answer != value {
		return fmt.Errorf("probe: read %q instead of %q: %w", answer, value, err)
	}
	d.out.Probe = "SET and GET"
	return nil
}

// checkFailover records whether a real automatic failover would happen. The fork cannot show that,
// because it needs neither votes nor the token.
func (d *drill) checkFailover(ctx context.Context) {
	if holder := d.o.Host.RemoteEpochHolder(); holder != "" {
		d.failoverBlocker = d.o.Host.FailoverBlocker(ctx, holder)
	}
}

// runCommand runs the configured drill command.
func (d *drill) runCommand(ctx context.Context, socket string) error {
	o := d.o
	if len(o.Command) == 0 {
		return nil
	}
	h := hooks.Hook{Name: "drill.command", Command: o.Command, Timeout: o.Timeout, Cluster: o.Cluster, Node: o.Node}
	r, err := h.Run(ctx, map[string]any{"socket": socket, "lsn": d.out.End.LSN, "keys": d.out.Keys})
	d.out.Probe += fmt.Sprintf(", %s in %.3f s: %s", o.Command[0], r.Took.Seconds(), strings.TrimSpace(r.Output))
	if err != nil {
		return fmt.Errorf("probe: %w", err)
	}
	return nil
}

// recordResult stores the result of a drill, logs it, and updates the alarm.
func (g *Runner) recordResult(r admin.DrillResult) {
	g.last.Store(&r)
	if r.OK {
		g.o.Alarms.Clear(AlarmDrill)
	} else {
		g.o.Alarms.Raise(AlarmDrill, "the last drill missed its objectives: "+strings.Join(r.Missed, "; "))
	}
	g.o.Logger.Info("drill ended", "ok", r.OK, "rto", r.RTO, "rpo", r.RPO, "records", r.Records, "missed", r.Missed, "error", r.Error)
	g.o.Events.Record(events.Drill, "drill ended", slog.Bool("ok", r.OK), slog.Float64("rto_seconds", r.RTO), slog.Float64("rpo_seconds", r.RPO), slog.Uint64("records", r.Records),
		slog.Any("missed", r.Missed), slog.String("error", r.Error), slog.Bool("scheduled", r.Scheduled))
}

// Run runs drills periodically while this node is a standby.
func (g *Runner) Run(ctx context.Context) error {
	every := g.o.Every
	if every <= 0 {
		return nil
	}
	t := time.NewTicker(every)
	defer t.Stop()
	for {
		select {
		case <-t.C:
		case <-ctx.Done():
			return nil
		}
		if g.o.Host.Active() && g.o.Others > 0 {
			continue
		}
		if _, err := g.Drill(ctx, true, func(string) {}); err != nil && ctx.Err() == nil {
			g.o.Logger.Warn("drill did not finish", "error", err)
		}
	}
}

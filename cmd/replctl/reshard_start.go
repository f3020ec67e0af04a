package main

import (
	"context"
	"fmt"
	"io"
	"path"
	"time"

	"github.com/spf13/cobra"

	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
	"repld/internal/reshard/plan"
	"repld/internal/reshard/protocol"
)

// reshardStartFlags are the flags of replctl reshard start.
type reshardStartFlags struct {
	from                        []string
	credentials, ownCredentials string
	rate                        string
	plan, noWait                bool
}

func (r reshardCommands) startCmd() *cobra.Command {
	var flags reshardStartFlags
	var req protocol.ControlRequest
	cmd := &cobra.Command{
		Use: "start --from HOST:PORT", Short: "Start to copy the old cluster, and wait until the copy has caught up",
		Long: `Close this cluster to clients, and make it copy and follow the old one, which keeps serving. --from
takes client addresses of the old cluster; one that answers is enough. If the copy is running, the
command shows its progress, and --rate changes its limit. The exit code is 5 if the plan has a refusal.

Each data node of this cluster logs in to both clusters with the files of a directory: password,
and as needed user, ca.crt (which turns TLS on), client.crt and client.key. init --from writes it.`,
		Example: `  replctl reshard start --from 192.0.2.11:6379,192.0.2.12:6379 --plan
  replctl reshard start --from 192.0.2.11:6379 --rate 5MiB --no-wait`,
		Args: cobra.NoArgs,
		PreRunE: func(*cobra.Command, []string) (err error) {
			req, err = flags.request()
			return err
		},
		RunE: r.run(func(ctx context.Context, c *reshardClient) error {
			s, err := c.control(ctx, req)
			switch {
			case flags.plan && err == nil, err != nil && len(s.Refusals) > 0:
				return r.emitPlan(s)
			case err != nil:
				return err
			case flags.noWait: // the states of the groups say little so early
				return r.app.emit(s, func(w io.Writer) { fmt.Fprintf(w, "%s; see replctl reshard status\n", phaseText(s)) })
			}
			if s, err = c.awaitCaughtUp(ctx, s); err != nil {
				return err
			}
			return r.emitStarted(s)
		}),
	}
	f := cmd.Flags()
	f.StringSliceVar(&flags.from, "from", nil, "client `addresses` of the old cluster")
	f.StringVar(&flags.credentials, "credentials", "",
		"`directory` with the login to the old cluster (default: reshard, beside the node's configuration)")
	f.StringVar(&flags.ownCredentials, "own-credentials", "",
		"`directory` with the login to this cluster (default: that of --credentials)")
	f.StringVar(&flags.rate, "rate", "",
		"`size` per second that each old group may read for the initial copy and the check; 0 lifts the limit")
	f.BoolVar(&flags.plan, "plan", false, "dry run: show the sizes, the expected time, and what would be refused")
	f.BoolVar(&flags.noWait, "no-wait", false, "return once the copy has started")
	return cmd
}

func (f reshardStartFlags) request() (protocol.ControlRequest, error) {
	req := protocol.ControlRequest{Do: protocol.DoStart, From: f.from, Credentials: f.credentials, OwnCredentials: f.ownCredentials}
	if f.plan {
		req.Do = protocol.DoPlan
	}
	if len(f.from) == 0 {
		return req, usageError("name a client address of the old cluster with --from HOST:PORT")
	}
	for _, dir := range []string{f.credentials, f.ownCredentials} {
		if dir != "" && !path.IsAbs(dir) { // a path on the nodes, whatever system this is
			return req, usageError("%s is not an absolute path: each data node of this cluster reads the credentials there", dir)
		}
	}
	if f.rate != "" {
		rate, err := settings.ParseSize(f.rate)
		if err != nil {
			return req, usageError("--rate: %v", err)
		}
		req.Rate = new(int64(rate))
	}
	return req, nil
}

func (r reshardCommands) emitPlan(s protocol.Status) error {
	if err := r.app.emit(s, func(w io.Writer) { writeReshardPlan(w, s) }); err != nil || len(s.Refusals) == 0 {
		return err
	}
	return exitSilently(exitRefused)
}

func (r reshardCommands) emitStarted(s protocol.Status) error {
	if err := r.app.emit(s, func(w io.Writer) { writeReshard(w, s) }); err != nil {
		return err
	}
	if s.Phase == protocol.Aborting || s.Phase == protocol.Aborted {
		return exitSilently(exitError)
	}
	return nil
}

const copyPollInterval = 500 * time.Millisecond

// awaitCaughtUp shows the progress of the copy until it has caught up, or its phase changes.
func (c *reshardClient) awaitCaughtUp(ctx context.Context, s protocol.Status) (_ protocol.Status, err error) {
	var shown admin.Event
	for err == nil && s.Phase == protocol.Copying && !s.CaughtUp {
		select {
		case <-time.After(copyPollInterval):
			s, err = c.control(ctx, protocol.ControlRequest{Do: protocol.DoStatus})
		case <-ctx.Done():
			err = context.Cause(ctx)
		}
		if e := copyProgress(s); err == nil && !s.CaughtUp && e != shown {
			c.progress(e)
			shown = e
		}
	}
	if err != nil {
		return s, fmt.Errorf("%w; the copy continues in the background: see replctl reshard status", err)
	}
	return s, nil
}

func copyProgress(s protocol.Status) admin.Event {
	if problems := reshardProblems(s); len(problems) > 0 {
		return admin.Event{Message: "waiting: " + problems[0]}
	}
	copied, all := plan.Keys(s.Targets...), plan.Keys(s.Sources...)
	return admin.Event{
		Message: fmt.Sprintf("%d of %d keys copied", copied, all),
		Percent: min(100*float64(copied)/float64(max(all, 1)), 99), // the log is still to come
	}
}

package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"repld/internal/operate/admin"
	"repld/internal/reshard/protocol"
)

// reshardCommands builds and runs replctl reshard. The new cluster's coordinator does the work, so
// no command has to run to its end.
type reshardCommands struct{ app *app }

func newReshardCmd(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use: "reshard", Short: "Change the number of shards under load, by a live copy into a new cluster",
		Long: `A new, empty cluster (replctl init --from) copies the old one, follows its writes, and takes over its
clients in a short pause. Run the commands on a data node of the new cluster; status and release also
work on the old one. Each continues over a failover, and is safe to interrupt and to repeat.`,
		Example: `  replctl reshard start --from 192.0.2.11:6379 --plan
  replctl reshard start --from 192.0.2.11:6379
  replctl reshard cut-over
  replctl reshard retire`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	r := reshardCommands{a}
	cmd.AddCommand(r.startCmd(), r.statusCmd(), r.checkCmd(), r.cutOverCmd(), r.abortCmd(), r.retireCmd(), r.releaseCmd())
	return cmd
}

// run returns a command's RunE, which calls fn with a client of the local node's cluster.
func (r reshardCommands) run(fn func(context.Context, *reshardClient) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, _ []string) error {
		return r.app.withNode(cmd.Context(), func(ctx context.Context, node *admin.Client) error {
			c, err := newReshardClient(ctx, r.app, node)
			if err != nil {
				return err
			}
			return fn(ctx, c)
		})
	}
}

// request returns a RunE that sends *req to the coordinator, and prints the outcome as one text.
func (r reshardCommands) request(req *protocol.ControlRequest, outcome func(protocol.Status) string) func(*cobra.Command, []string) error {
	return r.run(func(ctx context.Context, c *reshardClient) error {
		s, err := c.control(ctx, *req)
		if err != nil && s.Phase == "" {
			return err
		}
		return cmp.Or(r.app.emit(s, func(w io.Writer) {
			if err == nil {
				fmt.Fprintln(w, outcome(s))
			}
		}), err)
	})
}

func (r reshardCommands) checkCmd() *cobra.Command {
	return &cobra.Command{
		Use: "check", Short: "Compare the contents of both clusters, slot by slot",
		Long: `Compare a digest of each slot's keys, values and expiry times, at the same position of the log. It
reads all data on both sides, and pauses no client. cut-over begins with the same check.`,
		Example: "  replctl reshard check",
		Args:    cobra.NoArgs,
		RunE: r.request(&protocol.ControlRequest{Do: protocol.DoCheck}, func(s protocol.Status) string {
			return fmt.Sprintf("all slots are equal in %s and %s", s.Plan.From.Name, s.Plan.To.Name)
		}),
	}
}

func (r reshardCommands) cutOverCmd() *cobra.Command {
	req := protocol.ControlRequest{Do: protocol.DoCutOver}
	cmd := &cobra.Command{
		Use: "cut-over", Short: "Seal the old cluster, open the new one, and redirect the clients",
		Long: `Check the copy, then seal the old cluster, which holds its clients. Once the new cluster has every
write, it opens, and the old one redirects cluster clients to it. Other clients get an error that
names the new cluster. Writers need not stop.

If the new cluster is not complete within --max-pause, the old one serves again, the copy continues,
and the exit code is 1. After a cut-over, abort is no longer possible.`,
		Example: "  replctl reshard cut-over\n  replctl reshard cut-over --max-pause 500ms -o json",
		Args:    cobra.NoArgs,
		PreRunE: func(*cobra.Command, []string) error {
			if req.Timeout <= 0 {
				return usageError("--max-pause %v is not positive", req.Timeout)
			}
			return nil
		},
		RunE: r.request(&req, cutOverText),
	}
	cmd.Flags().DurationVar(&req.Timeout, "max-pause", 2*time.Second,
		"give the attempt up if the old cluster has been sealed for so long")
	return cmd
}

func cutOverText(s protocol.Status) string {
	text := "cut-over complete"
	if s.PauseSeconds > 0 {
		text += fmt.Sprintf(" after a pause of %v", seconds(s.PauseSeconds).Round(time.Millisecond))
	}
	return text + ": " + phaseText(s)
}

func (r reshardCommands) abortCmd() *cobra.Command {
	req := protocol.ControlRequest{Do: protocol.DoAbort}
	cmd := &cobra.Command{
		Use: "abort", Short: "Give a reshard up before its cut-over",
		Long: `Stop the copy, let the old cluster serve without it, and delete the copied data. No write is lost.
The new cluster stays closed until the next start, or until release. Once it has opened, the command
is refused.`,
		Example: "  replctl reshard abort",
		Args:    cobra.NoArgs,
		RunE:    r.request(&req, phaseText),
	}
	cmd.Flags().BoolVar(&req.Force, "force", false, "do not wait for groups that do not answer")
	return cmd
}

func (r reshardCommands) retireCmd() *cobra.Command {
	req := protocol.ControlRequest{Do: protocol.DoRetire}
	cmd := &cobra.Command{
		Use: "retire", Short: "End the redirections of the old cluster, and finish the reshard",
		Long: `Make the old cluster answer with an error instead of a redirection. It keeps its data, and never
serves it again. Run this once no client has only old addresses, and before you stop the old cluster.`,
		Example: "  replctl reshard retire",
		Args:    cobra.NoArgs,
		RunE:    r.request(&req, phaseText),
	}
	cmd.Flags().BoolVar(&req.Force, "force", false, "do not wait for the old cluster, because it is gone")
	return cmd
}

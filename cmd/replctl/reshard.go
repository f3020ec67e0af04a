package main

import (
	"cmp"
	"context"
	"fmt"
	"io"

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
		return r.emitOutcome(s, err, outcome)
	})
}

func (r reshardCommands) emitOutcome(s protocol.Status, err error, text func(protocol.Status) string) error {
	if err != nil && s.Phase == "" {
		return err
	}
	return cmp.Or(r.app.emit(s, func(w io.Writer) {
		if err == nil {
			fmt.Fprintln(w, text(s))
		}
	}), err)
}

func (r reshardCommands) checkCmd() *cobra.Command {
	return &cobra.Command{
		Use: "check", Short: "Compare the contents of both clusters, slot by slot",
		Long: `Compare a digest of each slot's keys, values and expiry times, at the same position of the log. It
reads all data on both sides, and pauses no client. It continues after Ctrl-C, and status shows its
result. A cut-over within the next hour uses that result, and so needs only a moment.`,
		Example: "  replctl reshard check",
		Args:    cobra.NoArgs,
		RunE: r.request(&protocol.ControlRequest{Do: protocol.DoCheck}, func(s protocol.Status) string {
			return fmt.Sprintf("all slots are equal in %s and %s", s.Plan.From.Name, s.Plan.To.Name)
		}),
	}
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
serves it again. Run this once no client has only old addresses, and before you stop the old cluster.

The command is refused (exit code 5) while cluster clients still subscribe at the old cluster.`,
		Example: "  replctl reshard retire",
		Args:    cobra.NoArgs,
		RunE:    r.request(&req, phaseText),
	}
	cmd.Flags().BoolVar(&req.Force, "force", false,
		"retire the old cluster although it is gone or still has subscribers")
	return cmd
}

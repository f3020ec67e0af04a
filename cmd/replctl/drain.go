package main

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"repld/internal/operate/admin"
	"repld/internal/operate/drain"
	"repld/internal/operate/escape"
)

func (a *app) mayStopCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "may-stop [NODE]",
		Short: "Check whether a node may stop now",
		Long: `Check whether every group of NODE (default: the local node) would keep its quorum and commit writes
without it. Nodes that do not answer or have not caught up count as down. The exit code is 0 if the
node may stop, and 5 if not. The monitoring port has the same check at /may-stop.
A node that would not start again from its files may not stop.

The answer reserves nothing, so two nodes that ask at once can both get a yes. Use replctl drain to
exclude that.`,
		Example: "  replctl may-stop\n  replctl may-stop b -o json",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withWholeNode(cmd.Context(), func(ctx context.Context, c *admin.Client) error {
				check, err := drain.Check(ctx, c, strings.Join(args, ""))
				if err != nil {
					return err
				}
				if err := a.emit(check, func(w io.Writer) { stopCheckText(w, check) }); err != nil || check.MayStop {
					return err
				}
				return exitSilently(exitRefused)
			})
		},
	}
}

func stopCheckText(w io.Writer, check admin.StopCheck) {
	if check.MayStop {
		fmt.Fprintf(w, "%s may stop\n", check.Node)
		return
	}
	fmt.Fprintf(w, "%s may not stop:\n", check.Node)
	for _, why := range check.Objections() {
		fmt.Fprintf(w, "  %s\n", escape.Line(why))
	}
}

func (a *app) drainCmd() *cobra.Command {
	var cancel bool
	cmd := &cobra.Command{
		Use:   "drain",
		Short: "Wait until the local node may stop, and keep the others from stopping",
		Long: `Wait until the local node may stop (see may-stop), reserve the stop, and switch over in every group
of which it is the active. The node keeps replicating and voting, but receives no failback.

Until the node restarts, or until --cancel, no other node of its groups is told that it may stop.
The command can therefore run on all nodes at once. If --timeout passes first, it releases what it
has reserved, and the exit code is 5.

Some nodes can never stop without an interruption, such as a single node. Stop them without drain.`,
		Example: "  replctl drain && systemctl restart repld && replctl wait\n  replctl drain --cancel",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.withWholeNode(cmd.Context(), func(ctx context.Context, c *admin.Client) error {
				node := drain.Node{Client: c, Progress: a.showProgress, Warn: a.warn}
				do, outcome := node.Drain, "is drained and may stop"
				if cancel {
					do, outcome = node.Cancel, "is not drained"
				}
				check, err := do(ctx)
				if err != nil {
					return err
				}
				return a.emit(check, func(w io.Writer) { fmt.Fprintln(w, check.Node, outcome) })
			})
		},
	}
	cmd.Flags().BoolVar(&cancel, "cancel", false, "end the drain without a restart")
	return cmd
}

// withWholeNode is like withNode, for a command that always covers all groups.
func (a *app) withWholeNode(ctx context.Context, fn func(context.Context, *admin.Client) error) error {
	if a.group != "" {
		return usageError("this command covers all groups of the node: omit --group")
	}
	return a.withNode(ctx, fn)
}

func (a *app) warn(text string) { fmt.Fprintln(a.err, "WARNING:", text) }

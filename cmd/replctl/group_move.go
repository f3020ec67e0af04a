package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"repld/internal/operate/admin"
	"repld/internal/operate/escape"
	"repld/internal/operate/groupmove"
)

func (a *app) groupCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use: "group", Short: "Move the groups of a sharded cluster between nodes",
		Long:    "A sharded cluster grows by moving whole groups to new nodes. Each group keeps its hash slots.\nTo change the number of groups, use replctl reshard.",
		Example: "  replctl group move g1 --from a --to d",
	}
	cmd.AddCommand(a.namesFolderUpdate(a.groupMoveCmd()))
	return cmd
}

func (a *app) groupMoveCmd() *cobra.Command {
	var req groupmove.Request
	var plan bool
	cmd := &cobra.Command{
		Use: "move GROUP --from NODE --to NODE", Short: "Move one member of a group to another node, under load",
		Long: `Add the target to GROUP in the role of the source, switch over if the source is the active, remove
the source, and delete its copy. Writes pause only for the switchover. No node restarts, and no
configuration file changes. The target must be running; the source may have failed. A lagged standby
keeps its delay. The copy is deleted only if the group has all of its records.

The command continues over a failover. You can interrupt it, and repeat it on any data node. Until
the source has left, other moves of GROUP are refused; to abandon the move, run
replctl node remove TARGET --group GROUP.`,
		Example: "  replctl group move g1 --from a --to d --plan\n  replctl group move g1 --from a --to d",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if req.Group = args[0]; req.From == "" || req.To == "" {
				return usageError("specify the nodes with --from and --to; see replctl slots status")
			}
			return a.withPlacement(cmd.Context(), func(ctx context.Context, c *admin.Client, _ admin.Placement) (err error) {
				var result groupmove.Result
				if plan {
					result, err = groupmove.Plan(ctx, c, req)
				} else {
					result, err = groupmove.Run(ctx, c, req, a.showProgress)
				}
				if err != nil {
					return err
				}
				return a.emit(result, func(w io.Writer) { _, _ = io.WriteString(w, moveText(req, result)) })
			})
		},
	}
	f := cmd.Flags()
	f.StringVar(&req.From, "from", "", "the `node` that leaves the group")
	f.StringVar(&req.To, "to", "", "the `node` that takes its place")
	f.BoolVar(&plan, "plan", false, "dry run: show what would happen")
	f.BoolVar(&req.KeepData, "keep-data", false, "keep the source's copy, in removed/GROUP of its data directory")
	f.DurationVar(&req.Drain, "drain", 2*time.Second, "how long the source redirects clients after the switchover")
	return cmd
}

func moveText(req groupmove.Request, r groupmove.Result) string {
	verb := "has moved"
	if r.Already {
		verb = "has already moved"
	} else if r.Plan {
		verb = "would move"
	}
	text := fmt.Sprintf("%s %s from %s to %s\n", r.Group, verb, r.From, r.To)
	if r.Plan {
		for i, step := range r.Steps {
			text += fmt.Sprintf("  %d. %s\n", i+1, req.Describe(step))
		}
	}
	var notes strings.Builder
	if r.Plan {
		printCopyEstimate(&notes, r.To, r.Copy)
	}
	printInheritedDelay(&notes, r.To, r.Delay)
	text += notes.String()
	if r.Kept != "" {
		text += fmt.Sprintf("  the copy on %s was not deleted: %s\n", r.From, escape.Line(r.Kept))
	}
	return text
}

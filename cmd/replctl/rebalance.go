package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"repld/internal/base/plural"
	"repld/internal/operate/admin"
	"repld/internal/operate/rebalance"
)

// rebalanceResult is the result of replctl rebalance.
type rebalanceResult struct {
	rebalance.Plan
	DryRun bool `json:"plan,omitempty"`
	rebalance.Outcome
}

func (a *app) rebalanceCmd() *cobra.Command {
	var req rebalance.Request
	var out rebalanceResult
	var drain time.Duration
	cmd := &cobra.Command{
		Use: "rebalance", Short: "Even out the actives and copies of a sharded cluster",
		Long: `Move copies until the data nodes have about the same number, then switch over until the same holds
for the actives. Each group's new active becomes its preferred node. The steps run one at a time, and
writes pause only for a group's switchover. Groups count alike, whatever their size or load.

Every running data node takes part, also one that is a member of no group yet. Lagged copies and
witnesses stay where they are. A node that switchover --off has named receives nothing until it
restarts, or until --undrain names it.

All groups must serve and reach their members; otherwise the exit code is 4 or 5. You can interrupt
the command, and repeat it on any member of a group.`,
		Example: "  replctl rebalance --plan\n  replctl rebalance\n  replctl rebalance --actives-only -o json",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if a.group != "" {
				return usageError("rebalance concerns all groups: omit --group")
			}
			return a.withPlacement(cmd.Context(), func(ctx context.Context, c *admin.Client, p admin.Placement) (err error) {
				if out.Plan, err = rebalance.NewPlan(p, req); err != nil {
					return err
				}
				if !out.DryRun {
					out.Outcome, err = rebalance.Run(ctx, c, out.Plan, drain, a.showProgress)
				}
				return cmp.Or(a.emit(out, func(w io.Writer) { rebalanceText(w, out) }), err)
			})
		},
	}
	f := cmd.Flags()
	f.BoolVar(&out.DryRun, "plan", false, "dry run: show what would happen")
	f.BoolVar(&req.ActivesOnly, "actives-only", false, "switch over, but move no copy")
	f.StringSliceVar(&req.Exclude, "exclude", nil, "`nodes` that receive no copy, and give up their actives")
	f.StringSliceVar(&req.Undrain, "undrain", nil, "drained `nodes` that may be actives again without a restart")
	f.DurationVar(&drain, "drain", 2*time.Second, "how long the source of a move redirects clients after its switchover")
	return cmd
}

func rebalanceText(w io.Writer, r rebalanceResult) {
	for _, why := range r.Kept {
		fmt.Fprintln(w, "WARNING: "+why)
	}
	if !r.DryRun && r.Done < len(r.Steps) {
		fmt.Fprintf(w, "%d of %s are complete\n", r.Done, plural.Count(uint64(len(r.Steps)), "step"))
		return
	}
	change := func(before, after int) string {
		if before == after {
			return fmt.Sprint(before)
		}
		return fmt.Sprintf("%d → %d", before, after)
	}
	var rows [][]string
	for _, n := range r.Nodes {
		note := ""
		if n.Excluded {
			note = "drained, lagged or excluded"
		}
		rows = append(rows, []string{n.Node, change(n.Before.Actives, n.After.Actives), change(n.Before.Copies, n.After.Copies), note})
	}
	writeTable(w, []string{"NODE", ">ACTIVES", ">COPIES", ""}, rows)
	switch {
	case len(r.Steps) == 0:
		fmt.Fprintln(w, "the cluster is balanced; nothing was changed")
	case r.DryRun:
		fmt.Fprintln(w, "plan:")
		for i, s := range r.Steps {
			fmt.Fprintf(w, "  %d. %s\n", i+1, s)
		}
	default:
		fmt.Fprintf(w, "the cluster is balanced after %s\n", plural.Count(uint64(r.Done), "step"))
	}
}

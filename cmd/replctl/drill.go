package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"repld/internal/base/plural"
	"repld/internal/operate/admin"
)

func (a *app) drillCmd() *cobra.Command {
	return &cobra.Command{
		Use:   "drill [NODE]",
		Short: "Rehearse a failover on a sandboxed copy of a standby, and measure it",
		Long: `Fork the state and log of NODE (default: the local node if it is a standby, otherwise a connected
standby) and promote the fork in a sandbox with its own directory, socket and cluster name and no
peers. Then write and read a key, run drill.command if it is set, and delete the sandbox. The live
data is hard-linked and read, but never written.

RTO is the time from losing the active to the first reply. It includes heartbeat.suspect in
automatic mode, but no operator reaction time. RPO covers the writes that the active had committed
and this node lacked. They are compared with objectives.rto and objectives.rpo.

The exit code is 0, 3 (an objective was missed) or 1 (the drill did not complete).`,
		Example: "  replctl drill\n  replctl drill b -o json | jq .rto",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var req admin.DrillRequest
			if len(args) > 0 {
				req.Node = args[0]
			}
			return a.withClient(cmd.Context(), func(ctx context.Context, c *admin.Client) error {
				out, err := admin.Drill.Call(ctx, c, req, a.showProgress)
				if err != nil {
					return err
				}
				if err := a.emit(out, func(w io.Writer) { drillTable(w, out) }); err != nil {
					return err
				}
				if !out.OK {
					return exitSilently(exitDegraded)
				}
				return nil
			})
		},
	}
}

func drillTable(w io.Writer, r admin.DrillResult) {
	objective := func(s float64, none bool) string {
		if none {
			return "none"
		}
		return fmt.Sprintf("%.3f s", s)
	}
	rate := "nothing to replay"
	if r.Records > 0 {
		rate = fmt.Sprintf("%d records in %.3f s, %.0f per second", r.Records, r.ReplaySeconds, r.ReplayRate)
	}
	rpo := fmt.Sprintf("%.3f s (%s)", r.RPO, plural.Count(r.RPORecords, "record"))
	writeTable(w, []string{"MEASURED", "VALUE", "OBJECTIVE"}, [][]string{
		{"RTO", fmt.Sprintf("%.3f s", r.RTO), objective(r.ObjectiveRTO, r.ObjectiveRTO == 0)},
		{"  detection", fmt.Sprintf("%.3f s", r.DetectSeconds), ""},
		{"  takeover", fmt.Sprintf("%.3f s", r.ServeSeconds), ""},
		{"RPO", rpo, objective(r.ObjectiveRPO, r.ObjectiveRPO < 0)},
		{"fork", fmt.Sprintf("%.3f s", r.ForkSeconds), ""},
		{"open", fmt.Sprintf("%.3f s", r.OpenSeconds), ""},
		{"replay", rate, ""},
		{"state", fmt.Sprintf("%s, LSN %d, log to LSN %d, epoch %d of the fork",
			plural.Count(r.Keys, "key"), r.Position.LSN, r.End.LSN, r.Epoch), ""},
		{"probe", r.Probe, ""},
	})
	for _, m := range r.Missed {
		fmt.Fprintf(w, "missed: %s\n", m)
	}
	for _, u := range r.Unknown {
		fmt.Fprintf(w, "note: %s\n", u)
	}
	if r.OK {
		fmt.Fprintf(w, "\ndrill: ok, node %s meets the objectives\n", r.Node)
		return
	}
	fmt.Fprintf(w, "\ndrill: node %s does NOT meet the objectives\n", r.Node)
}

// drillText prints a status line for each node's last drill.
func drillText(w io.Writer, st admin.ClusterStatus) {
	for _, n := range st.Nodes {
		if r := n.Drill; r != nil {
			verdict := "met its objectives"
			if !r.OK {
				verdict = "MISSED its objectives"
			}
			fmt.Fprintf(w, "last drill of %s: %s, RTO %.3f s, RPO %.3f s, %s\n", n.Node, r.At.Format(time.DateTime), r.RTO, r.RPO, verdict)
		}
	}
}

package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"repld/internal/operate/admin"
	"repld/internal/operate/escape"
)

func (a *app) pauseCmd() *cobra.Command {
	var req admin.PauseFailoverRequest
	cmd := &cobra.Command{
		Use:   "pause",
		Short: "Pause automatic failover for maintenance",
		Long: `Pause automatic failover: no node promotes itself or steps down after losing its lease, and SIGTERM
does not trigger a switchover. promote, switchover and demote still work. Each node persists the
pause and passes it on. It lasts until replctl resume, even across restarts.

The exit code is 3 if a node could not be notified. That node still votes until it is reached, but
no election can succeed while a majority is paused.`,
		Example: "  replctl pause --reason 'switch replacement, rack 2'\n  replctl resume",
		Args:    cobra.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return a.sendPauseRequest(cmd.Context(), req) },
	}
	cmd.Flags().StringVar(&req.Reason, "reason", "", "reason to show in status and in the log of all nodes")
	return cmd
}

func (a *app) resumeCmd() *cobra.Command {
	return &cobra.Command{
		Use:     "resume",
		Short:   "Resume automatic failover",
		Long:    "Resume automatic failover. If there is no active, the nodes elect one immediately.",
		Example: "  replctl resume",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.sendPauseRequest(cmd.Context(), admin.PauseFailoverRequest{Resume: true})
		},
	}
}

func (a *app) sendPauseRequest(ctx context.Context, req admin.PauseFailoverRequest) error {
	return a.forEachGroup(ctx, func(ctx context.Context, c *admin.Client) error {
		out, err := admin.PauseFailover.Call(ctx, c, req, nil)
		if err != nil {
			return err
		}
		if err := a.emit(out, func(w io.Writer) { pauseText(w, out) }); err != nil {
			return err
		}
		if len(out.Unconfirmed) > 0 {
			return exitSilently(exitDegraded)
		}
		return nil
	})
}

func pauseText(w io.Writer, out admin.PauseFailoverResult) {
	if out.Paused != nil {
		fmt.Fprintf(w, "automatic failover is paused%s\n", reasonText(out.Paused.Reason))
	} else {
		fmt.Fprintln(w, "automatic failover is not paused")
	}
	fmt.Fprintf(w, "  confirmed by: %s\n", joinNames(out.Confirmed))
	if len(out.Unconfirmed) > 0 {
		fmt.Fprintf(w, "  NOT confirmed by: %s; they are updated once they are reachable\n", joinNames(out.Unconfirmed))
	}
	if out.Mode == "manual" {
		fmt.Fprintln(w, "  failover.mode is manual on this node, so there is no automatic failover anyway")
	}
}

func reasonText(reason string) string {
	if reason == "" {
		return ""
	}
	return " (" + escape.Line(reason) + ")"
}

// failoverText prints the failover lines of status. It prints nothing if no node reports its
// failover state.
func failoverText(w io.Writer, st admin.ClusterStatus) {
	for _, n := range st.Nodes {
		f := n.Failover
		if f == nil || (st.Active != "" && n.Node != st.Active && len(st.Nodes) > 1) {
			continue
		}
		fmt.Fprintf(w, "failover: %s", f.Mode)
		if f.Paused != nil {
			fmt.Fprintf(w, ", PAUSED since %s%s", f.Paused.Since.UTC().Format(time.RFC3339), reasonText(f.Paused.Reason))
		}
		if f.Lease != "" {
			fmt.Fprintf(w, "; read lease: %s", f.Lease)
		}
		fmt.Fprintln(w)
		if s := f.Scheduled; s != nil {
			fmt.Fprintf(w, "scheduled: %s hands over to %s at %s%s\n", n.Node, s.TargetText(), s.At.UTC().Format(time.RFC3339), reasonText(s.Reason))
		}
		break
	}
}

// failoverNotes lists suspected failures and the reasons why nodes do not take over.
func failoverNotes(st admin.ClusterStatus) []string {
	var out []string
	for _, n := range st.Nodes {
		f := n.Failover
		if f == nil {
			continue
		}
		if len(f.Suspects) > 0 {
			out = append(out, fmt.Sprintf("%s receives no heartbeats from %s", n.Node, joinNames(f.Suspects)))
		}
		if f.Waiting != "" && (st.Active == "" || len(st.Nodes) == 1) {
			out = append(out, fmt.Sprintf("%s is not taking over: %s", n.Node, f.Waiting))
		}
		if f.Sick != "" {
			out = append(out, fmt.Sprintf("%s: the application health check is failing: %s", n.Node, f.Sick))
		}
	}
	return out
}

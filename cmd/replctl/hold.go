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

func (a *app) holdCmd() *cobra.Command {
	var req admin.HoldReplayRequest
	cmd := &cobra.Command{
		Use:   "hold [NODE]",
		Short: "Pause log replay on a standby until it is released or promoted",
		Long: `Immediately stop NODE (default: the local node) from applying the log, so that its state is
preserved while you decide how to undo a mistake. It still receives, fsyncs and acknowledges the
log, so it still counts for durability. The hold survives a restart.

A held node can be promoted only to a point in time (promote --before, --to-lsn or --to-time). Its
log keeps growing while it is held. A hold concerns one group; see --group.`,
		Example: "  replctl hold c --reason 'bad release at 14:02'\n  replctl promote c --before 'DEL user:*' --plan\n  replctl release c",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.sendHoldRequest(cmd.Context(), req, args)
		},
	}
	cmd.Flags().StringVar(&req.Reason, "reason", "", "reason to show in status and in the log")
	return cmd
}

func (a *app) releaseCmd() *cobra.Command {
	return &cobra.Command{
		Use:     "release [NODE]",
		Short:   "Resume log replay on a held standby",
		Long:    "Resume log replay on NODE (default: the local node). A lagged standby keeps its delay: it\nimmediately applies all records that are due, including any mistake among them.",
		Example: "  replctl release c",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.sendHoldRequest(cmd.Context(), admin.HoldReplayRequest{Release: true}, args)
		},
	}
}

func (a *app) sendHoldRequest(ctx context.Context, req admin.HoldReplayRequest, args []string) error {
	if len(args) > 0 {
		req.Node = args[0]
	}
	return a.withClient(ctx, func(ctx context.Context, c *admin.Client) error {
		out, err := admin.HoldReplay.Call(ctx, c, req, nil)
		if err != nil {
			return err
		}
		if others := a.otherGroups(ctx, c); len(others) > 0 && !req.Release {
			fmt.Fprintf(a.err, "WARNING: only the group default is held, not %s; repeat the command with --group NAME\n", joinNames(others))
		}
		return a.emit(out, func(w io.Writer) { holdText(w, out) })
	})
}

func holdText(w io.Writer, out admin.HoldReplayResult) {
	if out.Hold == nil {
		fmt.Fprintf(w, "%s has resumed replay; its state is at LSN %d, its log ends at LSN %d\n", out.Node, out.Applied.LSN, out.Durable.LSN)
		return
	}
	fmt.Fprintf(w, "%s is held since %s (%s)\n  its state stays at LSN %d; its log ends at LSN %d\n", out.Node, out.Hold.Since.UTC().Format(time.RFC3339), escape.Line(out.Hold.Reason), out.Applied.LSN, out.Durable.LSN)
	if !out.Next.IsZero() {
		fmt.Fprintf(w, "  the first record that it has not applied was written at %s\n", out.Next.UTC().Format(time.RFC3339Nano))
	}
}

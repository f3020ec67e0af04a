package main

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"repld/internal/operate/admin"
	"repld/internal/operate/escape"
)

func (a *app) reseedCmd() *cobra.Command {
	var req admin.ReseedRequest
	cmd := &cobra.Command{
		Use:   "reseed [NODE]",
		Short: "Rebuild a standby's state from the active or the archive",
		Long: `Replace the state of NODE (default: the local node), which must be a running standby.

From the active (the default): NODE keeps its state until a snapshot of the active is complete, and
acknowledges no writes meanwhile. If the active fails first, NODE can still be promoted.

If a second copy does not fit on the disk, --discard-copy lets NODE delete its state and its older
log first. It keeps its vote, but cannot be promoted until the snapshot is complete. If the active is
lost meanwhile and there is no other copy, only a backup has the data.

With --from-archive, NODE fetches the newest backup that matches its log, plus archived log if its
own log starts later. This puts no load on the active. NODE keeps its log and its vote, acknowledges
writes, and serves its current state until the new one is complete. If the archive is damaged,
outdated or unreachable, NODE reports that and reseeds from the active. With --only, it changes
nothing instead (exit code 5).

--from-archive respects the delay of a lagged standby. A node with an empty data directory seeds
itself automatically, from the source set in archive.seed.`,
		Example: "  replctl reseed c --from-archive\n  replctl reseed c --from-archive --only --reason 'verify: differs'\n  replctl reseed c",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				req.Node = args[0]
			}
			if req.Only && !req.Archive {
				return usageError("--only needs --from-archive")
			}
			if req.Plan && req.Archive {
				return usageError("--plan is for a reseed from the active; replctl backup list shows the size of a backup")
			}
			if req.DiscardCopy && req.Archive {
				return usageError("--discard-copy is for a reseed from the active")
			}
			if req.Backup != "" && !req.Archive {
				return usageError("--backup needs --from-archive")
			}
			return a.withClient(cmd.Context(), func(ctx context.Context, c *admin.Client) error {
				out, err := admin.Reseed.Call(ctx, c, req, a.showProgress)
				if err != nil {
					return err
				}
				return a.emit(out, func(w io.Writer) { reseedText(w, out) })
			})
		},
	}
	cmd.Flags().BoolVar(&req.Archive, "from-archive", false, "rebuild the state from the newest backup in the archive")
	cmd.Flags().BoolVar(&req.Plan, "plan", false, "dry run: show the size of the copy, and the disk space and time that it needs")
	cmd.Flags().BoolVar(&req.DiscardCopy, "discard-copy", false,
		"delete the node's copy first, if a second one does not fit")
	cmd.Flags().BoolVar(&req.Only, "only", false, "with --from-archive: if the archive cannot be used, change nothing")
	cmd.Flags().StringVar(&req.Backup, "backup", "", "with --from-archive: `id` of the backup to use; implies --only")
	cmd.Flags().StringVar(&req.Reason, "reason", "", "reason to record in the log and the journal")
	return cmd
}

func reseedText(w io.Writer, out admin.ReseedResult) {
	if out.Plan != nil {
		fmt.Fprintf(w, "%s would be reseeded from %s\n", out.Node, out.From)
		printCopyEstimate(w, out.Node, out.Plan)
		if out.Discards {
			fmt.Fprintf(w, "the present copy on %s would be deleted first\n", out.Node)
		}
		return
	}
	backup := ""
	if out.Backup != "" {
		backup = ", backup " + out.Backup
	}
	fmt.Fprintf(w, "%s was reseeded from %s%s: restored at LSN %d, now at LSN %d, in %.1f s\n", out.Node, seedSourceText(out.From), backup, out.Position.LSN, out.Applied.LSN, out.Seconds)
	if out.Note != "" {
		fmt.Fprintf(w, "note: %s\n", escape.Line(out.Note))
	}
}

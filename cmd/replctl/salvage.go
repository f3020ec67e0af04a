package main

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"repld/internal/base/bytesize"
	"repld/internal/base/plural"
	"repld/internal/operate/admin"
)

const salvageHelp = `Salvage reapplies quarantined writes: those rolled back by a point-in-time promotion, and those that
only a former active had.

Only the last write to each key is considered. It is reapplied as an ordinary write on the active if
the key has not changed since the histories diverged. Otherwise it is listed as a conflict for you
to resolve. Expiry and eviction do not count as changes.

FLUSHALL and FLUSHDB are never reapplied, nor is what --except matches. A key that may build on such
a change is a conflict too.`

func (a *app) salvageCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use: "salvage", Short: "Reapply writes discarded by a failover or rollback",
		Long: salvageHelp,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(a.salvageListCmd(), a.salvageDoCmd(false), a.salvageDoCmd(true))
	return cmd
}

func (a *app) salvageListCmd() *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List the quarantined log ranges of the local node",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			all, err := a.findDiverged(cmd.Context(), nil)
			if err != nil {
				return err
			}
			return a.emit(all, func(w io.Writer) { divergedTable(w, all) })
		},
	}
}

func (a *app) salvageDoCmd(apply bool) *cobra.Command {
	req := admin.SalvageRequest{Apply: apply}
	cmd := &cobra.Command{
		Use: "show NAME", Short: "Show which writes would be reapplied and which conflict",
		Example: "  replctl salvage show NAME --node c --except 'DEL user:*'",
		Args:    cobra.ExactArgs(1),
	}
	if apply {
		cmd.Use, cmd.Short = "apply NAME", "Reapply the writes that do not conflict"
		cmd.Example = "  replctl salvage apply NAME --node c --except 'DEL user:*'\n  replctl salvage apply NAME --keys 'order:*'"
	}
	cmd.Long = cmd.Short + ".\n\n" + salvageHelp + "\n\nThe exit code is 3 if there are conflicts, or a SWAPDB, which is never repeated."
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		req.Name = args[0]
		return a.withClient(cmd.Context(), func(ctx context.Context, c *admin.Client) error {
			out, err := admin.Salvage.Call(ctx, c, req, a.showProgress)
			if err != nil {
				return err
			}
			if err := a.emit(out, func(w io.Writer) { salvageText(w, out) }); err != nil || out.Conflicts+out.Swaps == 0 {
				return err
			}
			return exitSilently(exitDegraded)
		})
	}
	f := cmd.Flags()
	f.StringVar(&req.Node, "node", "", "`node` that has the quarantined records (default: the local node)")
	f.StringVar(&req.Keys, "keys", "*", "only keys matching this `pattern`")
	f.StringVar(&req.Except, "except", "", "ignore matching `effects`, such as 'DEL user:*'")
	f.IntVar(&req.Limit, "limit", 100, "maximum number of keys to list")
	return cmd
}

func salvageText(w io.Writer, r admin.SalvageResult) {
	rows := make([][]string, 0, len(r.Items))
	for _, i := range r.Items {
		rows = append(rows, []string{i.Verdict, i.Op, databasePrefix(i.Database) + fmt.Sprintf("%q", i.Key), bytesize.Format(int64(i.Bytes)), fmt.Sprint(i.LSN), i.Reason})
	}
	if len(rows) > 0 {
		writeTable(w, []string{"VERDICT", "OP", "KEY", ">BYTES", ">LSN", "REASON"}, rows)
		if more := r.Keys - uint64(len(rows)); more > 0 {
			fmt.Fprintf(w, "… and %s more\n", plural.Count(more, "key"))
		}
		fmt.Fprintln(w)
	}
	fmt.Fprintf(w, "%s of %s, LSN %d to %d: %s, %s on the selected keys", r.Name, r.Node, r.From.LSN+1, r.To.LSN, plural.Count(r.Records, "record"), plural.Count(r.Effects, "effect"))
	if r.Excepted > 0 {
		fmt.Fprintf(w, ", %d excluded", r.Excepted)
	}
	done := "would be reapplied"
	if r.Applied {
		done = "reapplied"
	}
	fmt.Fprintf(w, "\n  %s: %d %s, %d skipped as conflicts, %d already up to date, %d expired\n", plural.Count(r.Keys, "key"), r.Apply, done, r.Conflicts, r.Same, r.Expired)
	if r.Swaps > 0 {
		fmt.Fprintf(w, "  %s of databases: not repeated; see replctl diverged export\n", plural.Count(r.Swaps, "swap"))
	}
	if r.Clears > 0 {
		fmt.Fprintf(w, "  %s of all keys (FLUSHALL or FLUSHDB) skipped\n", plural.Count(r.Clears, "removal"))
	}
}

package main

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"repld/internal/operate/admin"
	"repld/internal/redis/backend"
	"repld/wal"
)

func (a *app) receiptCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use: "receipt", Short: "Check durability receipts", Args: cobra.NoArgs,
		Long: "A receipt (EPOCH/LSN/HASH) identifies a committed write. A client requests one with\nREPLD.RECEIPT SET key value, or with REPLD.RECEIPTS ON for all writes of a connection.",
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(&cobra.Command{
		Use: "check RECEIPT", Short: "Check whether a write is in the history of each node", Args: cobra.ExactArgs(1),
		Long: `Ask all nodes whether their log contains the write identified by RECEIPT: the same record, in the
same epoch, with the same chain hash, which covers all earlier records.

  in       the log contains the write and all earlier writes
  not-in   the log has a different record there: a promotion with data loss or a rollback
           discarded the write (see replctl diverged list)
  unknown  the log does not cover that LSN: it was trimmed, or has not reached it yet

The exit code is 0 if all nodes report in, 6 if any node reports not-in, and 1 otherwise.`,
		Example: "  replctl receipt check 3/1042/9f86d081884c7d65",
		RunE: func(cmd *cobra.Command, args []string) error {
			if _, err := wal.ParsePosition(args[0]); err != nil {
				return usageError("%v", err)
			}
			return a.withClient(cmd.Context(), func(ctx context.Context, c *admin.Client) error {
				out, err := admin.CheckReceipt.Call(ctx, c, admin.ReceiptRequest{Receipt: args[0]}, nil)
				if err != nil {
					return err
				}
				if err := a.emit(out, func(w io.Writer) { receiptTable(w, out) }); err != nil {
					return err
				}
				return exitSilently(receiptExitCode(out))
			})
		},
	})
	return cmd
}

func receiptTable(w io.Writer, out admin.ReceiptResult) {
	rows := make([][]string, 0, len(out.Nodes))
	for _, n := range out.Nodes {
		rows = append(rows, []string{n.Node, n.Verdict, n.Why})
	}
	writeTable(w, []string{"NODE", "VERDICT", "WHY"}, rows)
	switch receiptExitCode(out) {
	case exitOK:
		fmt.Fprintln(w, "\nreceipt: the write is in the history of every node")
	case exitDifference:
		fmt.Fprintln(w, "\nreceipt: the write is NOT in the history of every node")
	}
}

// receiptExitCode returns the exit code. not-in takes precedence over unknown.
func receiptExitCode(out admin.ReceiptResult) int {
	code := exitOK
	for _, n := range out.Nodes {
		switch backend.ReceiptVerdict(n.Verdict) {
		case backend.VerdictIn:
		case backend.VerdictNotIn:
			return exitDifference
		default:
			code = exitError
		}
	}
	return code
}

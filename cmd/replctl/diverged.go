package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"repld/internal/base/bytesize"
	"repld/internal/base/plural"
	"repld/internal/inspect"
	"repld/internal/operate/admin"
	"repld/internal/redis/replay"
	"repld/wal"
)

func (a *app) divergedCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "diverged",
		Short: "List and export writes discarded by a failover or rollback",
		Long: `When a node rejoins after a failover, records that only it had are not part of the new history. They
were never acknowledged, unless an operator allowed data loss. The node quarantines them for
inspection before it truncates its log.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(a.divergedListCmd(), a.divergedExportCmd())
	return cmd
}

func (a *app) divergedListCmd() *cobra.Command {
	return &cobra.Command{
		Use: "list [DIR]", Short: "List the quarantined log ranges of a running node or a data directory",
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			all, err := a.findDiverged(cmd.Context(), args)
			if err != nil {
				return err
			}
			return a.emit(all, func(w io.Writer) { divergedTable(w, all) })
		},
	}
}

func (a *app) divergedExportCmd() *cobra.Command {
	var format string
	cmd := &cobra.Command{
		Use: "export NAME [DIR]", Short: "Print the writes in a quarantined log range",
		Long: `Print the effects of the records in NAME, to inspect or reapply them. The command reads the node's
files, so run it on the node's host.

  --format ndjson   one JSON object per record, as in log dump -o json
  --format resp     Redis commands, for: redis-cli -s SOCKET --pipe
                    FLUSHALL is skipped, and reported on standard error.
                    So is each key whose change no commands describe; then the exit code is 3.`,
		Example: "  replctl diverged export NAME > lost.ndjson\n  replctl diverged export NAME --format resp | redis-cli -s client.sock --pipe",
		Args:    cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			write := a.writeDivergedNDJSON
			switch format {
			case "ndjson":
			case "resp":
				write = a.writeDivergedRESP
			default:
				return usageError("--format %s: want ndjson or resp", format)
			}
			all, err := a.findDiverged(cmd.Context(), args[1:])
			if err != nil {
				return err
			}
			for _, d := range all {
				if d.Name == args[0] {
					return write(d)
				}
			}
			return usageError("no quarantined log range is named %s; see replctl diverged list", args[0])
		},
	}
	cmd.Flags().StringVar(&format, "format", "ndjson", "ndjson or resp")
	return cmd
}

// findDiverged asks the node, or reads the directory that is given.
func (a *app) findDiverged(ctx context.Context, args []string) ([]admin.DivergedSuffix, error) {
	if len(args) == 0 {
		var out []admin.DivergedSuffix
		err := a.withClient(ctx, func(ctx context.Context, c *admin.Client) error {
			var err error
			out, err = admin.DivergedSuffixes.Call(ctx, c, admin.None{})
			return err
		})
		return out, err
	}
	return inspect.ListDiverged(args[0], a.group)
}

func divergedTable(w io.Writer, all []admin.DivergedSuffix) {
	if len(all) == 0 {
		fmt.Fprintln(w, "no quarantined records on this node; other nodes keep their own")
		return
	}
	rows := make([][]string, 0, len(all))
	for _, d := range all {
		rows = append(rows, []string{d.Name, dashIfEmpty(d.Node), fmt.Sprint(d.To.Epoch), fmt.Sprint(d.From.LSN + 1), fmt.Sprint(d.To.LSN), fmt.Sprint(d.Records), bytesize.Format(d.Bytes),
			d.Time.UTC().Format(time.RFC3339), d.Reason})
	}
	writeTable(w, []string{"NAME", "NODE", ">EPOCH", ">FROM", ">TO", ">RECORDS", ">BYTES", "QUARANTINED", "REASON"}, rows)
}

func (a *app) writeDivergedNDJSON(d admin.DivergedSuffix) error {
	a.format = formatJSON
	return inspect.EachDivergedFrame(d.Path, func(f *wal.Frame) error {
		return f.Each(func(r wal.Record) error {
			rec, err := inspect.DecodeRecord(f.Header, r, "")
			if err != nil {
				return err
			}
			return a.emitLine(rec)
		})
	})
}

// writeDivergedRESP writes a piece as Redis commands, and reports on standard error what they leave
// out.
func (a *app) writeDivergedRESP(d admin.DivergedSuffix) error {
	kept, err := inspect.KeptByCut(d)
	if err != nil {
		fmt.Fprintf(a.err, "warning: cannot read the log to skip records that a promotion has kept: %v\n", err)
	}
	report, err := replay.Write(a.rawOut, func(each func(wal.Record) error) error {
		return inspect.EachDivergedFrame(d.Path, func(f *wal.Frame) error {
			return f.Each(func(r wal.Record) error {
				if r.LSN <= kept {
					return nil
				}
				return each(r)
			})
		})
	})
	if err != nil {
		return err
	}
	if report.Flushes > 0 {
		fmt.Fprintf(a.err, "%s of all keys (FLUSHALL or FLUSHDB) skipped\n", plural.Count(report.Flushes, "removal"))
	}
	for _, key := range slices.Sorted(maps.Keys(report.Groups)) {
		fmt.Fprintf(a.err, "key %q: changes of its consumer groups are left out\n", key)
	}
	for _, key := range slices.Sorted(maps.Keys(report.Omitted)) {
		fmt.Fprintf(a.err, "key %q is left out: %v; try replctl salvage apply %s\n", key, report.Omitted[key], d.Name)
	}
	if len(report.Omitted)+len(report.Groups) > 0 {
		return exitSilently(exitDegraded)
	}
	return nil
}

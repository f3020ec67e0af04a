package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"repld/internal/archive"
	"repld/internal/base/bytesize"
	"repld/internal/base/plural"
	"repld/internal/inspect"
	"repld/internal/operate/admin"
	"repld/internal/recovery"
	"repld/internal/redis/replay"
	"repld/wal"
)

func (a *app) divergedCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "diverged",
		Short: "List and export writes discarded by a failover, rollback or restore",
		Long: `When a node rejoins after a failover, records that only it had are not part of the new history. They
were never acknowledged, unless an operator allowed data loss. The node quarantines them for
inspection before it truncates its log. The writes that a restore has undone are in the archive,
and every node lists them.`,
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
	var keys []string
	cmd := &cobra.Command{
		Use: "export NAME [DIR]", Short: "Print the writes in a quarantined log range",
		Long: `Print the effects of the records in NAME, to inspect or reapply them. The command reads the node's
files or its archive, so run it on the node's host.

  --format table    one line per effect, as in log dump, with whole values
  --format ndjson   one JSON object per record, as in log dump -o json
  --format resp     Redis commands, for: redis-cli -s SOCKET --pipe
                    FLUSHALL is skipped, and reported on standard error.
                    So is each key whose change no commands describe; then the exit code is 3.

The first two formats also show the bytes that were written to documents and long strings.`,
		Example: "  replctl diverged export NAME --keys 'cart:*' --format table\n" +
			"  replctl diverged export NAME > lost.ndjson\n  replctl diverged export NAME --format resp | redis-cli -s client.sock --pipe",
		Args: cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			write := a.writeDivergedRecords
			switch format {
			case "ndjson":
				a.format = formatJSON
			case "table":
				a.format = formatTable
			case "resp":
				write = a.writeDivergedRESP
			default:
				return usageError("--format %s: want table, ndjson or resp", format)
			}
			name, err := a.selectRange(args[0])
			if err != nil {
				return err
			}
			all, err := a.findDiverged(cmd.Context(), args[1:])
			if err != nil {
				return err
			}
			i := slices.IndexFunc(all, func(d admin.DivergedSuffix) bool { return d.Name == name })
			if i < 0 { // a later restore may have moved the start of an archived range
				_, end, _ := strings.Cut(name, "-")
				i = slices.IndexFunc(all, func(d admin.DivergedSuffix) bool {
					return d.Generation != 0 && strings.HasSuffix(d.Name, "-"+end)
				})
			}
			if i < 0 {
				return usageError("no quarantined log range is named %s; see replctl diverged list", name)
			}
			return write(cmd.Context(), all[i], keys)
		},
	}
	cmd.Flags().StringVar(&format, "format", "ndjson", "table, ndjson or resp")
	cmd.Flags().StringArrayVar(&keys, "keys", nil, "only keys matching this `pattern`; can be repeated")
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
		if len(out) > 0 && out[0].Warning != "" {
			fmt.Fprintln(a.err, "warning:", out[0].Warning)
		}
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
		rows = append(rows, []string{d.Name, holderOf(d), fmt.Sprint(d.To.Epoch), fmt.Sprint(d.From.LSN + 1), fmt.Sprint(d.To.LSN), fmt.Sprint(d.Records), bytesize.Format(d.Bytes),
			d.Time.UTC().Format(time.RFC3339), d.Reason})
	}
	writeTable(w, []string{"NAME", "NODE", ">EPOCH", ">FROM", ">TO", ">RECORDS", ">BYTES", "QUARANTINED", "REASON"}, rows)
}

func holderOf(d admin.DivergedSuffix) string {
	if d.Generation != 0 {
		return "(archive)"
	}
	return dashIfEmpty(d.Node)
}

// selectRange returns the name of a range. If the argument is GROUP/NAME, it selects that group.
func (a *app) selectRange(arg string) (name string, _ error) {
	group, name, qualified := strings.Cut(arg, "/")
	switch {
	case !qualified:
		return arg, nil
	case a.group != "" && a.group != group:
		return "", usageError("%s is not a range of --group %s", arg, a.group)
	}
	a.group = group
	return name, nil
}

// eachDivergedRecord calls fn for each record of a range, which may be in the archive.
func (a *app) eachDivergedRecord(
	ctx context.Context, d admin.DivergedSuffix, fn func(wal.Header, wal.Record) error,
) error {
	var kept wal.Position
	onFrame := func(f *wal.Frame) error {
		return f.Each(func(r wal.Record) error {
			if f.Epoch == kept.Epoch && r.LSN <= kept.LSN {
				return nil
			}
			return fn(f.Header, r)
		})
	}
	if d.Generation == 0 {
		return wal.WalkDiverged(vfs.Default, d.Path, onFrame)
	}
	ar, err := a.openArchive(ctx, &archiveFlags{generation: uint(d.Generation)})
	if err != nil {
		return err
	}
	kept = a.firstFrameAfterRestore(ctx, d)
	return recovery.UpTo(recovery.FromArchive(ctx, ar.Log), d.To.LSN)(d.From, onFrame)
}

// firstFrameAfterRestore returns the end of the frame that replaces the first one of an archived
// range, or zero if that is unknown. In the same epoch, it has the records before the target.
func (a *app) firstFrameAfterRestore(ctx context.Context, d admin.DivergedSuffix) (end wal.Position) {
	next, err := a.openArchive(ctx, &archiveFlags{generation: uint(d.Generation + 1)})
	if err == nil { // the whole frame is shown otherwise
		_ = recovery.FromArchive(ctx, next.Log)(d.From, func(f *wal.Frame) error {
			end = f.End()
			return archive.ErrStop
		})
	}
	return end
}

// matchesAny reports whether an effect concerns a key that matches one of the patterns, if any.
func matchesAny(e inspect.KeyEffect, patterns []string) bool {
	return patterns == nil || slices.ContainsFunc(patterns, e.Matches)
}

func (a *app) writeDivergedRecords(ctx context.Context, d admin.DivergedSuffix, keys []string) error {
	a.printLogHeader()
	return a.eachDivergedRecord(ctx, d, func(h wal.Header, r wal.Record) error {
		rec, err := inspect.DecodeRecord(h, r, "")
		if err != nil {
			return err
		}
		parts, err := inspect.DecodeParts(r)
		if err != nil {
			return err
		}
		unselected := func(e inspect.KeyEffect) bool { return !matchesAny(e, keys) }
		rec.Parts = slices.DeleteFunc(parts, unselected)
		rec.Effects = slices.DeleteFunc(rec.Effects, unselected)
		switch {
		case keys != nil && len(rec.Effects)+len(rec.Parts) == 0:
			return nil
		case a.format != formatTable:
			return a.emitLine(rec)
		}
		rec.Effects = append(rec.Effects, rec.Parts...)
		return printRecord(a.out, rec, math.MaxInt)
	})
}

// writeDivergedRESP writes a piece as Redis commands, and reports on standard error what they leave
// out.
func (a *app) writeDivergedRESP(ctx context.Context, d admin.DivergedSuffix, keys []string) (err error) {
	var kept wal.LSN
	if d.Generation == 0 {
		if kept, err = inspect.KeptByCut(d); err != nil {
			fmt.Fprintf(a.err, "warning: cannot read the log to skip records that a promotion has kept: %v\n", err)
		}
	}
	var selects func(string) bool
	if keys != nil {
		selects = func(key string) bool { return matchesAny(inspect.KeyEffect{Key: key}, keys) }
	}
	report, err := replay.Write(a.rawOut, selects, func(each func(wal.Record) error) error {
		return a.eachDivergedRecord(ctx, d, func(_ wal.Header, r wal.Record) error {
			if r.LSN <= kept {
				return nil
			}
			return each(r)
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
		fmt.Fprintf(a.err, "key %q is left out: %v; try replctl salvage apply %s, or --format table\n", key, report.Omitted[key], d.Name)
	}
	a.warnOfPartial(report, replay.OnlyChanges, "large value", d.Name)
	// Only these count, because release 0.6.0 exported them whole and exited with 0 for the others.
	renewed := a.warnOfPartial(report, replay.OnlyRenewal, "renewed string", d.Name)
	if len(report.Omitted)+len(report.Groups)+renewed > 0 {
		return exitSilently(exitDegraded)
	}
	return nil
}

// warnOfPartial names the first keys that an export covers as c says, and returns how many it has.
func (a *app) warnOfPartial(report replay.Report, c replay.Coverage, noun, piece string) int {
	const maxNamed = 20
	keys := slices.Sorted(maps.Keys(report.Partial))
	keys = slices.DeleteFunc(keys, func(key string) bool { return report.Partial[key] != c })
	if len(keys) == 0 {
		return 0
	}
	names := fmt.Sprintf("%.100q", keys[:min(len(keys), maxNamed)])
	if len(keys) > maxNamed {
		names += fmt.Sprintf(" and %d more", len(keys)-maxNamed)
	}
	fmt.Fprintf(a.err, "warning: the commands change but do not contain %s: %s; one that has since "+
		"expired or was deleted or overwritten will be missing or incomplete; before the replay, run "+
		"replctl salvage apply %s --resolve replace --keys PATTERN\n",
		plural.Count(len(keys), noun), names, piece)
	return len(keys)
}

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"repld/internal/archive/restore"
	"repld/internal/base/platform"
	"repld/internal/kv"
	"repld/internal/migrate"
	"repld/internal/operate/admin"
	"repld/internal/operate/escape"
	"repld/wal"
)

func (a *app) restoreCmd() *cobra.Command {
	f := &archiveFlags{}
	var o restore.Options
	var lsn, epoch uint64
	var at string
	latest := false
	cmd := &cobra.Command{
		Use:   "restore DIR",
		Short: "Restore a data directory from an archive to a point in time",
		Long: `Restore the newest usable backup before the recovery target into DIR, and replay the archived log up to
the target. A log that is complete needs no backup. DIR must be empty or a new volume. The result is a new single-node cluster. It needs a
different cluster name (--as), so that old and new nodes cannot join each other by mistake. Start it
with that name in its configuration; its epochs are higher than those of the old cluster. You can
then add empty nodes as usual.

All groups are restored, each additional one to DIR/group-NAME. With --group, DIR is the directory of
that group. --to-lsn, --epoch and --backup concern one group. The output names any group that is left
out, and marks its directory so that it does not start empty.

With --in-place, one lost group returns to its sharded cluster. First stop its members, move their
directories of the group away, and give the group a new archive.url, since it starts a new history.
Old members are not fenced. Stop unreachable ones permanently: if they return with their data, they
can accept writes for the same slots.

You can interrupt and repeat the command. A node does not start in a partly restored directory.
The exit code is 3 if the target is inside an import, which leaves the restored data incomplete.

` + archiveHelp,
		Example: `  replctl restore /var/lib/repld --from file:///backup/repld --of shop --as shop-2 --node a --latest
  replctl restore /tmp/look --config repld.yml --as shop-look --to-time 2026-11-24T14:01:00Z
  replctl restore /tmp/look --config repld.yml --as shop-look --to-lsn 120033`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			var err error
			o.ToLSN, o.Epoch, o.Dir = wal.LSN(lsn), wal.Epoch(epoch), filepath.Clean(args[0])
			if o.ToTime, err = parseTime(at, a.now()); err != nil {
				return usageError("--to-time: %v", err)
			}
			given := 0
			for _, set := range []bool{lsn != 0, at != "", latest} {
				if set {
					given++
				}
			}
			if given != 1 {
				return usageError("specify the recovery target with exactly one of --to-lsn, --to-time and --latest")
			}
			return a.restoreNode(cmd.Context(), *f, o, latest)
		},
	}
	f.register(cmd)
	p := cmd.Flags()
	p.StringVar(&o.Cluster, "as", "", "`name` of the new cluster")
	p.StringVar(&o.Node, "node", "", "`name` of the new node (default: that of the local node)")
	p.Uint64Var(&lsn, "to-lsn", 0, "restore up to and including this LSN")
	p.StringVar(&at, "to-time", "", "restore up to this `time`: RFC 3339, or a duration before now like 10m")
	p.BoolVar(&latest, "latest", false, "restore everything in the archive")
	p.Uint64Var(&epoch, "epoch", 0, "if the archive has several histories, use the one with this `epoch` (default: the newest)")
	p.StringVar(&o.Backup, "backup", "", "`id` of the backup to begin with (default: the newest that is usable)")
	p.BoolVar(&o.Force, "force", false, "move existing contents of DIR to DIR.before-TIME, or to DIR/before-TIME if DIR is a volume")
	p.BoolVar(&o.InPlace, "in-place", false, "restore one group of a sharded cluster under the cluster's own name")
	cmd.MarkFlagsMutuallyExclusive("in-place", "as")
	cmd.MarkFlagsMutuallyExclusive("in-place", "node")
	return cmd
}

// restoreNode restores the groups that the flags select, and prints the result.
func (a *app) restoreNode(ctx context.Context, f archiveFlags, o restore.Options, latest bool) error {
	ctx, cancel := a.withTimeout(ctx)
	defer cancel()
	all, node, err := a.nodeGroups(ctx, f, o.Dir)
	if err != nil {
		return err
	}
	plan, err := a.planRestore(all, &o)
	if err != nil {
		return err
	}
	o.Of, o.Node = plan.selected[0].archive.cluster, cmp.Or(o.Node, node)
	isPartial, partialErr := migrate.CopyHasPartialImport, errPartialImport
	if o.InPlace {
		if o.Cluster, err = a.checkInPlaceRestore(o.Dir); err != nil {
			return err
		}
		isPartial, partialErr = migrate.HasPartialImport, errPartialImportInPlace
		plan.omitted, plan.misplaced = nil, "" // the other groups are running
	} else if o.Cluster == "" || o.Cluster == o.Of || o.Node == "" {
		return usageError("specify --as NAME (a cluster name other than %q) and --node NAME", o.Of)
	}
	o.Progress = func(message string, percent float64) { a.showProgress(admin.Event{Message: message, Percent: percent}) }
	o.HasPartialImport = func(v *kv.ReadView) (bool, error) { return isPartial(v) }
	// Keep the data private in any target directory.
	defer platform.Umask(platform.Umask(0o077))
	out, err := a.restoreGroups(ctx, o, plan)
	if len(out.Groups) > 0 {
		err = cmp.Or(a.emit(out, func(w io.Writer) {
			for _, r := range out.Groups {
				restoreText(w, r, latest, o.InPlace)
			}
			omittedText(w, out.Omitted, plan.misplaced)
		}), err)
	}
	if errors.Is(err, restore.ErrNotEmpty) {
		return &exitCodeError{code: exitRefused, err: err}
	}
	if errors.Is(err, restore.ErrEndsEarly) {
		return &exitCodeError{code: exitDifference, err: err}
	}
	if err != nil {
		return withDamageCode(err)
	}
	if slices.ContainsFunc(out.Groups, func(r restore.Result) bool { return r.PartialImport }) {
		return &exitCodeError{code: exitDegraded, err: partialErr}
	}
	return nil
}

var errPartialImport = errors.New("the recovery target is inside an import, so the restored " +
	"cluster starts empty, or refuses clients if the import used --merge; " +
	"restore to a point before or after the import")

var errPartialImportInPlace = errors.New("the recovery target is inside an import, so the restored " +
	"group aborts it if the source was a file, and otherwise refuses clients until " +
	"replctl import --cut-over; to avoid that, restore to a point before or after the import")

func restoreText(w io.Writer, r restore.Result, latest, inPlace bool) {
	fmt.Fprintf(w, "restored %s to LSN %d of epoch %d", r.Dir, r.Position.LSN, r.Position.Epoch)
	if !r.RecoveryPoint.IsZero() {
		fmt.Fprintf(w, ", written at %s", r.RecoveryPoint.UTC().Format(time.RFC3339Nano))
	}
	base := "no backup"
	if r.Backup != "" {
		base = fmt.Sprintf("backup %s at LSN %d", r.Backup, r.From.LSN)
	}
	fmt.Fprintf(w, "\n  %s, %s replayed at %.0f per second, %.1f s in total\n", base, plural(r.Replayed, "record"), r.Rate, r.Seconds)
	fmt.Fprintf(w, "  %d keys, digest %s\n", r.Keys, r.Digest.Hash)
	for _, warning := range r.Warnings {
		fmt.Fprintf(w, "  WARNING: %s\n", escape.Line(warning))
	}
	if !r.Ends.IsZero() {
		fmt.Fprintf(w, "  WARNING: the archive ends at %s, before the target time; any later writes are missing\n", r.Ends.UTC().Format(time.RFC3339Nano))
	}
	if latest {
		_, _ = fmt.Fprintln(w, "  the archive ends there; a running cluster archives later writes within archive.interval")
	}
	if r.Aside != "" {
		fmt.Fprintf(w, "  the previous contents were moved to %s\n", r.Aside)
	}
	if inPlace {
		_, _ = fmt.Fprintln(w, "  old members are not fenced: permanently stop all that still have the group's data")
		_, _ = fmt.Fprintf(w, "  start the group's nodes, then run replctl promote %s with the same --group\n", r.Node)
		return
	}
	fmt.Fprintf(w, "  it is node %s of the new cluster %s: use these names in its configuration\n", r.Node, r.Cluster)
}

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"repld/internal/archive"
	"repld/internal/base/platform"
	"repld/internal/base/plural"
	"repld/internal/kv"
	"repld/internal/migrate"
	"repld/internal/operate/admin"
	"repld/internal/operate/escape"
	"repld/internal/restore"
	"repld/internal/restore/builder"
	"repld/wal"
)

func (a *app) restoreCmd() *cobra.Command {
	f := &archiveFlags{}
	var o builder.Options
	var epoch uint64
	var target targetFlags
	var own restore.Options
	var keys keyFlags
	var latest, whole, digest bool
	cmd := &cobra.Command{
		Use:   "restore [DIR]",
		Short: "Get deleted keys back, or restore the cluster or a copy of it to a point in time",
		Long: `Some keys:   replctl restore --keys 'user:*' --before 'DEL user:*' --plan
Everything:  replctl restore --in-place --to-time 10m --plan
A copy:      replctl restore /tmp/look --as shop-look --to-time 10m

With --keys, copy the matching keys that are missing now from an earlier state into the running
cluster. This is the usual way to undo a mistake: applications keep running, and no other key
changes. Each key appears whole, with its TTL. A client's write always wins, and nothing is merged.
A plan ends with its command, which also resumes an interrupted run, and returns no key twice. The
exit code is 3, and the keys are named, if one has not returned or lacks writes. Without an archive,
the active's checkpoints and log must reach the target.

--before names the mistake instead of its time. It searches the archived log and that of the node
for the first matching record, in each group. A group without one is left as it is. With --keys,
matches that are far apart in time are listed and refused, unless you give --since or --after.

If --before names a deletion or a flush, only the keys that the mistake has deleted return, each as
it was just before. The mistake ends at the first pause of its matches, or at --until or --through.
What a pop, a move or GETDEL has taken is no match. Any other deletion from a selected key, from a
minute before the mistake on, gives the exit code 3, unless you give --routine. With another target,
all missing keys return, also those that were deleted on purpose, and --replace sets all others back.

The other forms restore all keys from the newest usable backup before the recovery target, and the
archived log. They cover all groups, or the one in --group. --to-lsn, --epoch and --backup concern
one group. The output names any group that is left out.

With --in-place and without DIR, one command on a data node restores the running cluster, even if
all its machines have started empty. Clients keep their settings, and no node restarts. Each data
node first builds and checks its copy, from a local checkpoint if it has one before the target. Each
group is then sealed on every machine, completed from the best log, and replaced. The nodes keep
their former copies in DATA/replaced.

A group that has records after the target needs --force. It then LOSES ALL WRITES after the target,
including those that it acknowledges while the copy is built; replctl salvage can reapply them.
The group REFUSES WRITES until that salvage has ended, or until replctl salvage give-up.
--plan builds the copy on this node only, and shows which writes and logins would be lost. It ends
with the command that restores exactly that state. If a plan of the last day had the same relative
time, a run that would restore later writes is refused.

A machine that cannot be sealed must be given up with --give-up. Without that flag, --force gives up
those of a shard that are unreachable at the start. Stop them: until they reach another node or the
archive, enough of them together can accept writes.

With --whole-cluster, stop all nodes, run the same command on every machine, and start them. The
restore then continues as above, unless the cluster has had writes since the command.

Both forms claim archive.url, which stops any other cluster that writes there. To rehearse, see
replctl init --rehearsal.

With --as, DIR becomes the only node of a new cluster, which cannot join the old one by mistake.
Start it with that name in its configuration. Additional groups go to DIR/group-NAME. With --group,
DIR is the directory of that group. A group that is left out does not start empty. The copy
has the replicated users of the original, and removes them at its first start; to keep them, set
client.remove_copied_users to false on every data node first.

You can interrupt and repeat the command. It reuses the download of the group that it was building.
A node does not start in a partly restored directory.
The exit code is 3 if the target is inside an import, which leaves the restored data incomplete.

` + archiveHelp,
		Example: `  replctl restore --keys 'user:*' --before 'DEL user:*' --plan
  replctl restore --keys '*' --before CLEAR --since 1h
  replctl restore --keys 'price:*' --to-time 10m --replace --plan
  replctl restore --in-place --before CLEAR --plan
  replctl restore --in-place --to-time 10m --plan
  replctl restore --in-place --latest
  replctl restore /var/lib/repld --whole-cluster --latest
  replctl restore /tmp/look --from file:///backup/repld --of shop --as shop-look --node a --latest
  replctl restore /tmp/look --as shop-look --to-time 2026-11-24T14:01:00Z
  replctl restore /tmp/look --as shop-look --to-lsn 120033
  replctl restore --in-place --group g1 --to-time 2026-11-24T14:01:00Z --force`,
		Args: func(cmd *cobra.Command, args []string) error {
			if err := keys.check(cmd, args); err != nil || keys.patterns != nil {
				return err
			}
			if o.InPlace {
				return cobra.MaximumNArgs(1)(cmd, args)
			}
			if len(args) == 0 {
				return usageError("say what to restore: --keys PATTERN for some keys, --in-place for " +
					"the whole cluster, or DIR with --as for a copy")
			}
			return cobra.ExactArgs(1)(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				o.Dir = filepath.Clean(args[0])
			}
			to, given, err := target.parse(a.now())
			if err != nil {
				return err
			}
			if !given && keys.patterns != nil {
				return usageError("specify the recovery target with --before, --to-time or --to-lsn")
			}
			if given == latest {
				return usageError("specify the recovery target with exactly one of " +
					"--before, --to-lsn, --to-time and --latest")
			}
			to.Epoch = wal.Epoch(epoch)
			own.RestoreTarget = to
			own.AfterByGroup = target.after.byGroup
			if keys.patterns != nil {
				own.Force = o.Force
				return a.restoreKeys(cmd.Context(), keys, restoreCommands{cmd, own})
			}
			o.ToLSN, o.ToTime, o.Epoch = to.ToLSN, to.ToTime, to.Epoch
			o.Progress = func(message string, percent float64) {
				a.showProgress(admin.Event{Message: message, Percent: percent})
			}
			// Keep the data private in any target directory.
			defer platform.Umask(platform.Umask(0o077))
			if !cmd.Flags().Changed("digest") {
				digest = a.format != formatTable || o.Cluster != ""
			}
			o.NoDigest = !digest
			if whole || o.InPlace {
				return a.restoreOwnName(cmd, *f, o, own)
			}
			if own.FormerUsers {
				return usageError("--former-users needs --in-place or --whole-cluster; a copy has the users of its target")
			}
			if own.Members != nil || own.GiveUp != nil || own.Alone || own.Plan || own.TakeOver {
				return usageError("--members, --give-up, --take-over, --plan and --alone need --in-place")
			}
			return a.restoreNode(cmd.Context(), *f, o, own, latest)
		},
	}
	f.register(cmd)
	keys.register(cmd)
	p := cmd.Flags()
	p.StringVar(&o.Cluster, "as", "", "`name` of the new cluster")
	p.StringVar(&o.Node, "node", "", "`name` of the new node (default: that of the local node)")
	target.register(p, "restore up to")
	p.Var(&target.after, "after", "with --before: search only after this `LSN`, "+
		"or only in the given groups, like g1=104,g2=88")
	p.BoolVar(&latest, "latest", false, "restore everything in the archive")
	p.Uint64Var(&epoch, "epoch", 0, "if the archive has several histories, use the one with this `epoch` (default: the newest)")
	p.StringVar(&o.Backup, "backup", "", "`id` of the backup to begin with (default: the newest that is usable)")
	p.BoolVar(&o.Force, "force", false, "replace existing data. "+
		"With --in-place, this GIVES UP the group's acknowledged writes after the recovery target. "+
		"The contents of DIR move to DIR.before-TIME, or to DIR/before-TIME if DIR is a volume")
	p.BoolVar(&o.InPlace, "in-place", false, "restore the running cluster, or one group, under its own name")
	p.StringSliceVar(&own.Members, "members", nil, "with --in-place, a shard's `nodes`, such as a,b,c; "+
		"a witness is NODE:witness (default: its current members)")
	p.BoolVar(&own.Alone, "alone", false, "with --in-place, serve at once, although writes have a single copy until a standby is added")
	p.StringSliceVar(&own.GiveUp, "give-up", nil,
		"with --in-place or --whole-cluster, lose the writes that only these `nodes` have")
	p.BoolVar(&own.Plan, "plan", false,
		"with --keys, --in-place or --whole-cluster, show what would happen, but change nothing")
	p.BoolVar(&own.TakeOver, "take-over", false, "with --in-place or --whole-cluster, "+
		"STOP ANY OTHER CLUSTER that writes the archive, and lose its unarchived writes")
	p.StringSliceVar(&own.Discard, "discard", nil,
		"with --in-place, restore to the same target again, and LOSE ALL WRITES of these `histories`")
	p.BoolVar(&own.KeepUsers, "keep-users", false,
		"with --in-place or --whole-cluster, accept the replicated users of the cluster in --of")
	p.BoolVar(&own.FormerUsers, "former-users", false, formerUsersHelp)
	p.BoolVar(&digest, "digest", false,
		"read all rows to print their digest (default: with --as, or with -o json)")
	p.BoolVar(&whole, "whole-cluster", false,
		"restore this machine's part of a stopped cluster, under the cluster's own name")
	for _, other := range []string{"in-place", "as", "node", "members", "alone", "discard"} {
		cmd.MarkFlagsMutuallyExclusive("whole-cluster", other)
	}
	cmd.MarkFlagsMutuallyExclusive("in-place", "as")
	cmd.MarkFlagsMutuallyExclusive("keep-users", "as")
	cmd.MarkFlagsMutuallyExclusive("discard", "as")
	cmd.MarkFlagsMutuallyExclusive("in-place", "node")
	return cmd
}

// findMistake resolves --before for a copy under another name.
func findMistake(
	ctx context.Context, plan restore.CopyPlan, search restore.Options,
) (*restore.Mistake, error) {
	sources := plan.Sources()
	if len(sources) > 1 || search.AfterByGroup != nil {
		return nil, usageError("with --as, --before concerns one group: " +
			"give --group NAME, and one LSN to --after")
	}
	source, err := archive.Open(ctx, sources[0])
	if err != nil {
		return nil, err
	}
	m, err := restore.FindMistake(ctx, source, nil, search.RestoreTarget, search.Progress)
	return &m, err
}

// restoreNode restores the groups that the flags select, and prints the result.
func (a *app) restoreNode(
	ctx context.Context, f archiveFlags, o builder.Options, search restore.Options, latest bool,
) error {
	ctx, cancel := a.withTimeout(ctx)
	defer cancel()
	all, node, err := a.nodeGroups(ctx, f, o.Dir)
	if err != nil {
		return err
	}
	if f.generation != 0 && a.group == "" && len(all) > 1 {
		return usageError("--generation concerns one group: give --group NAME")
	}
	plan, err := a.planRestore(all, o)
	if err != nil {
		return err
	}
	o.Of, o.Node = plan.SourceCluster(), cmp.Or(o.Node, node)
	if o.Cluster == "" || o.Cluster == o.Of || o.Node == "" {
		return usageError("specify --as NAME (a cluster name other than %q) and --node NAME, "+
			"or --whole-cluster to keep the name", o.Of)
	}
	var mistake *restore.Mistake
	if search.Before != "" {
		search.Progress = o.Progress
		if mistake, err = findMistake(ctx, plan, search); err != nil {
			return withRestoreCode(err)
		}
		o.ToLSN = mistake.LSN - 1
	}
	o.HasPartialImport = func(v *kv.ReadView) (bool, error) { return migrate.CopyHasPartialImport(v) }
	out, err := plan.Run(ctx, o)
	if len(out.Groups) > 0 {
		if mistake != nil { // there is one group, and its JSON has no mistake
			out.Warnings = append(out.Warnings, mistake.Unsearched...)
			out.Groups[0] = out.Result
			mistake.Unsearched = nil
		}
		err = cmp.Or(a.emit(out, func(w io.Writer) {
			for _, r := range out.Groups {
				restoreText(w, r, latest)
				writeMistake(w, search.Before, mistake)
				fmt.Fprintf(w, "  it is node %s of the new cluster %s: use these names in its configuration\n", r.Node, r.Cluster)
				if r.SlotSpace != "" {
					fmt.Fprintf(w, "  in cluster mode, also set slot_space: %q\n", r.SlotSpace)
				}
			}
			omittedText(w, out.Omitted, plan.Misplaced)
		}), err)
	}
	if slices.ContainsFunc(out.Groups, func(r builder.Result) bool { return r.Users != nil }) {
		fmt.Fprintf(a.err, copiedUsersAdvice, o.Of)
	}
	return cmp.Or(withRestoreCode(mistake.Explain(err)), checkPartialImport(out.Groups))
}

const copiedUsersAdvice = "" +
	`note: the copy removes the copied users at its first start.
  To keep them, first set client.remove_copied_users to false on every data node.
  The passwords that %s had at the target then work in the copy, also those revoked since.
`

func checkPartialImport(restored []builder.Result) error {
	if slices.ContainsFunc(restored, func(r builder.Result) bool { return r.PartialImport }) {
		return &exitCodeError{code: exitDegraded, err: errPartialImport}
	}
	return nil
}

// withRestoreCode gives the error of a restore its exit code.
func withRestoreCode(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, builder.ErrNotEmpty):
		return &exitCodeError{code: exitRefused, err: err}
	case errors.Is(err, builder.ErrEndsEarly):
		return &exitCodeError{code: exitDifference, err: err}
	}
	return withDamageCode(err)
}

var errPartialImport = errors.New("the recovery target is inside an import or the copy of a reshard, so the restored " +
	"cluster starts empty, or refuses clients after a reshard or an import with --merge; " +
	"restore to an earlier or later point")

func restoreText(w io.Writer, r builder.Result, latest bool) {
	fmt.Fprintf(w, "restored %s to LSN %d of epoch %d", r.Dir, r.Position.LSN, r.Position.Epoch)
	if !r.RecoveryPoint.IsZero() {
		fmt.Fprintf(w, ", written at %s", r.RecoveryPoint.UTC().Format(time.RFC3339Nano))
	}
	base := "no backup"
	if r.Backup != "" {
		base = fmt.Sprintf("backup %s at LSN %d", r.Backup, r.From.LSN)
	} else if r.Local != "" {
		base = fmt.Sprintf("%s at LSN %d", r.Local, r.From.LSN)
	}
	fmt.Fprintf(w, "\n  %s, %s replayed at %.0f per second, %.1f s in total\n", base, plural.Count(r.Replayed, "record"), r.Rate, r.Seconds)
	contents := plural.Count(r.Keys, "key")
	if r.Digest != (kv.Digest{}) {
		contents += ", digest " + r.Digest.Hash.String()
	}
	fmt.Fprintf(w, "  %s\n", contents)
	if r.Generation > 0 {
		fmt.Fprintf(w, "  the target is in generation %d of the archive; "+
			"see replctl backup generations\n", r.Generation)
	}
	if r.Users != nil {
		fmt.Fprintf(w, "  replicated users at that point: %s\n", escape.Line(strings.Join(r.Users, ", ")))
	}
	for _, warning := range r.Warnings {
		fmt.Fprintf(w, "  WARNING: %s\n", escape.Line(warning))
	}
	if !r.Ends.IsZero() {
		fmt.Fprintf(w, "  WARNING: the archive ends at %s; any writes between then and the target time are missing\n", r.Ends.UTC().Format(time.RFC3339Nano))
	}
	if latest {
		_, _ = fmt.Fprintln(w, "  the archive ends there; a running cluster archives later writes within archive.interval")
	}
	if r.Aside != "" {
		fmt.Fprintf(w, "  the previous contents were moved to %s\n", r.Aside)
	}
}

package main

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/spf13/cobra"

	"repld/internal/operate/admin"
	"repld/internal/operate/config"
	"repld/internal/operate/setup"
	"repld/internal/restore"
	"repld/internal/restore/builder"
)

// restoreOwnName runs restore --in-place or --whole-cluster, and prints the result. target has the
// flags that --as has too.
func (a *app) restoreOwnName(
	cmd *cobra.Command, f archiveFlags, target builder.Options, o restore.Options,
) (err error) {
	ctx := cmd.Context()
	if o.Before != "" && target.Dir != "" {
		return usageError("--before needs running nodes, or --as; find the record with replctl log grep, " +
			"and use --to-time or --to-lsn")
	}
	a.findConfig(ctx)
	if o.Process, err = a.nodeConfig(ctx, target.Dir); err != nil {
		return err
	}
	if o.Process.Data == "" {
		return a.unknownDataError()
	}
	o.Force = target.Force
	o.NoDigest = target.NoDigest
	o.RestoreTarget = admin.RestoreTarget{
		Group: a.group, From: f.url, Of: f.cluster, KeyFile: f.keyFile, Generation: int(f.generation),
		ToLSN: target.ToLSN, ToTime: target.ToTime, Ago: o.Ago, Epoch: target.Epoch,
		Backup: target.Backup, Before: o.Before, After: o.After, Since: o.Since,
	}
	o.FS = vfs.Default
	o.Progress = target.Progress
	if o.KeyFile != "" { // another node may have to read it
		if o.KeyFile, err = filepath.Abs(o.KeyFile); err != nil {
			return err
		}
	}
	if dir := o.Process.FileDir; dir != "" {
		if o.Former, err = setup.ReadFormerNodes(dir); err != nil {
			return err
		}
	}
	ctx, cancel := a.withTimeout(ctx)
	defer cancel()
	out, err := a.runRestore(ctx, o, target)
	commands := restoreCommands{cmd, o}
	err = commands.explain(err)
	if err != nil && (len(out.Groups) == 0 || target.Dir != "") {
		return withRestoreCode(err)
	}
	report := restoreReport{Result: out, o: o, stopped: target.Dir != "", whole: !target.InPlace}
	report.salvage = commands.salvage(out.Groups)
	if o.Plan && err == nil {
		report.command = commands.planned(out.Groups).String()
	}
	err = cmp.Or(a.emit(report.document(), report.write), withRestoreCode(err))
	partial := func(g restore.GroupResult) bool { return g.PartialImport }
	if err == nil && slices.ContainsFunc(out.Groups, partial) {
		return &exitCodeError{code: exitDegraded, err: errPartialImport}
	}
	return err
}

func (a *app) runRestore(
	ctx context.Context, o restore.Options, target builder.Options,
) (none restore.Result, _ error) {
	if target.Dir == "" {
		node, err := a.client()
		if err != nil {
			return none, err
		}
		defer node.Close()
		return restore.Running(ctx, o, node)
	}
	dir, _ := filepath.Abs(target.Dir) // after an error, it matches nothing
	c, err := o.Process.ForGroup(a.group)
	switch whole := !target.InPlace; {
	case whole && o.Ago != "":
		return none, usageError("all machines need the same target; use --to-time %s",
			o.ToTime.UTC().Format(time.RFC3339))
	case whole && dir != o.Process.Data:
		return none, usageError("node %s uses %s; give that directory", o.Process.Node, o.Process.Data)
	case whole:
		return restore.Stopped(ctx, o, restore.WholeCluster)
	case err != nil:
		return none, usageError("%v (use --group NAME)", err)
	case o.Process.Role == config.RoleWitness:
		return none, usageError("node %s is a witness; run the command on a data node", c.Node)
	case !c.Sharded():
		return none, usageError("with --in-place, omit DIR; for stopped nodes, use --whole-cluster")
	case dir != c.Data:
		return none, usageError("with --in-place, omit DIR, or give %s", c.Data)
	}
	return restore.Stopped(ctx, o, restore.OneNode)
}

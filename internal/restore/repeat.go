package restore

import (
	"cmp"
	"context"
	"slices"
	"time"

	"repld/internal/operate/admin"
	"repld/internal/restore/builder"
	"repld/wal"
)

// repeatWindow is how long after a restore the same duration counts as a repeated command.
const repeatWindow = time.Hour

// findEarlierRun keeps a repeated command from giving up the writes since its first run.
func (g *runningGroup) findEarlierRun(ctx context.Context) error {
	last, err := g.ask(ctx, admin.InstallRequest{Step: admin.FindCommit})
	if err != nil || last.Node == "" {
		return err
	}
	was, now := last.Target, g.o.storedTarget()
	if now.Ago != "" && now.Ago == was.Ago && time.Since(last.Asked) < repeatWindow {
		return admin.RefusedErrorf("--to-time %s has just been used, and now means a later time; to "+
			"finish that restore, use --to-time %s; to restore again, use --to-time %s",
			now.Ago, was.ToTime.Format(time.RFC3339Nano), now.ToTime.Format(time.RFC3339Nano))
	}
	if !repeats(was, now) || slices.Contains(g.o.Discard, last.History) {
		return nil
	}
	if g.o.isLatest() {
		if reached, err := g.hasLatest(ctx, last); !reached {
			return err
		}
	}
	g.committed = true
	g.result = g.newResult(builder.Result{
		Cluster: g.config.Cluster, Node: last.Node, Group: g.config.Group, Dir: g.dirs.Data,
		Position: wal.Position{LSN: last.Fork},
	})
	g.result.Earlier = true
	last.Completed = nil
	return g.result.setBranch(last)
}

// repeats reports whether two commands have the same target.
func repeats(was, now admin.RestoreTarget) bool {
	was.Ago = now.Ago
	was.KeyFile = now.KeyFile
	if !now.ToTime.IsZero() && (was.Generation == 0 || now.Generation == 0) {
		was.Generation = now.Generation // the time selects it
	}
	return was == now
}

// hasLatest reports whether an earlier --latest has left nothing to do. The group's own history may
// have been lost since, and that of another cluster may have grown.
func (g *runningGroup) hasLatest(ctx context.Context, last admin.Branch) (bool, error) {
	if !g.o.namesArchive() {
		return g.serves(ctx), nil
	}
	source, err := builder.OpenSource(ctx, g.copy, g.source)
	if err != nil {
		return false, err
	}
	ends := map[string]wal.Position{}
	histories, err := noteEnd(ctx, source, ends)
	if slices.Contains(histories, last.History) {
		return g.serves(ctx), nil
	}
	end := ends[cmp.Or(histories...)]
	return err == nil && end.LSN <= last.Fork && end.Epoch < last.Epoch, err
}

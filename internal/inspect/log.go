package inspect

import (
	"context"
	"errors"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/archive"
	"repld/internal/base/datadir"
	"repld/internal/base/plural"
	"repld/internal/kv"
	"repld/internal/recovery"
	"repld/snapshot"
	"repld/wal"
)

// verifyLog reads the whole log and looks for the state's position in it. If the log starts at the
// first record, it also rebuilds the state for comparison.
func verifyLog(ctx context.Context, g *GroupReport, dir string, state kv.Digest, haveState, replay bool) {
	dir = filepath.Join(dir, datadir.Log)
	found := state.Position == wal.Position{}
	rep, err := wal.Verify(vfs.Default, dir, wal.VerifyOptions{OnFrame: func(f *wal.Frame) error {
		found = found || f.End() == state.Position
		return ctx.Err()
	}})
	g.Start, g.Log = rep.Start, rep.End
	switch {
	case len(rep.Problems) > 0:
		for _, p := range rep.Problems {
			g.fault("log", p)
		}
		return // what follows the first problem was not read
	case err != nil:
		g.fault("log", err)
		return
	}
	g.addCheck("log", VerdictOK, "cluster %s, group %s, %s, %s, %s, from LSN %d to %s, tail %s", rep.Identity.Cluster, rep.Identity.Group,
		plural.Count(uint64(len(rep.Segments)), "segment"), plural.Count(rep.Frames, "frame"), plural.Count(rep.Records,
			"record"), rep.Start.LSN+1, rep.End, rep.Tail)
	if !haveState {
		return
	}
	checkStateInLog(g, rep, state, found || rep.Start == state.Position)
	switch {
	case !replay:
	case rep.Start != wal.Position{}:
		g.addCheck("replay", VerdictSkipped,
			"the log begins at LSN %d: older records were trimmed, or the node was seeded", rep.Start.LSN+1)
	default:
		compareRebuiltState(ctx, g, recovery.FromDir(ctx, vfs.Default, dir), state)
	}
}

// checkStateInLog checks that the state's position is part of the log's history.
func checkStateInLog(g *GroupReport, rep wal.Report, state kv.Digest, found bool) {
	at := state.Position
	switch {
	case found:
		g.addCheck("state in log", VerdictOK, "%s", plural.Count(uint64(rep.End.LSN-at.LSN), "record")+" of the log not applied")
	case at.LSN > rep.End.LSN:
		g.addCheck("state in log", VerdictDamaged, "the state is at %s, past the log's end %s: records are missing (R8)", at, rep.End)
	case at.LSN < rep.Start.LSN:
		g.addCheck("state in log", VerdictDamaged,
			"the state is at %s, but the log begins at %s: records between them are missing", at, rep.Start)
	default:
		g.addCheck("state in log", VerdictDamaged, "the log has no frame that ends at %s: they are different histories", at)
	}
}

// compareRebuiltState rebuilds a state from a complete log, and compares it with the stored one.
func compareRebuiltState(ctx context.Context, g *GroupReport, log archive.Frames, state kv.Digest) {
	var d kv.Digest
	scratch, err := os.MkdirTemp("", "replctl-verify-")
	if err == nil {
		d, err = rebuild(ctx, scratch, recovery.UpTo(log, state.Position.LSN))
		_ = os.RemoveAll(scratch)
	}
	switch {
	case scratch == "", errors.Is(err, snapshot.ErrNoSpace):
		g.addCheck("replay", VerdictUnknown, "cannot create a temporary state for the rebuild: %v", err)
	case errors.Is(err, wal.ErrTrimmed):
		g.addCheck("replay", VerdictSkipped, "the node has trimmed its log meanwhile")
	case err != nil:
		g.fault("replay", err)
	case d.Position != state.Position:
		g.addCheck("replay", VerdictDamaged, "rebuilt up to %s, the state is at %s", d.Position, state.Position)
	case d.Hash != state.Hash:
		g.addCheck("replay", VerdictDamaged,
			"replaying the log gives digest %s with %d rows, the state has %s with %d rows", d.Hash, d.Rows, state.Hash, state.Rows)
	default:
		g.addCheck("replay", VerdictOK, "a state rebuilt from the log has the same digest %s", d.Hash)
	}
}

func rebuild(ctx context.Context, scratch string, log archive.Frames) (kv.Digest, error) {
	o := recovery.Options{FS: vfs.Default, Dir: filepath.Join(scratch, datadir.State)}
	state, err := recovery.Build(ctx, o, recovery.Empty(), log, recovery.Target{})
	if err != nil {
		return kv.Digest{}, err
	}
	defer state.Close()
	return state.Digest(ctx)
}

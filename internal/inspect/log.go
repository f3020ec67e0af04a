package inspect

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/datadir"
	"repld/internal/base/plural"
	"repld/internal/kv"
	"repld/wal"
)

// replayBatch is how many bytes of frames are applied at once.
const replayBatch = 4 << 20

// verifyLog reads the whole log and looks for the state's position in it. If the log starts at the
// first record, it also rebuilds the state for comparison.
func verifyLog(ctx context.Context, g *GroupReport, dir string, state kv.Digest, haveState, replay bool) {
	w := &logWalk{ctx: ctx, want: state.Position, found: state.Position == wal.Position{}}
	if haveState && replay {
		w.openScratchStore(g)
		defer w.close()
	}
	rep, err := wal.Verify(vfs.Default, filepath.Join(dir, datadir.Log), wal.VerifyOptions{OnFrame: w.visitFrame})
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
	w.found = w.found || rep.Start == state.Position
	checkStateInLog(g, rep, state, w.found)
	w.compareRebuiltState(g, rep, state)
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

// logWalk visits every frame of the log, looking for one position and rebuilding the state up to
// it.
type logWalk struct {
	ctx   context.Context
	want  wal.Position
	found bool

	dir       string // temporary
	store     *kv.Store
	batch     []*wal.Frame
	bytes     int
	seenFrame bool  // a frame was seen
	fromStart bool  // the log starts at LSN 1
	err       error // error from the rebuild, not from reading the log
}

func (w *logWalk) openScratchStore(g *GroupReport) {
	dir, err := os.MkdirTemp("", "replctl-verify-")
	if err == nil {
		w.dir = dir
		w.store, err = kv.Open(kv.Options{
			Dir:           filepath.Join(dir, datadir.State),
			CacheBytes:    8 << 20,
			MemTableBytes: 8 << 20,
			StallLimit:    2 * time.Minute,
		})
	}
	if err != nil {
		g.addCheck("replay", VerdictUnknown, "cannot create a temporary state for the rebuild: %v", err)
	}
}

func (w *logWalk) close() {
	if w.store != nil {
		_ = w.store.Close() // its content is thrown away
	}
	if w.dir != "" {
		_ = os.RemoveAll(w.dir)
	}
}

func (w *logWalk) visitFrame(f *wal.Frame) error {
	if err := w.ctx.Err(); err != nil {
		return err
	}
	if !w.seenFrame {
		w.seenFrame, w.fromStart = true, f.First == 1
	}
	end := f.End()
	w.found = w.found || end == w.want
	if w.store == nil || !w.fromStart || w.err != nil || end.LSN > w.want.LSN {
		return nil
	}
	w.batch = append(w.batch, f)
	w.bytes += len(f.Bytes)
	if w.bytes >= replayBatch {
		w.flush()
	}
	return nil
}

func (w *logWalk) flush() {
	if w.err == nil && len(w.batch) > 0 {
		w.err = w.store.Apply(w.batch)
	}
	w.batch, w.bytes = w.batch[:0], 0
}

// compareRebuiltState compares the rebuilt state with the stored one.
func (w *logWalk) compareRebuiltState(g *GroupReport, rep wal.Report, state kv.Digest) {
	if w.store == nil {
		return
	}
	if rep.Start != (wal.Position{}) {
		g.addCheck("replay", VerdictSkipped,
			"the log begins at LSN %d: older records were trimmed, or the node was seeded", rep.Start.LSN+1)
		return
	}
	w.flush()
	d, err := w.digest()
	switch {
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

func (w *logWalk) digest() (kv.Digest, error) {
	if w.err != nil {
		return kv.Digest{}, w.err
	}
	sn, err := w.store.Snapshot()
	if err != nil {
		return kv.Digest{}, err
	}
	d, err := sn.Digest(w.ctx, 0)
	if e := sn.Close(); err == nil && e != nil {
		err = fmt.Errorf("close snapshot: %w", e)
	}
	return d, err
}

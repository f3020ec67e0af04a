package inspect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/base/bytesize"
	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/base/plural"
	"repld/internal/group/store"
	"repld/internal/kv"
	"repld/internal/restore/builder"
	"repld/snapshot"
	"repld/wal"
)

// verifyDir verifies every group below dir, which may also be the directory of one group.
func verifyDir(ctx context.Context, dir string, o Options) (Report, error) {
	if _, err := os.ReadDir(dir); err != nil {
		return Report{}, fmt.Errorf("%s is not a repld data directory: %w", dir, err)
	}
	groups, err := GroupDirs(dir, o.Group)
	reports := unfinishedRestores(dir, o.Group, len(groups) > 0)
	if err != nil && len(reports) == 0 {
		return Report{}, err
	}
	for _, path := range groups {
		g := verifyGroup(ctx, path, o)
		if path != dir {
			home := filepath.Join(path, "..", "..")
			verifyIdentity(&g, home)
			verifyEntries(&g, home, datadir.OfNode)
			verifyEntries(&g, home, datadir.OfShards)
			verifyHistory(&g, home, path)
			if filepath.Base(home) == datadir.GroupDirPrefix+g.Group {
				verifyEntries(&g, filepath.Dir(home), datadir.OfShards)
			}
		}
		reports = append(reports, g)
	}
	return newReport(dir, reports...), nil
}

// unfinishedRestores reports the groups in a data directory, or just the one named only, that do
// not start because a restore has marked them. One that was left out on purpose is no fault if
// the report has other groups.
func unfinishedRestores(dir, only string, hasOthers bool) (all []GroupReport) {
	// The pattern is valid.
	marked, _ := fs.Glob(os.DirFS(dir), path.Join(datadir.GroupDirPrefix+"*", datadir.Restoring))
	for _, marker := range append([]string{datadir.Restoring}, marked...) {
		marker = filepath.Join(dir, marker)
		name, additional := strings.CutPrefix(filepath.Base(filepath.Dir(marker)), datadir.GroupDirPrefix)
		if !additional {
			name = datadir.DefaultGroup
		}
		found, err := durable.Exists(vfs.Default, marker)
		if (!found && err == nil) || (only != "" && only != name) {
			continue
		}
		g, home := GroupReport{Group: name}, filepath.Dir(marker)
		if hasOthers && builder.IsUnselected(vfs.Default, home) {
			g.addCheck("restore", VerdictSkipped, "%s: the restore has left this group out, so it does not start", home)
		} else {
			g.fault("restore", fmt.Errorf("%s: %w", home, cmp.Or(err, builder.ErrUnfinished)))
		}
		all = append(all, g)
	}
	return all
}

// GroupDirs returns the group directories in a data directory, or just the one named only. If dir
// itself contains a log, it is the only group.
func GroupDirs(dir, only string) ([]string, error) {
	if _, err := os.Stat(filepath.Join(dir, datadir.Log)); err == nil {
		return []string{dir}, nil
	}
	var out []string
	for _, below := range []string{".", datadir.GroupDirPrefix + "*"} {
		// The pattern is valid.
		found, _ := fs.Glob(os.DirFS(dir), path.Join(below, datadir.Groups, "*"))
		for _, g := range found {
			if strings.Contains(g, ".before-") { // restore --force has moved it aside
				continue
			}
			g = filepath.Join(dir, g)
			if info, err := os.Stat(g); err == nil && info.IsDir() && (only == "" || info.Name() == only) {
				out = append(out, g)
			}
		}
	}
	logless := func(g string) bool { // true if the node is a witness of the group
		_, log := os.Stat(filepath.Join(g, datadir.Log))
		_, state := os.Stat(filepath.Join(g, datadir.State))
		_, diverged := os.Stat(filepath.Join(g, datadir.Diverged)) // every data node creates it
		return errors.Is(log, fs.ErrNotExist) && errors.Is(state, fs.ErrNotExist) &&
			errors.Is(diverged, fs.ErrNotExist)
	}
	if len(out) > 0 {
		if out = slices.DeleteFunc(out, logless); len(out) == 0 {
			return nil, fmt.Errorf("%s has no log or state in any group, as on a witness: name the directory of a data node", dir)
		}
	}
	if len(out) > 0 {
		return out, nil
	}
	if _, err := os.ReadDir(filepath.Join(dir, datadir.Groups)); err != nil && only == "" {
		return nil, fmt.Errorf("%s is not a repld data directory: %w", dir, err)
	}
	return nil, errors.New(strings.TrimSpace(dir + " holds no group " + only))
}

func verifyGroup(ctx context.Context, dir string, o Options) GroupReport {
	g := GroupReport{Group: filepath.Base(dir)}
	verifyEpochFile(&g, dir)
	verifyEntries(&g, dir, datadir.OfGroup)
	state, haveState := verifyState(ctx, &g, dir, o.reportBytes)
	verifyLog(ctx, &g, dir, state, haveState, !o.NoReplay)
	verifyMissingState(&g, dir)
	verifyIncomingState(&g, dir)
	verifyDiverged(&g, dir)
	verifyCheckpoints(ctx, &g, dir)
	return g
}

func verifyIdentity(g *GroupReport, dir string) {
	who, err := datadir.CheckIdentity(vfs.Default, dir)
	if errors.Is(err, fs.ErrNotExist) && !hasRun(dir) {
		g.addCheck("identity", VerdictSkipped, "no identity file: no node has run here")
		return
	}
	if err != nil {
		g.fault("identity", err)
		return
	}
	g.addCheck("identity", VerdictOK, "%s", who)
}

// hasRun reports whether a node may have opened a data directory.
func hasRun(dir string) bool {
	found, err := durable.Exists(vfs.Default, filepath.Join(dir, datadir.Events))
	return found || err != nil
}

// verifyEpochFile checks an in-memory copy of the epoch file, because opening the file would repair
// it.
func verifyEpochFile(g *GroupReport, dir string) {
	text, err := os.ReadFile(filepath.Join(dir, datadir.Epoch))
	if err != nil {
		g.fault("epoch", err)
		return
	}
	mem := vfs.NewMem()
	f, err := mem.Create("epoch", vfs.WriteCategoryUnspecified)
	if err == nil {
		_, err = f.Write(text)
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		g.fault("epoch", err)
		return
	}
	slots, rec, err := failover.OpenSlots(failover.StateFileOptions{FS: mem, Dir: "/"})
	if err != nil {
		g.fault("epoch", err)
		return
	}
	defer slots.Close()
	if len(rec.Bad) > 0 {
		g.fault("epoch", errors.Join(rec.Bad...))
		return
	}
	s := slots.State()
	g.addCheck("epoch", VerdictOK, "epoch %d held by %s, sync set %s, voter %v", s.Epoch(), cmp.Or(s.Holder(), "-"), s.Sync(), s.Voter)
}

func verifyState(ctx context.Context, g *GroupReport, dir string, progress func(done, total int64)) (kv.Digest, bool) {
	path := filepath.Join(dir, datadir.State)
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return kv.Digest{}, false // see verifyMissingState
	}
	start := time.Now()
	rep, err := kv.VerifyDir(ctx, vfs.Default, path, progress)
	g.State = rep.Position
	for _, p := range rep.Problems {
		g.addCheck("state", VerdictDamaged, "%s", p)
	}
	if err != nil {
		if len(rep.Problems) == 0 {
			g.fault("state", err)
		}
		return kv.Digest{}, false
	}
	d := rep.Digest
	g.addCheck("state", VerdictOK, "%s, %.1f s", formatStateReport(rep, false), time.Since(start).Seconds())
	return d, true
}

// verifyMissingState checks that a start could replace a state that is missing. The log must have
// been verified.
func verifyMissingState(g *GroupReport, dir string) {
	if _, err := os.Stat(filepath.Join(dir, datadir.State)); !errors.Is(err, fs.ErrNotExist) {
		return
	}
	if err := store.CheckWithoutState(vfs.Default, dir, g.Start.LSN); err != nil {
		g.fault("state", err)
		return
	}
	g.addCheck("state", VerdictSkipped, "there is none yet; the next start builds it")
}

func verifyIncomingState(g *GroupReport, dir string) {
	path := filepath.Join(dir, datadir.NewState)
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return
	}
	m, err := snapshot.ReadManifest(vfs.Default, path)
	if err == nil {
		err = snapshot.Check(vfs.Default, path, m)
	}
	if err != nil {
		g.fault("snapshot", err)
		return
	}
	g.addCheck("snapshot", VerdictOK, "%s at %s waits for installation, %d files, %s", m.ID, m.Position, len(m.Files),
		bytesize.Format(m.Bytes()))
}

// verifyDiverged reads every quarantined frame.
func verifyDiverged(g *GroupReport, dir string) {
	all, err := wal.ListDiverged(vfs.Default, filepath.Join(dir, datadir.Diverged))
	if errors.Is(err, fs.ErrNotExist) || (err == nil && len(all) == 0) {
		return
	}
	if err != nil {
		g.fault("diverged", err)
		return
	}
	for _, d := range all {
		if err := wal.WalkDiverged(vfs.Default, d.Path, func(*wal.Frame) error { return nil }); err != nil {
			g.fault("diverged", fmt.Errorf("%s: %w", filepath.Base(d.Path), err))
			continue
		}
		g.addCheck("diverged", VerdictOK, "%s: LSN %d to %d, %s", filepath.Base(d.Path), d.From.LSN+1, d.To.LSN,
			plural.Count(d.Records, "record"))
	}
}

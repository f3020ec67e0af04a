package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/archive"
	"repld/internal/base/bytesize"
	"repld/internal/kv"
	"repld/snapshot"
)

// verifyCopy verifies an archive, a checkpoint or a bare state, and reports whether what is one of
// those. It recognizes them as follows:
//
//	file://… or s3://…            an archive: all backup objects and all archived log
//	DIR/CLUSTER/GROUP/about.json  an archive, given by its directory
//	DIR/snapshot.json             a checkpoint or snapshot: file hashes, then the state
//	DIR/marker.manifest…          a bare state
//	DIR/groups, DIR/wal           a node's or group's data directory, left to verifyDir
func (a *app) verifyCopy(ctx context.Context, what string, f archiveFlags) (bool, error) {
	if strings.Contains(what, "://") {
		f.url = what
		return true, a.verifyArchives(ctx, f)
	}
	has := func(pattern string) bool {
		found, err := filepath.Glob(filepath.Join(what, pattern))
		return err == nil && len(found) > 0
	}
	switch {
	case has(snapshot.ManifestName), has("marker.manifest.*"):
		g := groupReport{Group: filepath.Base(what)}
		verifyStateCopy(ctx, &g, what)
		return true, a.emitDirReport(dirReport{Dir: what, Groups: []groupReport{g}})
	case has(filepath.Join("*", "*", "about.json")), has(filepath.Join("*", "*", "backups")):
		abs, err := filepath.Abs(what)
		if err != nil {
			return true, err
		}
		f.url = "file://" + abs
		return true, a.verifyArchives(ctx, f)
	}
	return false, nil
}

// verifyStateCopy checks a directory that holds a state and, perhaps, the manifest of its files.
func verifyStateCopy(ctx context.Context, g *groupReport, dir string) {
	m, err := snapshot.ReadManifest(vfs.Default, dir)
	manifest := err == nil
	switch {
	case manifest:
		if err := snapshot.Check(vfs.Default, dir, m); err != nil {
			g.fault("manifest", err)
			return
		}
		g.addCheck("manifest", verdictOK, "%s at %s of cluster %s, group %s: %d files, %s, all hashes match", m.ID, m.Position, m.Cluster, m.Group, len(m.Files), bytesize.Format(m.Bytes()))
	case errors.Is(err, fs.ErrNotExist):
		g.addCheck("manifest", verdictSkipped, "no manifest: tables are verified by their block checksums")
	default:
		g.fault("manifest", err)
		return
	}
	rep, err := kv.VerifyDir(ctx, vfs.Default, dir, nil)
	g.State = rep.Position
	for _, p := range rep.Problems {
		g.addCheck("state", verdictDamaged, "%s", p)
	}
	switch {
	case err != nil && len(rep.Problems) == 0:
		g.fault("state", err)
	case err == nil && manifest && rep.Position != m.Position:
		g.addCheck("state", verdictDamaged, "it is at %s, its manifest says %s", rep.Position, m.Position)
	case err == nil:
		g.addCheck("state", verdictOK, "%s", formatStateReport(rep, manifest))
	}
}

func formatStateReport(rep kv.VerifyReport, manifest bool) string {
	d := rep.Digest
	text := fmt.Sprintf("applied up to %s, %d keys (%d expire), %d files of %s, %d rows of %s, digest %s", d.Position, rep.Keys, rep.Expiring,
		rep.Tables, bytesize.Format(rep.TableBytes), d.Rows, bytesize.Format(d.Bytes), d.Hash)
	if len(rep.Ignored) > 0 && !manifest {
		text += "; ignored, not part of the state: " + strings.Join(rep.Ignored, ", ")
	}
	return text
}

// emitDirReport prints a report and returns an error that carries its exit code.
func (a *app) emitDirReport(r dirReport) error {
	r.OK = dirReportExitCode(r) == exitOK
	if err := a.emit(r, func(w io.Writer) { printDirReport(w, r) }); err != nil {
		return err
	}
	return exitSilently(dirReportExitCode(r))
}

// verifyArchives verifies all archives at a URL, or only those of f.cluster if it is set.
func (a *app) verifyArchives(ctx context.Context, f archiveFlags) error {
	ctx, cancel := a.withTimeout(ctx)
	defer cancel()
	if path, local := strings.CutPrefix(f.url, "file://"); local {
		if _, err := os.Stat(path); err != nil {
			return err // opening the store would create its directory
		}
	}
	all := []archive.Location{{Cluster: f.cluster, Group: a.group}}
	if f.cluster == "" || a.group == "" {
		var err error
		if all, err = archive.Find(ctx, f.url, f.cluster); err != nil {
			return err
		}
	}
	r := dirReport{Dir: f.url}
	for _, p := range all {
		g := groupReport{Group: p.Cluster + "/" + p.Group}
		if err := a.verifyArchive(ctx, &g, f, p); err != nil {
			return err
		}
		r.Groups = append(r.Groups, g)
	}
	return a.emitDirReport(r)
}

func (a *app) verifyArchive(ctx context.Context, g *groupReport, f archiveFlags, p archive.Location) error {
	ar, err := archive.Open(ctx, archive.Options{URL: f.url, KeyFile: f.keyFile, Cluster: p.Cluster, Group: p.Group})
	if errors.Is(err, archive.ErrDamaged) || errors.Is(err, archive.ErrVersion) {
		g.fault("archive", err)
		return nil
	}
	if err != nil {
		return err
	}
	rep, err := a.checkArchive(ctx, ar, true)
	if err != nil {
		return err
	}
	for _, text := range rep.Problems {
		g.addCheck("archive", verdictDamaged, "%s", text)
	}
	if len(rep.Problems) == 0 {
		g.addCheck("archive", verdictOK, "%d backups with %d objects, %s; %d log chunks; any point from LSN %d to LSN %d can be restored", rep.Backups, rep.Objects, bytesize.Format(rep.Bytes), rep.Chunks, rep.From.LSN, rep.To.LSN)
	}
	return nil
}

// verifyCheckpoints checks every copy of the state that the group's directory keeps with a
// manifest.
func verifyCheckpoints(ctx context.Context, g *groupReport, dir string) {
	found, err := filepath.Glob(filepath.Join(dir, "*", "*", snapshot.ManifestName))
	if err != nil {
		return // Glob fails only for a malformed pattern
	}
	for _, path := range found {
		copyDir := filepath.Dir(path)
		rel, _ := filepath.Rel(dir, copyDir) // it was found below dir
		if _, err := os.Stat(copyDir); err != nil {
			continue // removed meanwhile
		}
		if base := filepath.Base(copyDir); base == "making" || strings.HasPrefix(base, "gone-") {
			continue // a checkpoint that is being created or deleted
		}
		var c groupReport
		verifyStateCopy(ctx, &c, copyDir)
		for _, x := range c.Checks {
			g.addCheck(rel+" "+x.What, x.Verdict, "%s", x.Detail)
		}
	}
}

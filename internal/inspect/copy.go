package inspect

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/bytesize"
	"repld/internal/base/plural"
	"repld/internal/kv"
	"repld/snapshot"
)

// verifyStateCopy checks a directory that holds a state and, perhaps, the manifest of its files.
func verifyStateCopy(ctx context.Context, g *GroupReport, dir string) {
	m, err := snapshot.ReadManifest(vfs.Default, dir)
	manifest := err == nil
	switch {
	case manifest:
		if err := snapshot.Check(vfs.Default, dir, m); err != nil {
			g.fault("manifest", err)
			return
		}
		g.addCheck("manifest", VerdictOK, "%s at %s of cluster %s, group %s: %d files, %s, all hashes match", m.ID,
			m.Position, m.Cluster, m.Group, len(m.Files), bytesize.Format(m.Bytes()))
	case errors.Is(err, fs.ErrNotExist):
		g.addCheck("manifest", VerdictSkipped, "no manifest: tables are verified by their block checksums")
	default:
		g.fault("manifest", err)
		return
	}
	rep, err := kv.VerifyDir(ctx, vfs.Default, dir, nil)
	g.State = rep.Position
	for _, p := range rep.Problems {
		g.addCheck("state", VerdictDamaged, "%s", p)
	}
	switch {
	case err != nil && len(rep.Problems) == 0:
		g.fault("state", err)
	case err == nil && manifest && rep.Position != m.Position:
		g.addCheck("state", VerdictDamaged, "it is at %s, its manifest says %s", rep.Position, m.Position)
	case err == nil:
		g.addCheck("state", VerdictOK, "%s", formatStateReport(rep, manifest))
	}
}

func formatStateReport(rep kv.VerifyReport, manifest bool) string {
	d := rep.Digest
	text := fmt.Sprintf("applied up to %s, %s (%d expire), %s of %s, %s of %s, digest %s",
		d.Position, plural.Count(rep.Keys, "key"), rep.Expiring,
		plural.Count(rep.Tables, "file"), bytesize.Format(rep.TableBytes),
		plural.Count(d.Rows, "row"), bytesize.Format(d.Bytes), d.Hash)
	if len(rep.Ignored) > 0 && !manifest {
		text += "; ignored, not part of the state: " + strings.Join(rep.Ignored, ", ")
	}
	return text
}

// verifyCheckpoints checks every copy of the state that the group's directory keeps with a
// manifest.
func verifyCheckpoints(ctx context.Context, g *GroupReport, dir string) {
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
		var c GroupReport
		verifyStateCopy(ctx, &c, copyDir)
		for _, x := range c.Checks {
			g.addCheck(rel+" "+x.What, x.Verdict, "%s", x.Detail)
		}
	}
}

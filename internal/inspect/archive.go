package inspect

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"repld/internal/archive"
	"repld/internal/base/bytesize"
	"repld/internal/base/plural"
	"repld/internal/operate/admin"
	"repld/wal"
)

// verifyArchives verifies all archives at a URL, or those that o selects.
func verifyArchives(ctx context.Context, url string, o Options) (r Report, err error) {
	if path, local := strings.CutPrefix(url, "file://"); local {
		if _, err := os.Stat(path); err != nil {
			return r, err // opening the store would create its directory
		}
	}
	all := []archive.Location{{Cluster: o.Cluster, Group: o.Group}}
	if o.Cluster == "" || o.Group == "" {
		if all, err = archive.Find(ctx, url, o.Cluster); err != nil {
			return r, err
		}
	}
	var reports []GroupReport
	for _, p := range all {
		g := GroupReport{Group: p.Cluster + "/" + p.Group}
		if err := verifyArchive(ctx, &g, url, o, p); err != nil {
			return r, err
		}
		reports = append(reports, g)
	}
	return newReport(url, reports...), nil
}

func verifyArchive(ctx context.Context, g *GroupReport, url string, o Options, p archive.Location) error {
	ar, err := archive.Open(ctx, archive.Options{URL: url, KeyFile: o.KeyFile, Cluster: p.Cluster, Group: p.Group})
	if errors.Is(err, archive.ErrDamaged) || errors.Is(err, archive.ErrVersion) {
		g.fault("archive", err)
		return nil
	}
	if err != nil {
		return err
	}
	rep, err := CheckArchive(ctx, ar, true, o.Progress)
	if err != nil {
		return err
	}
	for _, text := range rep.Problems {
		g.addCheck("archive", VerdictDamaged, "%s", text)
	}
	if len(rep.Problems) == 0 {
		g.addCheck("archive", VerdictOK,
			"%s with %s, %s; %s; any point from LSN %d to LSN %d can be restored",
			plural.Count(rep.Backups, "backup"), plural.Count(rep.Objects, "object"),
			bytesize.Format(rep.Bytes), plural.Count(rep.Chunks, "log chunk"),
			rep.From.LSN, rep.To.LSN)
	}
	return nil
}

// CheckArchive is like [archive.Archive.Check], but returns damage only in the report.
func CheckArchive(ctx context.Context, ar *archive.Archive, deep bool, progress func(archive.Progress)) (archive.CheckReport, error) {
	rep, err := ar.Check(ctx, deep, progress)
	if errors.Is(err, archive.ErrDamaged) {
		return rep, nil
	}
	return rep, err
}

// BackupCheck is the result of checking the archive for one group.
type BackupCheck struct {
	archive.CheckReport
	Group    string `json:"group"`
	Compared bool   `json:"compared"` // the archive was compared with the running cluster
}

// CompareWithCluster adds the problems that only a running cluster can know of: an archive that is
// consistent in itself may be stale, or belong to an earlier cluster. Take the status before the
// archive is checked, so that the check sees all that the nodes have archived.
func (g *BackupCheck) CompareWithCluster(st admin.ClusterStatus) {
	for _, n := range st.Nodes {
		if n.Archive != nil && n.Archive.Archives {
			g.compareWithNode(n.Node, n.Epoch, *n.Archive)
		}
	}
	if st.Active != "" && !g.Compared {
		g.Compared = true
		g.Problems = append(g.Problems, fmt.Sprintf(
			"no running node archives the writes of %s: check archive.url and archive.role with replctl doctor", st.Active))
	}
}

func (g *BackupCheck) compareWithNode(node string, epoch wal.Epoch, s admin.ArchiveStatus) {
	g.Compared = true
	switch {
	case s.Error != "":
		g.Problems = append(g.Problems, fmt.Sprintf("node %s cannot archive the current history: %s", node, s.Error))
	case g.To.Epoch > epoch && epoch > 0:
		g.Problems = append(g.Problems, fmt.Sprintf("a restore would end at %s, but node %s is in epoch %d: "+
			"unless there was a failover just now, a copy of a node writes to this archive", g.To, node, epoch))
	case s.Archived.Ahead(g.To):
		g.Problems = append(g.Problems, fmt.Sprintf(
			"a restore would end at %s, but node %s is past %s: run replctl backup create", g.To, node, s.Archived))
	}
}

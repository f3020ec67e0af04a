package main

import (
	"fmt"
	"io"
	"time"

	"repld/internal/base/bytesize"
	"repld/internal/operate/admin"
	"repld/internal/operate/escape"
	"repld/wal"
)

// recoveryText prints the status lines for holds, log archiving, backups, seeding and checkpoints.
func recoveryText(w io.Writer, st admin.ClusterStatus) {
	for _, n := range st.Nodes {
		if h := n.Hold; h != nil {
			fmt.Fprintf(w, "hold: replay on %s is paused since %s%s\n", n.Node, h.Since.UTC().Format(time.RFC3339), reasonSuffix(h.Reason))
		}
	}
	for _, n := range st.Nodes {
		if n.Archive != nil && n.Archive.Archives {
			fmt.Fprintf(w, "archive: %s\n", archiveText(n.Node, *n.Archive, highestCommitted(st)))
		}
	}
	if b := st.LastBackup(); !b.Created.IsZero() {
		why := ""
		if b.Early {
			why = ", early because of heavy writes"
		}
		fmt.Fprintf(w, "backup: the newest is at LSN %d, taken by %s at %s%s\n", b.LSN, escape.Line(b.Node), b.Created.UTC().Format(time.RFC3339), why)
	}
	for _, n := range st.Nodes {
		if s := n.Seed; s != nil {
			fmt.Fprintf(w, "seed: %s\n", seedText(n.Node, *s))
		}
	}
	for _, n := range st.Nodes {
		if c := n.Checkpoints; c != nil && c.Count > 0 {
			fmt.Fprintf(w, "checkpoints: %s has %d, the newest at LSN %d, created %s; they use %s of additional disk space\n", n.Node, c.Count, c.Newest.LSN, c.Created.UTC().Format(time.RFC3339), bytesize.Format(c.Extra))
		}
	}
}

// seedText describes in one line where a node's state came from.
func seedText(node string, s admin.SeedStatus) string {
	if s.Running {
		return fmt.Sprintf("%s is being seeded from the archive: %s of %s", node, bytesize.Format(s.Bytes), bytesize.Format(s.Total))
	}
	var text string
	switch {
	case s.From == "":
		return node + ": " + s.Note
	case s.Archived > 0:
		text = fmt.Sprintf("%s received its state at LSN %d (%s) and the log up to LSN %d from the archive", node, s.Position.LSN, s.Snapshot, s.Archived)
	default:
		text = fmt.Sprintf("%s received its state at LSN %d (%s) from %s", node, s.Position.LSN, s.Snapshot, seedSourceText(s.From))
		if s.From == s.Snapshot {
			text = fmt.Sprintf("%s received its state at LSN %d from a %s", node, s.Position.LSN, s.From)
		}
	}
	if s.Note != "" {
		text += "; " + s.Note
	}
	return text
}

// seedSourceText names where a state comes from: a node, or the archive.
func seedSourceText(from string) string {
	if from == "archive" {
		return "the archive"
	}
	return from
}

func reasonSuffix(reason string) string {
	if reason == "" {
		return ""
	}
	return ": " + escape.Line(reason)
}

// highestCommitted returns the group's commit LSN. A node measures its own lag against what it has
// received, which is less if it is cut off from the active.
func highestCommitted(st admin.ClusterStatus) (lsn wal.LSN) {
	for _, n := range st.Nodes {
		lsn = max(lsn, n.Committed)
	}
	return lsn
}

// archiveText describes a node's archiving progress in one line.
func archiveText(node string, a admin.ArchiveStatus, committed wal.LSN) string {
	if a.Archived.LSN == 0 && a.Error == "" && a.Gap == 0 && a.LagRecords == 0 {
		// The archive need not be empty: a new archiver has yet to read its position.
		return fmt.Sprintf("%s is starting to archive to %s", node, a.URL)
	}
	text := fmt.Sprintf("%s has archived up to LSN %d to %s", node, a.Archived.LSN, a.URL)
	missing := uint64(committed - min(a.Archived.LSN, committed))
	switch {
	case a.Error != "":
		text += fmt.Sprintf("; FAILING since %s", a.Since.UTC().Format(time.RFC3339))
	case a.LagRecords > 0:
		text += fmt.Sprintf("; %d rec, %.1f s behind", max(a.LagRecords, missing), a.LagSeconds)
	case missing > 0:
		text += fmt.Sprintf("; %d rec behind", missing)
	default:
		text += "; up to date"
	}
	if a.Gap != 0 {
		text += fmt.Sprintf("; the archive has a gap up to LSN %d until the next backup", a.Gap)
	}
	return text
}

package archive

import (
	"context"
	"fmt"
	"slices"
)

// The notes of automatic backups.
const (
	NoteScheduled = "scheduled"
	NoteEarly     = "after heavy writes"
	NoteAfterGap  = "after a gap in the log"
	NoteRestored  = "after a restore"
	NotePurged    = "after a purge"
)

// IsManual reports whether a person has taken the backup, and has not left it to the schedule by
// giving it [NoteScheduled].
func (b Backup) IsManual() bool {
	automatic := []string{NoteScheduled, NoteEarly, NoteAfterGap, NoteRestored, NotePurged}
	return !slices.Contains(automatic, b.Note)
}

// outlivesLog reports whether [RetentionPolicy.KeepManual] explains why the log begins after b.
func (b Backup) outlivesLog(chunks []Chunk, notes Notes) bool {
	continues := func(c Chunk) bool { return c.First <= b.Position.LSN+1 }
	return b.IsManual() && !notes.Protected[b.ID] && !slices.ContainsFunc(chunks, continues)
}

// checkHasLog refuses the protection of a manual backup whose log has expired.
func (a *Archive) checkHasLog(ctx context.Context, b, newest Backup) error {
	if b.ID == newest.ID || !b.IsManual() {
		return nil
	}
	chunks, err := a.Chunks(ctx)
	if err != nil || len(chunks) == 0 || !b.outlivesLog(chunks, Notes{}) {
		return err
	}
	return fmt.Errorf("the log after backup %s has expired; the backup itself stays without protection, "+
		"and --to-lsn %d restores it", b.ID, b.Position.LSN)
}

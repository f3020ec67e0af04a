package group

import (
	"log/slog"
	"sync/atomic"

	"repld/internal/group/alarms"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/wal"
)

// divergedTracker tracks the highest log position that this node has quarantined (R9), and reports
// each newly quarantined range to the operator.
type divergedTracker struct {
	alarms *alarms.Registry
	events *events.Log
	logger *slog.Logger
	end    atomic.Pointer[wal.Position] // reported as failover.Answer.SetAside
}

// alarmDivergedNoSpace is raised while there is not enough disk space to quarantine records that
// are not in the new history.
const alarmDivergedNoSpace = "diverged-no-room"

// onDiverged is called after a range of the log has been quarantined.
func (a *divergedTracker) onDiverged(d wal.Diverged) {
	a.alarms.Clear(alarmDivergedNoSpace)
	a.recordHighestEnd(d)
	a.logger.Warn("quarantined records that are not in the new history", "path", d.Path, "from", d.From, "to", d.To, "records", d.Records)
	a.events.Record(events.Diverged, "diverged log records quarantined", slog.Uint64("from", uint64(d.From.LSN+1)), slog.Uint64("to", uint64(d.To.LSN)),
		slog.Uint64("records", d.Records), slog.String("path", d.Path), slog.String("reason", d.Reason))
}

// recordHighestEnd records the highest end position of the quarantined ranges. After a restart, it
// is recovered from diverged/. Without those files this node may look as if it had been restored
// from an older copy, and its log is not trusted until it has followed an active.
func (a *divergedTracker) recordHighestEnd(pieces ...wal.Diverged) {
	end := admin.ValueOrZero(a.end.Load())
	for _, d := range pieces {
		if d.To.Ahead(end) {
			end = d.To
		}
	}
	a.end.Store(&end)
}

// rewindForTruncation prepares the removal of the log after to. The log gets shorter several syncs
// before onDiverged is called, and would meanwhile look like an older copy (R11). Reporting its
// present end hides no loss, because it excuses only positions that this node still has.
func (g *builder) rewindForTruncation(to wal.Position) (applied wal.Position, err error) {
	g.divergedTracker.recordHighestEnd(wal.Diverged{To: g.Log.Durable()})
	return g.Store.Rewind(to)
}

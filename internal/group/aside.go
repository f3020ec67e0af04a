package group

import (
	"log/slog"
	"sync/atomic"

	"repld/internal/group/alarms"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/wal"
)

// aside knows how far the records reach that this node has set aside (R9), and tells people of each new piece.
type aside struct {
	alarms *alarms.Board
	events *events.Log
	logger *slog.Logger
	end    atomic.Pointer[wal.Position] // failover.Answer.SetAside
}

// alarmAside is raised while there is no room for a copy of records that the new history does not have.
const alarmAside = "diverged-no-room"

// diverged is called when a piece of the log was saved.
func (a *aside) diverged(d wal.Diverged) {
	a.alarms.Clear(alarmAside)
	a.note(d)
	a.logger.Warn("quarantined records that are not in the new history", "path", d.Path, "from", d.From, "to", d.To, "records", d.Records)
	a.events.Record(events.Diverged, "diverged log records quarantined", slog.Uint64("from", uint64(d.From.LSN+1)), slog.Uint64("to", uint64(d.To.LSN)),
		slog.Uint64("records", d.Records), slog.String("path", d.Path), slog.String("reason", d.Reason))
}

// note remembers the most advanced end that was set aside. The pieces in diverged/ say it after a restart; without them this node may look like an older copy of itself, and does not count until
// it has followed an active.
func (a *aside) note(pieces ...wal.Diverged) {
	end := admin.Value(a.end.Load())
	for _, d := range pieces {
		if d.To.Ahead(end) {
			end = d.To
		}
	}
	a.end.Store(&end)
}

package repair

import (
	"fmt"
	"log/slog"
	"sync/atomic"

	"repld/internal/group/alarms"
	"repld/wal"
)

const AlarmLog = "log-repaired"

// Counter counts and reports the log regions that were repaired at startup or by the scrub. Its
// alarm stays raised until a restart, because a disk that has lost data is likely to do so again.
type Counter struct {
	alarms *alarms.Registry
	logger *slog.Logger
	n      atomic.Uint64
}

func NewCounter(a *alarms.Registry, logger *slog.Logger) *Counter {
	return &Counter{alarms: a, logger: logger}
}

// Count returns the number of repairs since the process started.
func (r *Counter) Count() uint64 { return r.n.Load() }

// record counts a repair, logs the peer that supplied the data, and raises the alarm.
func (r *Counter) record(hole wal.Hole, peer string) {
	r.n.Add(1)
	r.logger.Warn("damaged log repaired", "hole", hole.String(), "found", hole.Found, "peer", peer)
	r.raiseAlarm(fmt.Sprintf("the log was damaged and has been repaired (%s); check the disk", hole))
}

func (r *Counter) raiseAlarm(text string) { r.alarms.Raise(AlarmLog, text) }

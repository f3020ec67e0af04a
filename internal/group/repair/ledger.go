package repair

import (
	"fmt"
	"log/slog"
	"sync/atomic"

	"repld/internal/group/alarms"
	"repld/wal"
)

const AlarmLog = "log-repaired"

// Ledger counts the places of the log that were repaired, at start or by the scrub, and tells of them. The alarm stays until the node is started again: a disk that lost something once will do it again.
type Ledger struct {
	alarms *alarms.Board
	logger *slog.Logger
	n      atomic.Uint64
}

func NewLedger(a *alarms.Board, logger *slog.Logger) *Ledger {
	return &Ledger{alarms: a, logger: logger}
}

// Count is how many there were since the start.
func (r *Ledger) Count() uint64 { return r.n.Load() }

// repaired says what was repaired, and with whose help.
func (r *Ledger) repaired(hole wal.Hole, peer string) {
	r.n.Add(1)
	r.logger.Warn("damaged log repaired", "hole", hole.String(), "found", hole.Found, "peer", peer)
	r.raise(fmt.Sprintf("the log was damaged and has been repaired (%s); check the disk", hole))
}

func (r *Ledger) raise(text string) { r.alarms.Raise(AlarmLog, text) }

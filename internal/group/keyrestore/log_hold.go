package keyrestore

import (
	"sync"
	"time"

	"repld/internal/group/store"
	"repld/wal"
)

// resumeTime is how long a node without an archive keeps the log of a plan, an unfinished run, or
// one that may be undone.
const resumeTime = time.Hour

// logHold is the log that the latest request needs. Without an archive, that is all since its base,
// or its own writes would trim what a later attempt has to replay.
type logHold struct {
	mu    sync.Mutex
	need  store.SalvageNeed
	held  bool
	until time.Time // zero while the request runs
}

// keepAfter keeps the records after lsn, until release is called.
func (h *logHold) keepAfter(lsn wal.LSN) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.isHeldLocked() {
		h.need.Bytes = 0
	}
	h.need.After = lsn
	h.held = true
	h.until = time.Time{}
}

// addWritten makes room for the request's own writes.
func (h *logHold) addWritten(bytes int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.need.Bytes += int64(bytes)
}

// release ends the hold after a delay.
func (h *logHold) release(delay time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.until = time.Now().Add(delay)
}

func (h *logHold) isHeldLocked() bool {
	return h.held && (h.until.IsZero() || time.Now().Before(h.until))
}

// NeededLog is for [store.Store.RetainLogForSalvage].
func (s *Service) NeededLog() (store.SalvageNeed, bool) {
	s.hold.mu.Lock()
	defer s.hold.mu.Unlock()
	return s.hold.need, s.hold.isHeldLocked()
}

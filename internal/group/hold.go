package group

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/durable"
	"repld/internal/group/alarms"
	"repld/internal/group/store"
	"repld/internal/operate/admin"
	"repld/wal"
)

// applyHold freezes a standby's state at an operator's request. The standby still receives, syncs
// and acknowledges the log, but applies nothing. The hold is stored in a file, so that a crash
// cannot destroy the last good state while the operator decides how to recover from a mistake.
type applyHold struct {
	node   string
	fs     vfs.FS
	dir    string // group directory
	store  *store.Store
	active func() bool
	// promoting reports whether this node has been granted an epoch that it has yet to open.
	promoting func() bool
	alarms    *alarms.Registry
	logger    *slog.Logger

	stopSnapshot func() error // ends a transfer that the store would refuse to install

	// write serializes changes of the file. Readers, such as heartbeats, do not take it and so
	// never wait for the disk.
	write sync.Mutex
	since atomic.Pointer[admin.ReplayHold] // nil while not held

	// stalledIn is the epoch whose active this node can follow only with a new state, or 0.
	stalledIn atomic.Uint64
}

const alarmHeld = "held"

func (h *applyHold) path() string { return h.fs.PathJoin(h.dir, store.HoldFile) }

// open restores the hold of an earlier process. A file that cannot be parsed also counts as a hold,
// because it exists only if one was requested.
func (h *applyHold) open() error {
	b, err := durable.ReadFile(h.fs, h.path(), 64<<10)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	said := admin.ReplayHold{}
	if err := json.Unmarshal(b, &said); err != nil {
		said.Reason = "reason unknown: the hold file is damaged"
	}
	h.stopApplier(said)
	return nil
}

// stopApplier pauses the applier and raises the alarm. It does not write the file.
func (h *applyHold) stopApplier(info admin.ReplayHold) {
	h.since.Store(&info)
	h.store.Applier.SetPaused(true)
	h.alarms.Raise(alarmHeld, fmt.Sprintf("%s is held since %s (%s): it applies no records, and its log grows until "+
		"you run replctl release or replctl promote", h.node, info.Since.UTC().Format(time.RFC3339), info.Reason))
}

// onStateKept records that the hold has prevented a replacement of the state, without which this
// node cannot follow the active of epoch.
func (h *applyHold) onStateKept(epoch wal.Epoch) {
	if !h.write.TryLock() {
		return // a hold that is beginning waits for this stream; the next one reports again
	}
	defer h.write.Unlock()
	if info := h.Info(); info != nil {
		h.stalledIn.Store(uint64(epoch))
		h.alarms.Raise(alarmHeld,
			fmt.Sprintf("%s is held since %s (%s) and receives no records, because only a snapshot can bring it up to date: "+
				"it keeps its state until you run replctl release or replctl promote", h.node,
				info.Since.UTC().Format(time.RFC3339), info.Reason))
	}
}

// stalled reports whether a log stream in epoch would only make the active offer a snapshot again.
func (h *applyHold) stalled(epoch wal.Epoch) bool {
	return epoch != 0 && h.stalledIn.Load() == uint64(epoch)
}

// Info returns the start time and reason of the hold, or nil if the node is not on hold.
func (h *applyHold) Info() *admin.ReplayHold {
	return h.since.Load()
}

// Begin pauses the applier and then persists the hold and the state. It is idempotent.
func (h *applyHold) Begin(reason string) error {
	if h.active() {
		return &admin.Error{
			Code: admin.CodeUsage,
			Message: fmt.Sprintf("node %s is the active and must apply every write that it acknowledges; only a "+
				"standby can be held", h.node),
		}
	}
	h.write.Lock()
	defer h.write.Unlock()
	if h.Info() != nil {
		return nil
	}
	if reason == "" {
		reason = "by hand"
	}
	said := admin.ReplayHold{Since: time.Now().UTC(), Reason: reason}
	// A promotion that is granted its epoch from now on sees the hold, and is refused.
	h.since.Store(&said)
	if h.promoting() || h.active() {
		h.since.Store(nil)
		return admin.RefusedErrorf("node %s is being promoted and applies its whole log, so it cannot be held", h.node)
	}
	h.stopApplier(said)
	stopErr := h.stopSnapshot()
	b, err := json.Marshal(said)
	if err == nil {
		err = durable.ReplaceFile(h.fs, h.path(), b)
	}
	if err == nil {
		err = h.store.FlushHeld()
	}
	if err != nil {
		return fmt.Errorf("the node is held, but the hold could not be saved and will not survive a restart: %w", err)
	}
	h.logger.Warn("hold started: log replay is paused", "applied", h.store.State.Applied(), "reason", reason)
	return stopErr
}

// Release removes the hold file and then resumes the applier.
func (h *applyHold) Release() error {
	h.write.Lock()
	defer h.write.Unlock()
	err := h.fs.Remove(h.path())
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("release: %w", err)
	}
	if err := durable.SyncDir(h.fs, h.dir); err != nil {
		return err
	}
	if h.Info() == nil {
		return nil
	}
	h.since.Store(nil)
	h.stalledIn.Store(0)
	h.alarms.Clear(alarmHeld)
	h.store.Applier.SetPaused(false)
	h.logger.Warn("hold released: log replay resumes", "applied", h.store.State.Applied())
	return nil
}

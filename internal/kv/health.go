package kv

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/failpoint"
	"repld/internal/base/maxprocs"
)

// health detects the failures that Pebble does not return as errors, and reports them with a single
// call to OnFatal (R10, R12).
type health struct {
	limit        time.Duration
	logger       *slog.Logger
	onFatal      func(error)
	knownDamaged func() bool // may be nil

	once     sync.Once
	failed   atomic.Pointer[error]
	dead     chan struct{} // closed when failed is set
	stalls   atomic.Uint64
	closing  atomic.Bool   // makes running compactions abort
	parked   chan struct{} // closed once park blocks a goroutine, which may hold Pebble's locks
	parkOnce sync.Once

	flushNoSpace atomic.Bool // the last flush ran out of disk space
	onNoSpace    func()      // called when a compaction runs out of disk space

	written     atomic.Uint64 // see wrote
	erredAt     atomic.Int64  // time of the latest background error, in Unix seconds
	copyWarning sync.Once     // logs once that checkpoints are copied

	mu struct { // never held while calling out; taken inside Pebble's DB.mu
		sync.Mutex
		window     *time.Timer // runs while background errors keep coming
		last       time.Time   // time of the latest background error
		err        error
		errorCount uint64
		slow       time.Time // time of the last slow-disk warning
		closed     bool
	}
}

func newHealth(o Options) *health {
	return &health{
		limit: o.StallLimit, logger: o.Logger, onFatal: o.OnFatal, knownDamaged: o.KnownDamaged,
		onNoSpace: func() {}, dead: make(chan struct{}), parked: make(chan struct{}),
	}
}

// err returns the reason for the failure, or nil if the state is healthy.
func (h *health) err() error {
	if p := h.failed.Load(); p != nil {
		return *p
	}
	return nil
}

func (h *health) fatal(reason error) {
	h.once.Do(func() {
		err := fmt.Errorf("%w: %w", ErrFailed, reason)
		h.failed.Store(&err)
		close(h.dead)
		h.logger.Error("state failed", "error", reason)
		h.onFatal(err)
	})
}

// failAndPark reports a fatal error and blocks the calling Pebble goroutine forever.
func (h *health) failAndPark(reason error) {
	h.fatal(reason)
	h.parkOnce.Do(func() { close(h.parked) })
	select {}
}

// isParked reports whether Pebble must not be called any more, because it might not return.
func (h *health) isParked() bool {
	select {
	case <-h.parked:
		return true
	default:
		return false
	}
}

// wrote counts bytes as progress. After an error they may belong to an endless series of retries.
func (h *health) wrote(n int) {
	if time.Since(time.Unix(h.erredAt.Load(), 0)) > time.Minute {
		h.written.Add(uint64(n))
	}
}

// startStallTimer fails the state if a call into Pebble lasts for limit while nothing is written.
// Under overload a call may wait for longer, and no other node would be faster (R34). The caller
// must stop the timer when the call returns.
func (h *health) startStallTimer(call string, limit time.Duration) *stallTimer {
	g := &stallTimer{progress: &h.written, every: limit / stallSteps, left: stallSteps}
	g.lastProgress = h.written.Load()
	g.onStall = func() {
		h.fatal(h.withCause(fmt.Errorf("%w: %s has lasted more than %v", ErrStalled, call, limit)))
	}
	g.Lock()
	defer g.Unlock()
	g.timer = time.AfterFunc(g.every, g.step)
	return g
}

// withCause adds a recent background error, such as a full disk, to a stall error.
func (h *health) withCause(stall error) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.mu.err == nil || time.Since(h.mu.last) > h.limit/2 {
		return stall
	}
	return fmt.Errorf("%w: %w", stall, h.mu.err)
}

// stallSteps is the number of ticks into which a stall timeout is divided. A process pause
// (SIGSTOP, a frozen VM) counts as a single tick, so it is not mistaken for a stall.
const stallSteps = 8

// stallTimer limits the time that a call spends without progress.
type stallTimer struct {
	sync.Mutex
	timer        *time.Timer
	every        time.Duration // duration of one step
	left         int           // remaining steps; 0 once stopped or fired
	onStall      func()
	progress     *atomic.Uint64 // increases while the call makes progress
	lastProgress uint64         // value of progress at the previous step
}

func (g *stallTimer) step() {
	g.Lock()
	defer g.Unlock()
	if g.left == 0 {
		return
	}
	if g.progress.Load() != g.lastProgress {
		g.lastProgress, g.left = g.progress.Load(), stallSteps
	}
	if g.left--; g.left == 0 {
		g.onStall()
		return
	}
	g.timer.Reset(g.every)
}

// Stop cancels the timer.
func (g *stallTimer) Stop() {
	g.Lock()
	defer g.Unlock()
	g.left = 0
	g.timer.Stop()
}

// backgroundError is called by Pebble, with its locks held, for each failed flush or compaction.
// Pebble retries immediately, so a full disk causes thousands of calls a second.
//
// A transient error is only logged; errors that persist beyond the limit are fatal. The exception
// is a compaction that runs out of disk space. Nothing waits for it, and the node must stay up so
// that keys can be deleted.
func (h *health) backgroundError(err error) {
	if errors.Is(err, errClosing) {
		return
	}
	if pebble.IsCorruptionError(err) {
		h.fatal(fmt.Errorf("%w: %w", ErrCorrupt, damageError{err}))
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.errorCount++
	h.erredAt.Store(time.Now().Unix())
	if errors.Is(err, syscall.ENOSPC) && !h.flushNoSpace.Load() {
		h.onNoSpace()
		return
	}
	h.mu.last = time.Now()
	h.mu.err = err
	if h.mu.window != nil || h.mu.closed {
		return
	}
	h.logger.Warn("state flush or compaction failed", "error", err)
	h.mu.window = time.AfterFunc(h.limit, h.checkPersistentErrors)
}

// flushEnded records the outcome of a flush. A successful flush ends a series of out-of-space
// errors, because a compaction may have filled the disk only briefly.
func (h *health) flushEnded(err error) {
	h.flushNoSpace.Store(errors.Is(err, syscall.ENOSPC))
	h.mu.Lock()
	defer h.mu.Unlock()
	if err == nil && h.mu.window != nil && errors.Is(h.mu.err, syscall.ENOSPC) && h.mu.window.Stop() {
		h.mu.window = nil
		h.logger.Info("state flushes and compactions have recovered")
	}
}

// checkPersistentErrors runs h.limit after the first of a series of background errors. It fails the
// state if the errors continue.
func (h *health) checkPersistentErrors() {
	h.mu.Lock()
	h.mu.window = nil
	err, quiet := h.mu.err, time.Since(h.mu.last)
	closed := h.mu.closed
	h.mu.Unlock()
	switch {
	case closed:
	case quiet > h.limit/2:
		h.logger.Info("state flushes and compactions have recovered", "quiet", quiet)
	default:
		h.fatal(fmt.Errorf("%w: flushes or compactions have been failing for %v: %w", ErrStalled, h.limit, err))
	}
}

// slowDiskLogInterval rate-limits slow-disk warnings. Pebble reports each slow operation every two
// seconds.
const slowDiskLogInterval = 10 * time.Second

// withDiskChecks wraps fs to log disk operations that take more than a fifth of the stall limit.
func (h *health) withDiskChecks(fs vfs.FS) (vfs.FS, io.Closer) {
	return vfs.WithDiskHealthChecks(fs, h.limit/5, nil, h.diskSlow)
}

func (h *health) diskSlow(i vfs.DiskSlowInfo) {
	h.mu.Lock()
	say := h.mu.slow.IsZero() || time.Since(h.mu.slow) >= slowDiskLogInterval
	if say {
		h.mu.slow = time.Now()
	}
	h.mu.Unlock()
	if say {
		h.logger.Warn("state disk is slow", "path", i.Path, "operation", i.OpType.String(), "duration", i.Duration)
	}
}

func (h *health) errorCount() uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.mu.errorCount
}

func (h *health) close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.closed = true
	if h.mu.window != nil {
		h.mu.window.Stop()
	}
}

func newEventListener(h *health) *pebble.EventListener {
	flushed := func() {} // a flush begins and ends on one goroutine, and there is one at a time
	return &pebble.EventListener{
		BackgroundError: h.backgroundError,
		DataCorruption: func(i pebble.DataCorruptionInfo) {
			h.fileDamaged(i.Path, i.Details)
		},
		FlushBegin: func(pebble.FlushInfo) {
			flushed = maxprocs.BeginBusy()
			failpoint.Hit(failpoint.FlushBegin)
		},
		FlushEnd: func(i pebble.FlushInfo) {
			h.flushEnded(i.Err)
			flushed()
			failpoint.Hit(failpoint.FlushEnd)
		},
		ManifestCreated: func(pebble.ManifestCreateInfo) { failpoint.Hit(failpoint.ManifestMade) },
		WriteStallBegin: func(i pebble.WriteStallBeginInfo) {
			h.stalls.Add(1)
			h.logger.Warn("state write stall begins", "reason", i.Reason)
		},
		WriteStallEnd: func() { h.logger.Warn("state write stall ends") },
	}
}

func (h *health) fileDamaged(path string, err error) {
	if h.knownDamaged != nil && h.knownDamaged() {
		return
	}
	h.fatal(fmt.Errorf("%w: file %s: %w", ErrCorrupt, path, damageError{err}))
}

// pebbleLogger adapts pebble.Logger to slog.
type pebbleLogger struct{ h *health }

// Infof implements pebble.Logger.
func (l pebbleLogger) Infof(format string, args ...interface{}) {
	if l.h.logger.Enabled(context.Background(), slog.LevelDebug) {
		l.h.logger.Debug("pebble", "text", fmt.Sprintf(format, args...))
	}
}

// Errorf implements pebble.Logger.
func (l pebbleLogger) Errorf(format string, args ...interface{}) {
	l.h.logger.Error("pebble", "text", fmt.Sprintf(format, args...))
}

// Fatalf implements pebble.Logger. Pebble relies on it not to return: a failed write of the
// MANIFEST leaves its state in memory ahead of the disk. The goroutine is parked, with the locks it
// holds, so nothing more is written (R10); unwinding it would release them.
func (l pebbleLogger) Fatalf(format string, args ...interface{}) {
	l.h.failAndPark(fmt.Errorf("pebble: "+format, args...))
}

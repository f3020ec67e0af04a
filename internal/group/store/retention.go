package store

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"repld/internal/base/chanmutex"
	"repld/wal"
)

// retention trims the head of the log. The log keeps as much history as its budget allows, so that
// a returning standby can catch up from the log instead of a snapshot.
//
// Above the budget, the oldest segments are removed. Segments that a connected standby needs now or
// after its snapshot are kept up to twice the budget, but no further, so that a standby cannot fill
// the disk. A copy that is being seeded has a higher limit, and so has a salvage; see
// seedingLimit and salvageLimit. Records that the state may not have flushed are never removed.
//
// While the disk is full, all segments that no consumer needs are removed, whatever the budget.
// Otherwise the records that delete data would keep the space that writes need to resume. That
// requires knowing what all consumers need; see [Store.TrimEarlyIf].
type retention struct {
	log        *wal.Log
	state      *State
	budget     int64                  // bytes
	needed     func() (wal.LSN, bool) // the first LSN that standbys need, if any does
	truncateMu chanmutex.Mutex        // held while the log is trimmed or the state is rewound
	every      time.Duration
	logger     *slog.Logger
	prompt     bool                      // see Options.TrimPromptly
	lastRead   atomic.Pointer[time.Time] // see Store.NoteLogReader

	seeding        []SeedingConsumer
	oldestSnapshot func() (wal.LSN, bool)
	freeBytes      func() (int64, bool) // of the disk, less what must stay free
	largestState   int64                // bytes, since seeding began

	salvage []func() (SalvageNeed, bool)

	needsKnown func() bool // may be nil
	diskFull   atomic.Bool
	stateBytes atomic.Int64 // as of the last round
	writeRate  atomic.Int64 // moving average of the bytes appended per second

	before struct { // result of needed at the previous trim
		lsn wal.LSN
		ok  bool
	}
}

// promptTrimInterval suits a budget that clients can write several times in a second.
const promptTrimInterval = 50 * time.Millisecond

// run trims until ctx ends. At each tick of check, it also trims a log that exceeds its budget.
func (r *retention) run(ctx context.Context, check <-chan time.Time) error {
	t := time.NewTicker(r.every)
	defer t.Stop()
	r.measureState()
	written, since := r.log.Stats().Bytes, time.Now()
	for {
		select {
		case <-t.C:
			total, now := r.log.Stats().Bytes, time.Now()
			r.measureWrites(total-written, now.Sub(since))
			written, since = total, now
			if err := r.trim(); err != nil {
				r.logger.Warn("failed to trim the log", "error", err)
			}
		case <-check:
			if r.log.Bytes() > r.currentBudget() {
				_ = r.trim() // the next regular trim reports a lasting error
			}
		case <-ctx.Done():
			return nil
		}
	}
}

// readerBudget is the least budget while clients follow the log, if the disk has room.
const readerBudget = 256 << 20

func (r *retention) currentBudget() int64 {
	if last := r.lastRead.Load(); last == nil || time.Since(*last) > time.Minute {
		return r.budget
	}
	free, _ := r.freeBytes() // not positive if it is unknown
	return max(r.budget, min(readerBudget, (free+r.log.Bytes())/8))
}

func (r *retention) measureState() {
	if st, err := r.state.Acquire(); err == nil {
		r.stateBytes.Store(int64(st.Metrics().DiskBytes))
		r.state.Release()
	}
}

// writeRateWindow is the time constant of the average write rate.
const writeRateWindow = 15 * time.Second

func (r *retention) measureWrites(bytes uint64, took time.Duration) {
	earlier := float64(r.writeRate.Load()) * writeRateWindow.Seconds()
	r.writeRate.Store(int64((earlier + float64(bytes)) / (writeRateWindow + took).Seconds()))
}

func (r *retention) trim() error {
	r.measureState()
	r.log.Shed()
	lsn, ok := r.retainFrom()
	full := r.diskFull.Load()
	budget, before := r.currentBudget(), r.log.Bytes()
	if before <= budget && !full {
		return nil
	}
	target := r.lastLSNOverBudget(budget)
	if ok && lsn <= target {
		target = max(lsn-min(lsn, 1), r.lastLSNOverBudget(2*r.budget))
	}
	if full && r.needsKnown != nil && r.needsKnown() {
		target = max(target, r.lastUnneededLSN(lsn, ok))
	}
	removed, err := r.truncate(r.keepForSeeding(r.keepForSalvage(target)))
	if removed > 0 {
		level := slog.LevelInfo
		if r.prompt {
			level = slog.LevelDebug
		}
		r.logger.Log(context.Background(), level, "log trimmed",
			"segments", removed, "start", r.log.Start().LSN, "bytes", r.log.Bytes())
	}
	if full || (r.prompt && before-r.log.Bytes() > 2*budget) { // such spares would exceed it too
		return errors.Join(err, r.log.RemoveSpares())
	}
	return err
}

// truncate removes the segments up to target that the state does not need, and counts them.
func (r *retention) truncate(target wal.LSN) (int, error) {
	r.truncateMu.Lock() // prevents a rewind below the flushed position
	defer r.truncateMu.Unlock()
	flushed, err := r.flushForTrim(target)
	if err != nil {
		return 0, err
	}
	return r.log.TruncateHead(min(target, flushed))
}

// lastUnneededLSN returns the last LSN of the closed segments, or, if the log is needed from some
// LSN, of those that end before it.
func (r *retention) lastUnneededLSN(from wal.LSN, needed bool) (last wal.LSN) {
	segments := r.log.Segments()
	for _, s := range segments[:len(segments)-1] {
		if needed && s.Last >= from {
			break
		}
		last = s.Last
	}
	return last
}

// retainFrom returns the first LSN that standbys need now or needed at the previous trim. The
// latter covers the short time between a standby's snapshot and its stream, when it reports no
// position.
func (r *retention) retainFrom() (wal.LSN, bool) {
	lsn, ok := r.needed()
	before := r.before
	r.before.lsn, r.before.ok = lsn, ok
	if before.ok && (!ok || before.lsn < lsn) {
		return before.lsn, true
	}
	return lsn, ok
}

// lastLSNOverBudget returns the last LSN of the segments that are over a budget.
func (r *retention) lastLSNOverBudget(budget int64) wal.LSN {
	var target wal.LSN
	over := r.log.Bytes() - budget
	for _, s := range r.log.Segments() {
		if over <= 0 {
			break
		}
		over -= s.Bytes
		target = s.Last
	}
	return target
}

// flushForTrim returns the LSN up to which the state is durable. It first flushes the state if that
// allows trimming up to target.
func (r *retention) flushForTrim(target wal.LSN) (wal.LSN, error) {
	st, err := r.state.Acquire()
	if err != nil {
		return 0, err
	}
	defer r.state.Release()
	at, err := st.DurablyApplied()
	if err != nil || at.LSN >= target || st.Applied().LSN < target {
		return at.LSN, err
	}
	if err := st.Flush(); err != nil {
		return 0, err
	}
	at, err = st.DurablyApplied()
	return at.LSN, err
}

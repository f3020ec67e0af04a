package archiving

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/archive"
	"repld/internal/base/secret"
	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
	"repld/wal"
)

// ArchiveOptions configure the archive, which stores backups and the log outside the cluster.
type ArchiveOptions struct {
	settings.Archive
	Store archive.Store // instead of URL, for tests
	// Replaced reports whether a restore has replaced a history of this group. It may be nil.
	Replaced func(history string) bool
	// Restored is set if the node has taken part in the restore of its whole cluster.
	Restored bool
	// Prepared is the directory in which a restore leaves states, by the id of their history.
	Prepared string
	// Awaited reports whether a restore is waiting for the end of the log. It may be nil.
	Awaited func() bool

	// CandidateWait is how long a blank node waits for a candidate to become active. After that, it
	// replicates from the candidate instead of seeding from the archive.
	CandidateWait time.Duration
	// FinishTimeout limits the upload of the rest of the log at a shutdown. It must not exceed
	// [MaxFinishTimeout].
	FinishTimeout time.Duration
	// DeferAbove is the size in bytes up to which a backup always checks its rows first, because
	// that takes no time worth saving. The default is 64 MiB.
	DeferAbove int64
}

// Enabled reports whether an archive is configured.
func (o ArchiveOptions) Enabled() bool { return o.URL != "" || o.Store != nil }

// NewArchiver returns an Archiver that does nothing until it is run.
func NewArchiver(o Options) *Archiver {
	return &Archiver{o: o, backupDue: make(chan struct{}, 1), checks: make(chan deferredCheck, maxDeferredChecks)}
}

// AlarmArchive is raised while the archive cannot be written or has a gap.
const AlarmArchive = "archive"

// Archiver uploads the committed log to the archive in chunks. A chunk is closed when it reaches
// archive.ChunkBytes or its oldest frame is Interval old. The Archiver reads its position from the
// archive, so it needs no persistent state and another node can take over.
//
// It never blocks writes, because it reads the log as a standby does. While the archive is
// unavailable, the log is retained within the same budget as for standbys. Records that are trimmed
// before they are archived leave a gap, which is reported until a backup closes it.
type Archiver struct {
	o         Options
	owned     atomic.Bool   // the archive is known to belong to this history; see listAndCheckOwner
	backupDue chan struct{} // capacity 1

	expiredAt time.Time // owned by RunSchedule

	overdue  *overdueTimer // owned by Run
	recorded atomic.Pointer[recordedMachines]

	firstBackupDue atomic.Bool // see setFirstBackupDue
	inherited      atomic.Bool // see checkInherited
	inheritedCheck sync.WaitGroup
	uncheckedFork  wal.Position // see checkInherited; owned by Run

	hurried atomic.Uint64 // see Hurry

	checkpoints atomic.Int64 // numbers the directories of linkCheckpoint
	deferred    atomic.Int64 // checks that are reserved, queued or running
	checks      chan deferredCheck

	alarm struct { // the causes of AlarmBackup
		sync.Mutex
		schedule, check, rows string
	}

	mu struct {
		sync.Mutex
		open   *archive.Archive
		at     wal.Position // archived up to here
		known  bool         // at has been read from the archive
		gap    wal.LSN      // records up to here are missing in the archive, 0 = none
		failed error
		since  time.Time // when the failures began
		looked time.Time // when backups were last listed
		last   admin.LastBackup

		// See duty.
		onDuty, stopping bool
		owed             wal.LSN
	}
}

// ensureOpen returns the archive, opening it if necessary.
func (a *Archiver) ensureOpen(ctx context.Context) (*archive.Archive, error) {
	a.mu.Lock()
	have := a.mu.open
	a.mu.Unlock()
	if have != nil {
		return have, nil
	}
	return a.open(ctx, !a.o.hasSeenFolder())
}

// open opens or reopens the archive. With create, it creates one if there is none.
func (a *Archiver) open(ctx context.Context, create bool) (*archive.Archive, error) {
	o := a.o.archiveOptions()
	o.Create = create
	ar, err := archive.Open(ctx, o)
	if !create && errors.Is(err, archive.ErrNotFound) {
		err = fmt.Errorf("%w; %s", err, fixMissingFolder)
	}
	if err == nil {
		a.o.rememberFolder()
		ar, err = a.leaveReplacedHistory(ctx, ar)
	}
	if errors.Is(err, archive.ErrKey) {
		err = fmt.Errorf("%w; %s", err, fixKey)
	}
	if err != nil {
		return nil, fmt.Errorf("open archive: %w", err)
	}
	a.mu.Lock()
	a.mu.open = ar
	a.mu.last, a.mu.looked = admin.LastBackup{}, time.Time{} // an older copy may lack that backup
	a.mu.Unlock()
	return ar, nil
}

// forgetOpenLocked makes the next use reopen the archive, after an error that may mean another
// generation: a restore may have replaced the history, or the generation may be gone.
func (a *Archiver) forgetOpenLocked(err error) {
	if errors.Is(err, archive.ErrForeign) || errors.Is(err, archive.ErrNotFound) {
		a.mu.open = nil
	}
}

// Backoff between attempts.
const (
	minArchiveBackoff = time.Second
	maxArchiveBackoff = 30 * time.Second
)

// Run archives the log until ctx is done, and then uploads the rest. It reports errors in the
// status and retries.
func (a *Archiver) Run(ctx context.Context) error {
	if !a.o.Archive.Enabled() {
		<-ctx.Done()
		return nil
	}
	a.overdue = startOverdueTimer(a.o.Archive.Interval+overdueMargin, func(limit time.Duration) {
		a.setFailure(fmt.Errorf("nothing has been uploaded for %s: the store hangs or is too slow", limit))
	})
	defer a.overdue.stop()
	defer a.finishOnStop(ctx)()
	wait := minArchiveBackoff
	for ctx.Err() == nil {
		err := a.archiveLog(ctx)
		if ctx.Err() != nil {
			break
		}
		if err == nil {
			wait = minArchiveBackoff
		}
		a.recordResult(err)
		t := time.NewTimer(min(wait, a.o.Archive.Interval))
		select {
		case <-t.C:
		case <-ctx.Done():
			t.Stop()
		}
		if err != nil {
			wait = min(2*wait, maxArchiveBackoff)
		}
	}
	return nil
}

// recordResult updates the status and the alarm with the result of an attempt.
func (a *Archiver) recordResult(err error) {
	a.overdue.reset()
	if owed := a.describeOwed(); err != nil && owed != "" {
		err = fmt.Errorf("%w; this node has yet to upload %s", err, owed)
	}
	a.setFailure(err)
}

func (a *Archiver) setFailure(err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case err != nil && a.mu.failed == nil:
		a.mu.since = time.Now()
		a.o.Logger.Warn("log archiving failed", "error", err)
	case err == nil && a.mu.failed != nil:
		a.o.Logger.Info("log archiving resumed", "at", a.mu.at)
	}
	a.mu.failed = err
	a.forgetOpenLocked(err)
	switch {
	case err != nil:
		a.o.Alarms.Raise(AlarmArchive, fmt.Sprintf("log archiving has been failing since %s: %v", a.mu.since.UTC().Format(time.RFC3339), err))
	case a.mu.gap != 0:
		a.o.Alarms.Raise(AlarmArchive, fmt.Sprintf("the archive is missing records up to LSN %d, so later points in time cannot be restored until a backup is complete; if none is in progress, run replctl backup create", a.mu.gap))
	default:
		a.o.Alarms.Clear(AlarmArchive)
	}
}

// archiveLog uploads the log from the end of the archive until this node has nothing more to do or
// an error occurs. It also returns nil if the end of the archive must be found again.
func (a *Archiver) archiveLog(ctx context.Context) error {
	if !a.hasWork() || a.o.Store.Blank() {
		a.SetGap(0) // the node that archives now detects the gap itself
		return nil
	}
	ar, err := a.ensureOpen(ctx)
	if err != nil {
		return err
	}
	at, listed, err := a.resume(ctx, ar)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer a.inheritedCheck.Wait()
	defer cancel()
	a.inherited.Store(false)
	a.uncheckedFork = listed.inherited
	a.checkInherited(ctx, ar, at)
	a.recorded.Store(nil) // another node may have archived meanwhile
	if err := a.recordMachines(ctx); err != nil {
		return err
	}
	if at.LSN >= a.o.Committed.LSN() {
		a.recordResult(nil)
	}
	r, err := a.o.Store.Log.NewReader(at.LSN)
	if err != nil {
		return err
	}
	defer r.Close()
	var next *wal.Frame // read, and not committed yet
	log := ar.NewAppender()
	end := watchEnd(ar, listed.chunks, at)
	hasOtherWork := func() bool { return log.IsListingDue() || end.isDue() }
	for ctx.Err() == nil && a.hasWork() {
		frames, err := a.collectFrames(ctx, r, &next, hasOtherWork)
		if errors.Is(err, wal.ErrDiverged) || errors.Is(err, wal.ErrTrimmed) {
			return nil
		}
		if err != nil || (len(frames) == 0 && !hasOtherWork()) {
			return err
		}
		if len(frames) == 0 && end.isDue() {
			if err := end.check(ctx); err != nil {
				return err
			}
			continue
		}
		if rival, err := a.hasRival(ctx, log, at.LSN+1, listed); rival || err != nil {
			return err
		}
		if len(frames) == 0 {
			continue
		}
		if err := a.claimOwnership(ctx, ar); err != nil {
			return err
		}
		c, err := log.PutFrames(ctx, frames)
		if err != nil {
			return err
		}
		if err := end.advance(ctx, c); err != nil {
			return err
		}
		at = c.End
		a.setPosition(at)
		a.recordResult(nil)
		a.checkInherited(ctx, ar, c.End)
	}
	return ctx.Err()
}

func (a *Archiver) setPosition(to wal.Position) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.at, a.mu.known = to, true
}

// collectFrames collects committed frames until they fill a chunk or the oldest is Interval old. It
// does not wait once this node's duty has ended, nor for a first frame once hasOtherWork is true.
func (a *Archiver) collectFrames(
	ctx context.Context, r *wal.Reader, next **wal.Frame, hasOtherWork func() bool,
) ([]*wal.Frame, error) {
	var frames []*wal.Frame
	size := int64(0)
	// The start of collecting is tracked too, because the clock may have been set back since the
	// frames were stamped.
	var began time.Time
	t := time.NewTicker(min(max(a.o.Archive.Interval/10, 10*time.Millisecond), time.Second))
	defer t.Stop()
	for size < archive.ChunkBytes {
		if *next == nil {
			f, err := r.TryNext()
			if errors.Is(err, wal.ErrCorrupt) && len(frames) > 0 {
				break // the frames before the damage are valid
			}
			if err != nil {
				return nil, err
			}
			*next = f
		}
		if f := *next; f != nil && f.Last() <= a.o.Committed.LSN() {
			if len(frames) == 0 {
				began = time.Now()
			}
			frames, size, *next = append(frames, f), size+f.Size(), nil
			continue
		}
		if len(frames) > 0 && max(time.Since(frames[0].Time), time.Since(began)) >= a.o.Archive.Interval {
			break
		}
		if len(frames) > 0 && (a.isAwaited() || uint64(frames[0].First) <= a.hurried.Load()) {
			break
		}
		if current, _ := a.duty(); !current || (len(frames) == 0 && hasOtherWork()) {
			break
		}
		a.pollBackups(ctx)
		if err := a.recordMachines(ctx); err != nil {
			return nil, err
		}
		if len(frames) == 0 && a.overdue.reset() {
			a.recordResult(nil)
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	if err := r.Err(); err != nil { // the collected frames may have been truncated since
		return nil, err
	}
	return frames, nil
}

// Hurry has the records up to lsn archived without waiting for the interval.
func (a *Archiver) Hurry(lsn wal.LSN) { a.hurried.Store(uint64(lsn)) }

// isAwaited reports whether a restore is waiting for the next chunk.
func (a *Archiver) isAwaited() bool {
	return a.uncheckedFork.LSN != 0 || (a.o.Archive.Awaited != nil && a.o.Archive.Awaited())
}

// SetGap records that the archive lacks the records up to lsn, until a backup closes the gap. Zero
// means no gap. A new gap makes [Archiver.RunSchedule] take that backup.
func (a *Archiver) SetGap(lsn wal.LSN) {
	a.mu.Lock()
	found := lsn > a.mu.gap
	a.mu.gap = lsn
	a.mu.Unlock()
	if found {
		a.wakeSchedule()
	}
}

func (a *Archiver) wakeSchedule() {
	select {
	case a.backupDue <- struct{}{}:
	default:
	}
}

// FirstNeededLSN returns the first LSN that the log must retain for archiving. Until the archive's
// position is known, that is the whole log.
func (a *Archiver) FirstNeededLSN() (wal.LSN, bool) {
	if !a.o.Archive.Enabled() {
		return 0, false
	}
	current := a.shouldArchive()
	a.mu.Lock()
	defer a.mu.Unlock()
	if !current && !a.mu.onDuty && a.mu.owed == 0 {
		return 0, false
	}
	if !a.mu.known {
		return a.o.Store.Log.Start().LSN + 1, true
	}
	return a.mu.at.LSN + 1, true
}

// Status returns the archive status, or nil if no archive is configured.
func (a *Archiver) Status() *admin.ArchiveStatus {
	if !a.o.Archive.Enabled() {
		return nil
	}
	a.mu.Lock()
	s := &admin.ArchiveStatus{URL: secret.RedactURL(a.o.Archive.URL), Archived: a.mu.at, Archives: a.shouldArchive(), Gap: a.mu.gap, Backup: a.mu.last}
	if a.mu.failed != nil {
		s.Error, s.Since = a.mu.failed.Error(), a.mu.since
	}
	s.Inherited = a.inherited.Load() && a.firstBackupDue.Load() && s.Archives && s.Gap == 0 && s.Error == ""
	known := a.mu.known
	a.mu.Unlock()
	a.alarm.Lock()
	s.CheckFailed = a.alarm.check != "" || a.alarm.rows != ""
	a.alarm.Unlock()
	if committed := a.o.Committed.LSN(); s.Archives && known && committed > s.Archived.LSN {
		s.LagRecords = uint64(committed - s.Archived.LSN)
		s.LagSeconds = a.o.Store.FrameAgeSeconds(s.Archived.LSN + 1)
	}
	return s
}

// Intervals at which the archiving node polls for backups taken by other nodes, with and without a
// known gap.
const (
	gapPollInterval    = 5 * time.Second
	backupPollInterval = time.Hour
)

// pollBackups reads the newest backups of all nodes and clears a gap that one of them has closed.
// Polling is needed because backups are best taken on standbys.
func (a *Archiver) pollBackups(ctx context.Context) {
	a.mu.Lock()
	ar, ago := a.mu.open, time.Since(a.mu.looked)
	due := ago >= backupPollInterval || a.mu.gap != 0 && ago >= min(gapPollInterval, a.o.Archive.Interval)
	a.mu.Unlock()
	if ar == nil || !due {
		return
	}
	all, err := ar.NewestBackups(ctx)
	if err == nil && a.newestBackup(all).LSN == 0 { // an older one may have closed a gap
		all, err = ar.Backups(ctx)
	}
	if err != nil {
		a.o.Logger.Info("failed to list backups", "error", err)
	}
	a.recordBackups(all...)
	a.closeGap(a.newestBackup(all))
	if err != nil && !archive.SkipsBackups(err) {
		return
	}
	if notes, err := ar.Notes(ctx); err == nil {
		if gap := a.openGap(notes, all); gap > a.Status().Gap { // found by replctl backup check
			a.SetGap(gap)
			a.recordResult(nil)
		}
	}
}

// maxBackupClockSkew is how far in the future the newest backup may be dated. A later date would
// hide that backups have stopped (R19).
const maxBackupClockSkew = time.Hour

// recordBackups records the time of a poll and the newest backup, for the status.
func (a *Archiver) recordBackups(all ...archive.Backup) {
	if n := len(all); n > 0 && all[n-1].IsRejected() {
		a.alarmOfCheck(all[n-1], all[n-1].Problem)
	} else if n > 0 && all[n-1].IsProven() {
		a.setBackupAlarm(&a.alarm.check, "")
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.looked = time.Now()
	limit := a.mu.looked.Add(maxBackupClockSkew)
	if len(all) > 0 {
		a.firstBackupDue.Store(false)
	}
	isRejectedLast := func(b archive.Backup) bool { return b.IsRejected() && b.Created.Equal(a.mu.last.Created) }
	if slices.ContainsFunc(all, isRejectedLast) {
		a.mu.last = admin.LastBackup{}
	}
	for _, b := range all {
		last := a.mu.last.Created
		if !b.IsRejected() && b.Created.Before(limit) && (b.Created.After(last) || last.After(limit)) {
			a.mu.last = admin.LastBackup{
				Node: b.Node, LSN: b.Position.LSN, Created: b.Created, Early: b.Note == archive.NoteEarly,
			}
		}
	}
}

// closeGap clears the gap if a backup at the given position covers it.
func (a *Archiver) closeGap(at wal.Position) {
	a.mu.Lock()
	closed := a.mu.gap != 0 && at.LSN >= a.mu.gap
	if closed {
		a.mu.gap = 0
	}
	failed := a.mu.failed
	a.mu.Unlock()
	if closed {
		a.setFailure(failed)
	}
}

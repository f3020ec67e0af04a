package archiving

import (
	"cmp"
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
	"repld/wal"
)

// ArchiveOptions configure the archive, which stores backups and the log outside the cluster.
type ArchiveOptions struct {
	URL      string        // see archive.OpenStore; empty: no archive
	KeyFile  string        // key for client-side encryption; empty: none
	Interval time.Duration // maximum age of a record before it is archived. Default 10 s
	Role     string        // which nodes archive the log: active (default), standby, any
	Rate     int64         // bytes/s of backups and archiving, 0 = unlimited
	// Where a blank node takes its first state from: active (default), archive.
	Seed  string
	Store archive.Store // instead of URL, for tests

	BackupEvery time.Duration // interval between scheduled backups, 0 = none
	Retain      time.Duration // period that the schedule keeps restorable, 0 = delete nothing

	// CandidateWait is how long a blank node waits for a candidate to become active. After that, it
	// replicates from the candidate instead of seeding from the archive. Default 1 s.
	CandidateWait time.Duration
}

// Enabled reports whether an archive is configured.
func (o ArchiveOptions) Enabled() bool { return o.URL != "" || o.Store != nil }

// EnsureDefaults fills in the fields that are zero.
func (o *ArchiveOptions) EnsureDefaults() {
	o.Interval, o.Role, o.Seed, o.CandidateWait = cmp.Or(o.Interval, 10*time.Second), cmp.Or(o.Role, "active"), cmp.Or(o.Seed, "active"), cmp.Or(o.CandidateWait, time.Second)
}

func NewArchiver(o Options) *Archiver { return &Archiver{o: o} }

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
	o     Options
	owned atomic.Bool // the archive is known to belong to this history; see inspect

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
	ar, err := archive.Open(ctx, archive.Options{URL: a.o.Archive.URL, KeyFile: a.o.Archive.KeyFile, Cluster: a.o.Cluster, Group: a.o.Group, Rate: a.o.Archive.Rate, Store: a.o.Archive.Store, Create: true})
	if err != nil {
		return nil, fmt.Errorf("open archive: %w", err)
	}
	a.mu.Lock()
	a.mu.open = ar
	a.mu.Unlock()
	return ar, nil
}

// shouldArchive reports whether this node should archive the log now.
func (a *Archiver) shouldArchive() bool {
	switch a.o.Archive.Role {
	case "active":
		return a.o.Host.Active()
	case "standby":
		return !a.o.Host.Active()
	}
	return true
}

// Timeout of one attempt, and backoff between attempts.
const (
	archiveTimeout    = 2 * time.Minute
	minArchiveBackoff = time.Second
	maxArchiveBackoff = 30 * time.Second
)

// Run archives the log until ctx is done. It reports errors in the status and retries.
func (a *Archiver) Run(ctx context.Context) error {
	if !a.o.Archive.Enabled() {
		<-ctx.Done()
		return nil
	}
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
	switch {
	case err != nil:
		a.o.Alarms.Raise(AlarmArchive, fmt.Sprintf("log archiving has been failing since %s: %v", a.mu.since.UTC().Format(time.RFC3339), err))
	case a.mu.gap != 0:
		a.o.Alarms.Raise(AlarmArchive, fmt.Sprintf("the archive is missing records up to LSN %d, so later points in time cannot be restored; run replctl backup create", a.mu.gap))
	default:
		a.o.Alarms.Clear(AlarmArchive)
	}
}

// archiveLog uploads the log from the end of the archive until this node has nothing more to do or
// an error occurs.
func (a *Archiver) archiveLog(ctx context.Context) error {
	if !a.shouldArchive() || a.o.Store.Blank() {
		a.mu.Lock()
		a.mu.gap = 0 // the node that archives now detects the gap itself
		a.mu.Unlock()
		return nil
	}
	ar, err := a.ensureOpen(ctx)
	if err != nil {
		return err
	}
	at, err := a.findResumePosition(ctx, ar)
	if err != nil {
		return err
	}
	r, err := a.o.Store.Log.NewReader(at.LSN)
	if err != nil {
		return err
	}
	defer r.Close()
	var next *wal.Frame // read, and not committed yet
	for ctx.Err() == nil && a.shouldArchive() {
		frames, err := a.collectFrames(ctx, r, &next)
		if errors.Is(err, wal.ErrDiverged) || errors.Is(err, wal.ErrTrimmed) {
			return nil // the next attempt finds the position again
		}
		if err != nil || len(frames) == 0 {
			return err
		}
		if err := a.uploadFrames(ctx, ar, frames); err != nil {
			return err
		}
		a.recordResult(nil)
	}
	return nil
}

func (a *Archiver) uploadFrames(ctx context.Context, ar *archive.Archive, frames []*wal.Frame) error {
	ctx, cancel := context.WithTimeout(ctx, archiveTimeout)
	defer cancel()
	if err := a.claimOwnership(ctx, ar); err != nil {
		return err
	}
	c, err := ar.PutFrames(ctx, frames)
	if err != nil {
		return err
	}
	a.setPosition(c.End)
	return nil
}

func (a *Archiver) setPosition(to wal.Position) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.at, a.mu.known = to, true
}

// collectFrames collects committed frames until they fill a chunk or the oldest is Interval old. It
// returns none if this node is no longer responsible for archiving.
func (a *Archiver) collectFrames(ctx context.Context, r *wal.Reader, next **wal.Frame) ([]*wal.Frame, error) {
	var frames []*wal.Frame
	size := int64(0)
	// The start of collecting is tracked too, because the clock may have been set back since the
	// frames were stamped.
	var began time.Time
	t := time.NewTicker(max(a.o.Archive.Interval/10, 10*time.Millisecond))
	defer t.Stop()
	for size < archive.ChunkBytes {
		if *next == nil {
			f, err := r.TryNext()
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
		select {
		case <-t.C:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if !a.shouldArchive() {
			return nil, nil
		}
		a.pollBackups(ctx)
	}
	if err := r.Err(); err != nil { // the collected frames may have been truncated since
		return nil, err
	}
	return frames, nil
}

// findResumePosition returns the newest archived position that is in this node's log and from which
// the archive reaches back to a backup or to the first record. Missing ranges are thus archived
// again if the log still has them. Otherwise they are reported as a gap.
func (a *Archiver) findResumePosition(ctx context.Context, ar *archive.Archive) (wal.Position, error) {
	ctx, cancel := context.WithTimeout(ctx, archiveTimeout)
	defer cancel()
	chunks, all, err := a.listAndCheckOwner(ctx, ar)
	if err != nil {
		return wal.Position{}, err
	}
	a.recordBackups(all...)
	start, backup := a.o.Store.Log.Start(), a.newestBackup(all).LSN
	at, gap := start, start.LSN // used if no archived position is in this log
	for limit := a.o.Store.Log.End().LSN; ; {
		archived := a.lastArchived(chunks, limit)
		if archived == (wal.Position{}) {
			break
		}
		behind := archive.ContiguousAfter(chunks, archived)
		if behind <= backup {
			at, gap = archived, 0
			break
		}
		if at == start {
			at, gap = archived, behind
		}
		limit = behind - 1
	}
	if start == (wal.Position{}) && gap != 0 { // this log has every record
		at, gap = start, 0
	}
	if gap <= backup {
		gap = 0
	}
	a.SetGap(gap)
	a.setPosition(at)
	return at, nil
}

// SetGap records that the archive lacks the records up to lsn, until a backup closes the gap. Zero
// means no gap.
func (a *Archiver) SetGap(lsn wal.LSN) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.gap = lsn
}

// newestBackup returns the position of the newest backup that may belong to this log's history.
func (a *Archiver) newestBackup(all []archive.Backup) (at wal.Position) {
	for _, b := range all {
		if p := b.Position; p.LSN > at.LSN && (p.LSN < a.o.Store.Log.Start().LSN || a.o.Store.OnLocalLog(p)) {
			at = p
		}
	}
	return at
}

// lastArchived returns the newest archived position up to limit that is in this log, or zero if
// there is none.
func (a *Archiver) lastArchived(chunks []archive.Chunk, limit wal.LSN) (at wal.Position) {
	start := a.o.Store.Log.Start().LSN
	for _, c := range slices.Backward(chunks) {
		if c.End.LSN > at.LSN && c.End.LSN >= start && c.End.LSN <= limit && a.o.Store.OnLocalLog(c.End) {
			at = c.End
		}
	}
	return at
}

// listChunks lists the archived log. It rejects an archive of another history, such as that of an
// earlier cluster of the same name, because a restore might prefer its backups. An archive is
// foreign if it starts with a different record in the same epoch, or if it has records of this
// active's epoch or a later one that the active does not have.
func (a *Archiver) listChunks(ctx context.Context, ar *archive.Archive, backups []archive.Backup) ([]archive.Chunk, error) {
	all, err := ar.Chunks(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the archive: %w", err)
	}
	newest := newestPosition(archivedPositions(all, backups))
	first, _ := a.o.Store.Log.FrameAt(1) // nil when it was trimmed, or is not written yet
	foreign := false
	for _, c := range all {
		if c.First == 1 && first != nil && !a.o.Store.OnLocalLog(c.End) && !foreign {
			err := ar.ReadChunk(ctx, c, func(f *wal.Frame) error {
				foreign = f.Epoch == first.Epoch && f.Hash != first.Hash
				return archive.ErrStop
			})
			if !errors.Is(err, archive.ErrStop) {
				return nil, fmt.Errorf("read the archive: %w", err)
			}
		}
	}
	epoch := a.o.Fence.Epoch()
	if foreign || a.o.Host.Active() && (newest.Epoch > epoch || newest.Epoch == epoch && newest.LSN >= a.o.Store.Log.Start().LSN && !a.o.Store.OnLocalLog(newest)) {
		return nil, fmt.Errorf("the archive holds another history of a cluster named %s, up to %s, while this cluster is in epoch %d; set a different archive.url, or move the old archive away", a.o.Cluster, newest, epoch)
	}
	return all, nil
}

// FirstNeededLSN returns the first LSN that the log must retain for archiving. Until the archive's
// position is known, that is the whole log.
func (a *Archiver) FirstNeededLSN() (wal.LSN, bool) {
	if !a.o.Archive.Enabled() || !a.shouldArchive() {
		return 0, false
	}
	a.mu.Lock()
	defer a.mu.Unlock()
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
	known := a.mu.known
	a.mu.Unlock()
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

// pollBackups lists the backups of all nodes and clears a gap that one of them has closed. Polling
// is needed because backups are best taken on standbys.
func (a *Archiver) pollBackups(ctx context.Context) {
	a.mu.Lock()
	ar, ago := a.mu.open, time.Since(a.mu.looked)
	due := ago >= backupPollInterval || a.mu.gap != 0 && ago >= min(gapPollInterval, a.o.Archive.Interval)
	a.mu.Unlock()
	if ar == nil || !due {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, archiveTimeout)
	defer cancel()
	all, err := ar.Backups(ctx)
	if err != nil {
		a.o.Logger.Info("failed to list backups", "error", err)
	}
	a.recordBackups(all...)
	a.closeGap(a.newestBackup(all))
}

// maxBackupClockSkew is how far in the future the newest backup may be dated. A later date would
// hide that backups have stopped (R19).
const maxBackupClockSkew = time.Hour

// recordBackups records the time of a poll and the newest backup, for the status.
func (a *Archiver) recordBackups(all ...archive.Backup) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.looked = time.Now()
	limit := a.mu.looked.Add(maxBackupClockSkew)
	for _, b := range all {
		last := a.mu.last.Created
		if b.Created.Before(limit) && (b.Created.After(last) || last.After(limit)) {
			a.mu.last = admin.LastBackup{Node: b.Node, LSN: b.Position.LSN, Created: b.Created}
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
		a.recordResult(failed)
	}
}

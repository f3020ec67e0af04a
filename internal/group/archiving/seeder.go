package archiving

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"repld/internal/archive"
	"repld/internal/base/datadir"
	"repld/internal/base/durable"
	"repld/internal/base/sleep"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/internal/recovery"
	"repld/replicate"
	"repld/snapshot"
	"repld/wal"
)

// Seeder initializes a blank standby from its own cluster's archive. The newest backup becomes its
// state, and the archived log after the backup becomes its log. This saves the active from reading
// and sending the data.
//
// Seeding runs before the first log stream (BeforeStream) and is treated like one: a newer epoch, a
// promotion of this node or a shutdown cancels it, and callers that wait for a stream to end also
// wait for it (R3).
//
// The result is trusted no more than a stale standby. The node becomes a data voter (R11) only
// after the normal handshake with the active has found the common position by LSN and chain hash,
// records that the active lacks have been truncated or replaced (R9, R15), and the node has caught
// up. Archived records are not assumed to be committed; the active decides that.
//
// The active sends whatever the archive lacks, if necessary the whole state. The Seeder reports
// this but does not wait for the archive.
type Seeder struct {
	o Options

	mu struct {
		sync.Mutex
		over      bool // seeding has finished
		last      *admin.SeedStatus
		candidate wal.Epoch // epoch in which the source was seen as a candidate
		since     time.Time // when that was first seen
		held      wal.LSN   // first LSN to retain during a reseed (reseed.go); 0 = none
	}
	reseedMu sync.Mutex                      // held during a reseed
	request  atomic.Pointer[snapshotRequest] // of a reseed from the active; see pending
}

func NewSeeder(o Options) *Seeder { return &Seeder{o: o} }

const (
	SeedArchive = "archive" // ArchiveOptions.Seed, SeedStatus.From
	// seedMarker is a file that exists while the state has been seeded from the archive but the
	// archived log has not been fetched yet.
	seedMarker = datadir.SeededFromArchive

	// seedAttempts limits the attempts after transient errors, such as network failures. Complete
	// files are not downloaded again.
	seedAttempts   = 3
	seedRetryDelay = 500 * time.Millisecond
)

var (
	// errSeedLater means that no node is serving the log, so the history to seed is not known yet.
	errSeedLater = fmt.Errorf("seeding from the archive waits for the active: %w", replicate.ErrNotConnected)
	// errSeedSkipped means that the source is a candidate. Its epoch starts only after an ack, for
	// which it may need this node, so this node replicates from it directly.
	errSeedSkipped = errors.New("seeding from the archive was skipped to replicate from a candidate")
)

// BeforeStream runs before each log stream and seeds the node if necessary. It returns nil if the
// stream may start.
func (s *Seeder) BeforeStream(ctx context.Context, active string) error {
	if err := s.installPrepared(); err != nil {
		s.o.Logger.Warn("could not use the state that the restore has prepared", "error", err)
	}
	if !s.shouldSeed() {
		return nil
	}
	err := s.seedWithRetry(ctx, active)
	switch {
	case errors.Is(err, errSeedSkipped):
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx) // seeding resumes with the next stream or after a restart
	case errors.Is(err, errSeedLater):
		return err
	}
	s.o.Host.StreamEnded(err) // it may be a disk error
	s.finish(err)
	return nil
}

// shouldSeed reports whether to seed from the archive before replicating from the active.
func (s *Seeder) shouldSeed() bool {
	s.mu.Lock()
	over := s.mu.over
	s.mu.Unlock()
	if over || s.o.Archive.Seed != SeedArchive || !s.o.Archive.Enabled() {
		return false
	}
	begun, err := durable.Exists(s.o.FS, s.o.Store.Path(seedMarker))
	if err != nil { // the active can supply whatever the archive would
		s.o.Logger.Warn("cannot tell whether seeding from the archive was interrupted", "error", err)
	}
	return begun || s.o.Store.Blank()
}

// seedWithRetry seeds the node and retries after transient errors.
func (s *Seeder) seedWithRetry(ctx context.Context, active string) (err error) {
	for attempt := 1; ; attempt++ {
		if err = s.seed(ctx, active); err == nil || ctx.Err() != nil || attempt == seedAttempts {
			return err
		}
		for _, lasting := range []error{
			errSeedLater, errSeedSkipped, archive.ErrNotFound, archive.ErrDamaged, archive.ErrGap,
			archive.ErrForeign, archive.ErrKey, archive.ErrVersion, archive.ErrCold, wal.ErrFailed,
			archive.ErrNoBase, snapshot.ErrNoSpace,
		} {
			if errors.Is(err, lasting) {
				return err
			}
		}
		s.o.Logger.Warn("failed to read the archive; retrying", "attempt", attempt, "error", err)
		sleep.AtMost(ctx, seedRetryDelay, nil)
	}
}

// finish records the result and marks seeding from the archive as done.
func (s *Seeder) finish(err error) {
	if rmErr := s.o.FS.RemoveAll(s.o.Store.Path(seedMarker)); rmErr != nil {
		s.o.Logger.Warn("failed to remove the seed marker file", "error", rmErr)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.over = true
	done := admin.SeedStatus{}
	if s.mu.last != nil {
		done = *s.mu.last
	}
	done.Running, done.Bytes, done.Total = false, 0, 0
	whole := done.Position.LSN > 0
	done.Archived = s.o.Store.Log.End().LSN
	switch {
	case err == nil:
		s.o.Logger.Info("seeded from the archive", "snapshot", done.Snapshot, "position", done.Position.String(), "archived", done.Archived)
		s.o.Events.Record(events.Snapshot, "seeded from the archive", slog.String("snapshot", done.Snapshot), slog.Any("position", done.Position), slog.Any("archived", done.Archived))
	case whole:
		done.Note = fmt.Sprintf("the archived log was usable only up to LSN %d: %v; the active sends the rest", done.Archived, err)
	default:
		done = admin.SeedStatus{Note: fmt.Sprintf("not seeded from the archive: %v; the active seeds this node", err)}
	}
	if err != nil {
		s.o.Logger.Warn("seeding from the archive was incomplete", "note", done.Note)
		s.o.Events.Record(events.Snapshot, "seeding from the archive was incomplete", slog.String("note", done.Note))
	}
	s.mu.last = &done
}

// RecordInstall records the source of a newly installed state.
func (s *Seeder) RecordInstall(st admin.SeedStatus) {
	defer s.completeRequest()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.last != nil && st.Note == "" {
		st.Note = s.mu.last.Note
		st.Running = s.mu.last.Running
	}
	s.mu.last = &st
}

// updateStatus applies change to the seeding status.
func (s *Seeder) updateStatus(change func(*admin.SeedStatus)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := admin.SeedStatus{From: SeedArchive, Running: true}
	if s.mu.last != nil {
		next = *s.mu.last
	}
	change(&next)
	s.mu.last = &next
}

// FillStatus adds the seeding status to out.
func (s *Seeder) FillStatus(out *admin.NodeStatus) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.last == nil {
		return
	}
	st := *s.mu.last
	out.Seed = &st
	if st.Running {
		out.Link = SeedArchive
	}
}

// NeedsLogAfter returns the LSN after which the log must be retained for a state that is being
// built.
func (s *Seeder) NeedsLogAfter() (wal.LSN, bool) {
	if r := s.pendingRequest(); r != nil {
		return r.keepFrom - 1, true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return max(s.mu.held, 1) - 1, s.mu.held > 0
}

// seed installs the newest usable backup on this blank node and appends the archived log. It can be
// called again after an interruption at any point.
func (s *Seeder) seed(ctx context.Context, active string) error {
	epoch := s.o.Fence.Epoch()
	st := s.o.Peers.Status(ctx, active)
	switch {
	case st.Error != "" || st.Epoch != epoch:
		return errSeedLater
	case st.Role != admin.RoleActive:
		return s.waitOrSkip(epoch)
	}
	s.updateStatus(func(x *admin.SeedStatus) { x.From, x.Running = SeedArchive, true })
	ar, err := s.o.openArchive(ctx)
	if err != nil {
		return err
	}
	if s.o.Store.Blank() {
		if err := s.installNewestBackup(ctx, ar, epoch, st); err != nil {
			return err
		}
	}
	return s.appendArchivedLog(ctx, ar, epoch)
}

// waitOrSkip decides whether to wait for a candidate or replicate from it. The candidate gets
// CandidateWait to become active without this node. In the first epoch there is no data worth
// waiting for.
func (s *Seeder) waitOrSkip(epoch wal.Epoch) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.candidate != epoch {
		s.mu.candidate, s.mu.since = epoch, time.Now()
	}
	if epoch > 1 && time.Since(s.mu.since) < s.o.Archive.CandidateWait {
		return errSeedLater
	}
	return errSeedSkipped
}

// installNewestBackup makes the newest usable backup this node's state.
func (s *Seeder) installNewestBackup(ctx context.Context, ar *archive.Archive, epoch wal.Epoch, active admin.NodeStatus) error {
	return ar.TryBackups(ctx, s.baseOptions(""), func(b archive.Base) error {
		if err := checkBackupUsable(ctx, ar, b.Backup, b.Chunks, active); err != nil {
			return err
		}
		return s.installBackup(ctx, ar, b.Backup, epoch)
	})
}

// baseOptions selects the backups of this node's history, or only the one with the given id.
func (s *Seeder) baseOptions(id string) archive.BaseOptions {
	return archive.BaseOptions{History: s.o.HistoryID(), ID: id, Filter: s.candidateBackups, Warn: s.o.warnOfBackup}
}

// candidateBackups returns the backups older than the delay of a lagged standby, if there are any,
// to preserve the delay. Otherwise it returns all.
func (s *Seeder) candidateBackups(all []archive.Backup) []archive.Backup {
	if s.o.ApplyDelay > 0 {
		old := slices.DeleteFunc(slices.Clone(all), func(b archive.Backup) bool { return time.Since(b.RecoveryTime()) < s.o.ApplyDelay })
		if len(old) > 0 {
			return old
		}
	}
	return all
}

// checkBackupUsable returns an error if a standby of the given active cannot use a backup: it
// belongs to another history, or the archived log does not reach the start of the active's log.
func checkBackupUsable(ctx context.Context, ar *archive.Archive, b archive.Backup, chunks []archive.Chunk, active admin.NodeStatus) error {
	if b.Position.Epoch > active.Epoch || b.Position.LSN > active.End.LSN {
		return fmt.Errorf("%w: it is at %s, ahead of the active's log, which ends at %s in epoch %d", archive.ErrUnusable, b.Position, active.End, active.Epoch)
	}
	path, err := ar.VerifiedReplayPath(ctx, chunks, b.Position, 0, active.Epoch)
	if err != nil {
		return err
	}
	if end, start := archive.PathEnd(path, b.Position), active.Start.LSN; end < start {
		return fmt.Errorf("%w: the archive reaches only LSN %d, but the active's log starts after LSN %d", archive.ErrUnusable, end, start)
	}
	return nil
}

// installBackup makes a backup this node's state. The log then starts at the backup's position.
func (s *Seeder) installBackup(ctx context.Context, ar *archive.Archive, b archive.Backup, epoch wal.Epoch) error {
	s.o.Logger.Info("seeding from the archive", "backup", b.ID, "position", b.Position.String(), "bytes", b.TotalSize())
	s.updateStatus(func(x *admin.SeedStatus) { x.Snapshot, x.Bytes, x.Total = b.ID, 0, b.TotalSize() })
	err := recovery.Download(ctx, s.o.copyOptions(datadir.Incoming, b), ar, b, func(have int64) {
		s.updateStatus(func(x *admin.SeedStatus) { x.Bytes = have })
	})
	if err != nil {
		return err
	}
	// This must happen before the state directory gets its final name, because a restart installs
	// it from then on (R11).
	if err := s.o.Host.SetDataVoter(false); err != nil {
		return err
	}
	if err := durable.ReplaceFile(s.o.FS, s.o.Store.Path(seedMarker), []byte(b.ID+"\n")); err != nil {
		return err
	}
	if err := s.checkEpochUnchanged(ctx, epoch); err != nil {
		return err
	}
	return s.o.installDownload(b)
}

// checkEpochUnchanged returns an error if seeding was canceled or the epoch has changed.
func (s *Seeder) checkEpochUnchanged(ctx context.Context, epoch wal.Epoch) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if e := s.o.Fence.Epoch(); e != epoch {
		return errSeedLater
	}
	return nil
}

// appendArchivedLog appends the archived frames that follow this node's log.
func (s *Seeder) appendArchivedLog(ctx context.Context, ar *archive.Archive, epoch wal.Epoch) error {
	chunks, err := ar.Chunks(ctx)
	if err != nil {
		return err
	}
	from := s.o.Store.Log.End()
	path, err := archive.ReplayPath(chunks, from, epoch)
	if err != nil {
		return err
	}
	batches := wal.Batches{MaxBytes: recovery.BatchBytes, Take: func(b []*wal.Frame) error {
		if err := s.checkEpochUnchanged(ctx, epoch); err != nil {
			return err
		}
		_, err := s.o.Store.Log.AppendFrames(b)
		return err
	}}
	err = ar.Frames(ctx, path)(from, batches.Add)
	return errors.Join(err, batches.Flush()) // frames read before an error are valid
}

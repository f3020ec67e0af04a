package archiving

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"repld/failover"
	"repld/internal/archive"
	"repld/internal/base/sleep"
	"repld/internal/base/stall"
	"repld/internal/group/origin"
	"repld/internal/group/store"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/internal/recovery"
	"repld/wal"
)

// A standby that has a log is reseeded from the archive without changing the log. The new state is
// built from a backup and from archived frames up to the start of the local log, which supplies the
// rest. The node therefore keeps acknowledging and voting (R1, R11), and serves its old state until
// the new one is complete.
//
//	state.back.archive/  the backup is downloaded, and archived frames are applied here
//	state.back/          the finished state, at a position in the local log; it replaces the
//	                     state, at the next start if the node crashes first (store/ring.go)

// Reseed replaces this standby's state. It uses the archive if that is requested and possible, and
// otherwise the active.
func (s *Seeder) Reseed(ctx context.Context, req admin.ReseedRequest, emit func(admin.Event)) (admin.ReseedResult, error) {
	refused := func(format string, args ...any) (admin.ReseedResult, error) {
		return admin.ReseedResult{Node: s.o.Node}, &admin.Error{Code: admin.CodeRefused, Message: "nothing was changed: " + fmt.Sprintf(format, args...)}
	}
	if req.Reason == "" {
		req.Reason = "by hand"
	}
	if !s.reseedMu.TryLock() {
		return refused("node %s is being reseeded already", s.o.Node)
	}
	defer s.reseedMu.Unlock()
	active := s.o.Host.RemoteEpochHolder()
	conflict := s.o.Alarms.Get(origin.AlarmConflict)
	switch {
	case s.o.Host.Active() || s.o.Host.Role() != failover.RoleStandby:
		return refused("node %s is %s, and only a standby can be reseeded; run replctl switchover first", s.o.Node, s.o.Host.Role())
	case s.o.Host.IsOnHold():
		return refused("node %s is held, and reseeding would discard the held state; run replctl release first", s.o.Node)
	case conflict != "":
		return refused("replctl reseed does not discard committed records, and %s", conflict)
	case s.o.Store.Blank():
		return refused("node %s has no data and will be seeded automatically", s.o.Node)
	case req.Archive && !s.o.Archive.Enabled():
		return admin.ReseedResult{Node: s.o.Node}, admin.UsageErrorf("node %s has no archive: set archive.url in its configuration", s.o.Node)
	case active == "":
		return admin.ReseedResult{Node: s.o.Node}, &admin.Error{Code: admin.CodeNoActive, Message: "nothing was changed: there is no active to follow"}
	}
	if req.Plan {
		return s.planReseed(ctx, active, req)
	}
	began := time.Now()
	out := admin.ReseedResult{Node: s.o.Node, From: active}
	if req.Archive {
		b, at, err := s.stateFromArchive(ctx, req.Backup, emit)
		switch {
		case err == nil:
			out.From, out.Backup, out.Position = SeedArchive, b.ID, at
		case errors.Is(err, store.ErrRewind), ctx.Err() != nil:
			return out, err
		case req.Only, req.Backup != "":
			return refused("the archive cannot be used: %v", err)
		default:
			out.Note = fmt.Sprintf("the archive cannot be used: %v", err)
			emit(admin.Event{Message: out.Note + "; copying the state from " + active})
		}
	}
	if out.From != SeedArchive {
		if err := s.stateFromActive(ctx, active, req, emit); err != nil {
			return out, err
		}
		s.updateStatus(func(x *admin.SeedStatus) { out.Position, x.Note, x.Running = x.Position, out.Note, false })
	}
	err := s.awaitApplied(ctx, emit)
	out.Applied, out.Seconds = s.o.Store.State.Applied(), time.Since(began).Seconds()
	return out, err
}

// replayStallLimit is how long a reseed waits for the next record to be applied.
const replayStallLimit = 5 * time.Minute

// awaitApplied waits until the new state reaches the LSN that was committed when it was installed.
// It does not wait on a lagged standby.
func (s *Seeder) awaitApplied(ctx context.Context, emit func(admin.Event)) error {
	stalled := fmt.Errorf("no record was applied for %s: see replctl status", replayStallLimit)
	ctx, cancel := stall.Watch(ctx, replayStallLimit, stalled, func(context.Context) int64 {
		return int64(s.o.Store.State.Applied().LSN)
	})
	defer cancel()
	end := s.o.Committed.LSN()
	if s.o.ApplyDelay > 0 {
		return nil // records older than the delay are applied at once; do not wait for the rest
	}
	report := progressOf(emit).Throttled()
	for s.o.Store.State.Applied().LSN < end {
		report(fmt.Sprintf("replay: lsn %d of %d", s.o.Store.State.Applied().LSN, end), 0)
		if err := sleep.For(ctx, 10*time.Millisecond); err != nil {
			return fmt.Errorf("waiting for the replay: %w", err)
		}
	}
	return nil
}

// stateFromArchive replaces the state with one built from the newest backup that matches this
// node's log, or from the one with the given id. After any error other than store.ErrRewind,
// nothing has changed.
func (s *Seeder) stateFromArchive(ctx context.Context, id string, emit func(admin.Event)) (used archive.Backup, at wal.Position, err error) {
	limit, err := s.maxReseedLSN()
	if err != nil {
		return used, at, err
	}
	// The new state continues from the start of the log.
	s.retainLog(max(s.o.Store.Log.Start().LSN, 1))
	defer s.retainLog(0)
	ar, err := s.o.openArchive(ctx)
	if err != nil {
		return used, at, err
	}
	var fatal error
	err = ar.TryBackups(ctx, s.baseOptions(id), func(b archive.Base) (err error) {
		used = b.Backup
		at, err = s.stateFromBackup(ctx, ar, b.Backup, b.Chunks, limit, emit)
		if err == nil || errors.Is(err, store.ErrRewind) || ctx.Err() != nil {
			fatal = err
			return nil
		}
		return fmt.Errorf("%w: %w", archive.ErrUnusable, err) // nothing has changed
	})
	return used, at, cmp.Or(fatal, err)
}

// maxReseedLSN returns the highest LSN that a new state may have. That is the committed LSN (R7)
// or, on a lagged standby, the applied LSN, so that the delay is preserved.
func (s *Seeder) maxReseedLSN() (wal.LSN, error) {
	switch {
	case s.o.ApplyDelay == 0:
		return s.o.Committed.LSN(), nil
	case s.o.Store.State.MissingReason() != "":
		return 0, errors.New("this lagged standby has no state, so the LSN that its delay allows is unknown")
	}
	return s.o.Store.State.Applied().LSN, nil
}

// retainLog prevents trimming of the log from lsn on. Zero ends the retention.
func (s *Seeder) retainLog(lsn wal.LSN) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.held = lsn
}

// stateFromBackup builds a state from one backup and replaces the current state with it. It returns
// the position of the new state.
func (s *Seeder) stateFromBackup(ctx context.Context, ar *archive.Archive, b archive.Backup, chunks []archive.Chunk, limit wal.LSN, emit func(admin.Event)) (at wal.Position, err error) {
	path, err := s.planRollForward(b, chunks, limit)
	if err != nil {
		return at, err
	}
	o := s.o.copyOptions(store.ArchiveStagingDir, b)
	o.MemTableBytes = 16 << 20
	o.Progress = progressOf(emit)
	defer func() { err = errors.Join(err, s.o.FS.RemoveAll(o.Dir)) }()
	logStart := recovery.Target{LSN: max(s.o.Store.Log.Start().LSN, b.Position.LSN)}
	built, err := recovery.Build(ctx, o, recovery.Backup(ar, b), ar.Frames(ctx, path), logStart)
	if err != nil {
		return at, err
	}
	at = built.Point.At
	if err := built.Close(); err != nil {
		return at, err
	}
	if err := s.o.Store.Log.VerifySkipped(at.LSN); err != nil {
		return at, err
	}
	before := s.o.Store.State.Applied()
	err = s.o.Store.AdoptState(o.Dir, func() error {
		// A truncation lowers the committed LSN before it waits for this section, so either this
		// check or the truncation notices a state beyond the new end of the log.
		switch {
		case !s.o.Store.OnLocalLog(at) || at.LSN > s.o.Committed.LSN():
			return fmt.Errorf("the restored state at %s is not in this node's log, which starts after LSN %d and ends at %s", at, s.o.Store.Log.Start().LSN, s.o.Store.Log.End())
		case s.o.Host.Role() != failover.RoleStandby || s.o.Host.IsOnHold():
			return fmt.Errorf("node %s changed its role (now %s) or was put on hold during the reseed", s.o.Node, s.o.Host.Role())
		}
		return nil
	})
	if err != nil {
		return at, err
	}
	s.o.Alarms.Clear(store.AlarmState)
	s.RecordInstall(admin.SeedStatus{From: SeedArchive, Snapshot: b.ID, Position: at, At: time.Now()})
	s.o.Logger.Info("state replaced by one from the archive", "backup", b.ID, "position", at.String(), "before", before.String())
	s.o.Events.Record(events.Snapshot, "state replaced by one from the archive", slog.String("backup", b.ID), slog.Any("position", at), slog.Any("before", before))
	s.o.Store.Applier.Kick()
	return at, nil
}

// planRollForward returns the archived log between a backup and the start of this node's log. The
// path is empty if the log reaches back to the backup.
func (s *Seeder) planRollForward(b archive.Backup, chunks []archive.Chunk, limit wal.LSN) ([]archive.ReplayStep, error) {
	start := s.o.Store.Log.Start()
	switch {
	case b.Position.LSN > limit:
		return nil, fmt.Errorf("it is at LSN %d, but this node's state must not be past LSN %d", b.Position.LSN, limit)
	case b.Position.LSN >= start.LSN:
		if !s.o.Store.OnLocalLog(b.Position) {
			return nil, fmt.Errorf("it is at %s, which is not in this node's history", b.Position)
		}
		return nil, nil
	}
	path, err := archive.ReplayPath(chunks, b.Position, s.o.Fence.Epoch())
	if err != nil {
		return nil, err
	}
	if n := len(path); n == 0 || path[n-1].End.LSN < start.LSN {
		return nil, fmt.Errorf("the archived log does not reach to LSN %d, where this node's log begins", start.LSN)
	}
	return path, nil
}

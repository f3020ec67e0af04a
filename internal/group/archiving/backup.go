package archiving

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"repld/internal/archive"
	"repld/internal/base/maxprocs"
	"repld/internal/base/secret"
	"repld/internal/group/store"
	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/internal/recovery"
	"repld/snapshot"
)

// Backup uploads a checkpoint of this node's state to the archive without blocking writes.
func (a *Archiver) Backup(ctx context.Context, req admin.BackupRequest, emit func(admin.Event)) (_ admin.BackupResult, err error) {
	defer func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.forgetOpenLocked(err)
	}()
	began := time.Now()
	if a.o.Store.Blank() {
		return admin.BackupResult{}, &admin.Error{Code: admin.CodeRefused, Message: fmt.Sprintf(
			"node %s has no data to back up: wait until it is seeded, or name another node", a.o.Node)}
	}
	if a.o.Store.State.Wrong() && !req.AllowDataLoss {
		return admin.BackupResult{}, &admin.Error{Code: admin.CodeRefused, Message: fmt.Sprintf(
			"replctl verify found the copy on %s to be wrong: back up another node, or, if none is left, add --allow-data-loss", a.o.Node)}
	}
	if !a.o.Store.Complete() && !a.o.Host.Active() && !req.AllowDataLoss {
		return admin.BackupResult{}, admin.RefusedErrorf("the copy on %s is not complete yet: "+
			"back up another node, or, if none is left, add --allow-data-loss", a.o.Node)
	}
	var ar *archive.Archive
	if req.AllowDataLoss {
		ar, err = a.open(ctx, true) // see fixMissingFolder
	} else {
		ar, err = a.ensureOpen(ctx)
	}
	if err != nil {
		return admin.BackupResult{}, err
	}
	listed, err := a.listAndCheckOwner(ctx, ar)
	if err != nil {
		return admin.BackupResult{}, err
	}
	if err := a.checkBranch(listed); err != nil && !req.AllowDataLoss {
		return admin.BackupResult{}, &admin.Error{Code: admin.CodeRefused, Message: err.Error()}
	} else if err != nil {
		a.o.Events.Record(events.Snapshot, "an operator made restores follow this node instead of the end of the archive",
			slog.Any("end", newestPosition(listed.positions())))
	}
	if err := a.claimOwnership(ctx, ar); err != nil {
		return admin.BackupResult{}, err
	}
	// The node that archives may not have begun yet.
	if listed, err := ar.Machines(ctx); a.shouldArchive() || (err == nil && listed == nil) {
		_ = a.recordMachines(ctx) // a restore of this backup needs them; Run reports a failure
	}
	defer maxprocs.BeginLong()()
	snap, err := a.o.Store.Snapshot(ctx)
	if err != nil {
		return admin.BackupResult{}, err
	}
	defer snap.Release()
	m := snap.Manifest()
	// An operator who backs up a wrong copy has accepted it.
	m.Files = slices.DeleteFunc(slices.Clone(m.Files), store.IsWrongMark)
	emit(admin.Event{Message: fmt.Sprintf("checkpoint at LSN %d: %d files, %d bytes", m.Position.LSN, len(m.Files), m.Bytes())})
	b, err := a.backUpFiles(ctx, ar, snap.Dir(), m, req, emit)
	if err != nil {
		return admin.BackupResult{}, err
	}
	a.recordBackups(b)
	a.closeGap(b.Position)
	a.o.Logger.Info("backup made", "id", b.ID, "position", b.Position, "files", len(b.Files), "bytes", b.TotalSize(), "sent", b.Sent, "duration", time.Since(began))
	return admin.BackupResult{ID: b.ID, Node: a.o.Node, URL: secret.RedactURL(a.o.Archive.URL), Position: b.Position, Digest: b.Digest, Keys: b.Keys, Files: len(b.Files), Bytes: b.TotalSize(), Sent: b.Sent,
		Unchecked: b.Unchecked, Seconds: time.Since(began).Seconds()}, nil
}

// backUpFiles checks and uploads a snapshot. It checks the rows first, or queues that check.
func (a *Archiver) backUpFiles(
	ctx context.Context, ar *archive.Archive, dir string, m snapshot.Manifest, req admin.BackupRequest, emit func(admin.Event),
) (b archive.Backup, err error) {
	c, err := a.linkCheckpoint(dir, m)
	if err != nil {
		return b, fmt.Errorf("checkpoint: %w", err)
	}
	src := a.backupSource(c, req)
	src.Unchecked = req.NoDigest && m.Bytes() > cmp.Or(a.o.Archive.DeferAbove, defaultDeferAbove) && a.reserveCheck()
	defer func() {
		switch {
		case src.Unchecked && err == nil:
			a.checks <- deferredCheck{c, ar, b}
			return
		case src.Unchecked:
			a.deferred.Add(-1)
		}
		a.removeCheckpoint(c)
	}()
	known := ar.BackedUpFilter(ctx)
	c.allNew = !slices.ContainsFunc(src.Files, func(f archive.File) bool { return kv.IsTable(f.Name) && known(f) })

	progress := progressOf(emit).Throttled()
	rep, err := kv.VerifyFiles(ctx, a.o.FS, c.dir, kv.IsTable, nil) // src checks the tables
	if err == nil && !src.Unchecked {
		o := kv.RowOptions{Progress: func(share float64) { progress("checking the rows", share) }}
		rep, err = a.checkRows(ctx, c, o, func(problem string) { emit(admin.Event{Message: "warning: " + problem}) })
		if errors.Is(err, kv.ErrCorrupt) { // a restore must not use this node's checkpoints either
			a.setBackupAlarm(&a.alarm.rows, fmt.Sprintf("a backup has found damaged rows: %v; "+
				"run replctl reseed %s, and then replctl backup create %[2]s --digest", err, a.o.Node))
		}
	}
	if err != nil {
		return b, fmt.Errorf("checkpoint: %w", err)
	}
	src.Digest, src.Keys = rep.Digest.Hash, rep.Keys
	return ar.CreateBackup(ctx, src, func(p archive.Progress) {
		if p.Bytes < p.Total || p.Files == p.FilesTotal { // the last files are empty
			progress(fmt.Sprintf("file %d of %d, %d bytes sent", p.Files, p.FilesTotal, p.Sent), float64(p.Bytes)/float64(max(p.Total, 1)))
		}
	})
}

// backupSource describes a checkpoint. Each new table is checked just before it is hashed and sent,
// so that the disk has to deliver it only once for all three.
func (a *Archiver) backupSource(c checkpoint, req admin.BackupRequest) archive.BackupSource {
	src := archive.BackupSource{
		FS: a.o.FS, Dir: c.dir, History: a.o.HistoryID(), Node: a.o.Node, Position: c.Position, Note: req.Note, Protect: req.Protect,
		CheckFile: func(ctx context.Context, name string) error {
			if !kv.IsTable(name) {
				return nil
			}
			return kv.VerifyTable(ctx, a.o.FS, c.dir, name)
		},
	}
	if t, err := a.o.Store.Log.TimeOf(c.Position.LSN); err == nil {
		// Fails if the log starts at this position.
		src.Written = t.UTC()
	}
	for _, f := range c.Files {
		src.Files = append(src.Files, archive.File{Name: f.Name, Size: f.Size, Hash: f.Hash})
	}
	return src
}

func progressOf(emit func(admin.Event)) recovery.Progress {
	return func(message string, percent float64) { emit(admin.Event{Message: message, Percent: percent}) }
}

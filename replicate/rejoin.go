package replicate

import (
	"context"
	"errors"
	"fmt"

	"repld/internal/base/maxprocs"
	"repld/snapshot"
	"repld/wal"
)

// handleProbe answers one step of the sender's search for the last common position.
func (f *receiverStream) handleProbe(b []byte) error {
	p, err := decodeJSON[probe](b)
	if err != nil {
		return err
	}
	at, err := f.o.Log.PositionAt(p.LSN)
	if err != nil && !errors.Is(err, wal.ErrTrimmed) {
		return fmt.Errorf("position at %d: %w", p.LSN, err)
	}
	return f.out.send(msgProbed, probeResponse{At: at, OK: err == nil})
}

// handleBegin makes our log end at the common position. If necessary, it truncates the suffix (R9)
// or requests a snapshot (R15).
func (f *receiverStream) handleBegin(ctx context.Context, b []byte) error {
	m, err := decodeJSON[beginNotice](b)
	if err != nil {
		return err
	}
	if m.Revoke {
		if err := f.revokeVoter(max(f.target, m.Target), "records that were acked are missing"); err != nil {
			return err
		}
	}
	at, err := f.o.Log.PositionAt(m.From.LSN)
	if err != nil {
		return fmt.Errorf("position at %d: %w", m.From.LSN, err)
	}
	if at != m.From {
		return fmt.Errorf("%w: told to begin after %v, have %v", ErrProtocol, m.From, at)
	}
	if err := f.o.MayDiscard(ctx, f.source, m.From.LSN); err != nil {
		return err
	}
	f.known = m.From.LSN
	if reason := f.o.Rebuild(); reason != "" && f.purpose == Follow {
		return f.out.send(msgRebuild, rebuildRequest{Reason: reason})
	}
	if f.o.Log.End() != m.From {
		if again, err := f.truncateDiverged(m.From); again || err != nil {
			return err
		}
	}
	if err := f.out.send(msgReady, readyResponse{At: m.From}); err != nil {
		return err
	}
	f.setState(StateStream)
	if f.o.Install != nil && f.purpose == Follow {
		// Streaming can continue from here, so an interrupted snapshot transfer will not be
		// resumed.
		if err := snapshot.Discard(f.o.FS, f.o.IncomingDir); err != nil {
			f.o.Logger.Warn("cannot remove a partly received snapshot", "error", err)
		}
	}
	return f.reportProgress(0, f.at)
}

// truncateDiverged saves and removes the suffix that is not in the sender's history. If the state
// has applied part of it, it requests a snapshot instead, because writes are never undone.
func (f *receiverStream) truncateDiverged(to wal.Position) (rebuilding bool, err error) {
	applied := f.o.Applied()
	if f.o.Rewind != nil {
		if applied, err = f.o.Rewind(to); err != nil {
			return false, fmt.Errorf("rewind to %v: %w", to, err)
		}
	}
	if applied.LSN > to.LSN {
		reason := fmt.Sprintf("the logs diverge after LSN %d, but the state has applied up to LSN %d", to.LSN, applied.LSN)
		f.o.Logger.Warn("state contains writes that are not in the new history, requesting a snapshot", "common", to.String(), "applied", applied.String())
		return true, f.out.send(msgRebuild, rebuildRequest{Reason: reason})
	}
	end := f.o.Log.End()
	reason := fmt.Sprintf("not in the history of epoch %d that %s serves", f.epoch, f.source)
	d, err := f.o.Log.TruncateTail(to, wal.SaveOptions{Dir: f.o.DivergedDir, Reason: reason, Leave: f.o.DiskReserve})
	if err != nil {
		return false, fmt.Errorf("truncate the log from %v to %v: %w", end, to, err)
	}
	f.o.Logger.Warn("diverged records were saved and removed from the log", "from", to.String(), "to", end.String(), "saved", d.Path)
	f.o.OnDiverged(d)
	return false, nil
}

func (f *receiverStream) revokeVoter(target wal.LSN, reason string) error {
	f.target = target
	if !f.o.Voter() {
		return nil
	}
	f.revoked = true
	if err := f.o.SetVoter(false); err != nil {
		return fmt.Errorf("persist voter: %w", err)
	}
	f.o.Logger.Warn("this node's log does not count for commits or failover until it has caught up", "target", target, "reason", reason)
	return nil
}

// handleManifest starts receiving a snapshot. Until the snapshot replaces the log, the log still
// has everything that this node acked, so the node stays a voter. Otherwise an interrupted
// transfer, as when the active dies, could leave the cluster without a voter that the promotion
// needs (R5).
func (f *receiverStream) handleManifest(ctx context.Context, b []byte) error {
	if f.o.Install == nil {
		f.reject(CodeSnapshot, "this node does not support installing snapshots", f.o.Fence.Epoch(), f.o.Fence.Holder())
		return &RefusedError{Peer: f.source, Code: CodeSnapshot, Message: "a snapshot is needed, but this node does not support installing snapshots"}
	}
	m, err := snapshot.DecodeManifest(b)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrProtocol, err)
	}
	if m.Group != f.o.Group {
		return fmt.Errorf("%w: snapshot of group %q", ErrProtocol, m.Group)
	}
	if m.Position.Epoch > f.epoch {
		return fmt.Errorf("%w: snapshot of epoch %d on a stream of epoch %d", ErrProtocol, m.Position.Epoch, f.epoch)
	}
	if err := f.o.MayDiscard(ctx, f.source, f.known); err != nil {
		return err
	}
	f.setState(StateSnapshot)
	if err := f.o.MayReplaceState(); err != nil {
		return err
	}
	if err := f.saveBeforeSnapshot(ctx, m); err != nil {
		return err
	}
	if f.snap != nil {
		f.endBusy()
	}
	f.snap, f.manifest, f.endBusy = snapshot.NewReceiver(f.o.FS, f.o.IncomingDir), m, maxprocs.BeginBusy()
	f.snap.Leave(f.o.SnapshotHeadroom)
	seed := &SeedStatus{ID: m.ID}
	f.r.updateStatus(func(s *ReceiverStatus) { s.Seeding = seed })
	f.snap.OnChecked(func(n int) { f.r.updateStatus(func(*ReceiverStatus) { seed.Checked += int64(n) }) })
	have, err := f.snap.Begin(ctx, m)
	if err != nil {
		return fmt.Errorf("begin snapshot %s: %w", m.ID, err)
	}
	w, total := fileRequest{Files: []string{}}, int64(0)
	f.missing = map[string]int64{}
	for _, x := range m.Files {
		if _, ok := have[x.Name]; !ok {
			w.Files = append(w.Files, x.Name)
			f.missing[x.Name] = x.Size
			total += x.Size
		}
	}
	f.r.updateStatus(func(*ReceiverStatus) { seed.Total = total })
	f.o.Logger.Info("receiving a snapshot", "snapshot", m.ID, "position", m.Position.String(),
		"files", len(w.Files), "of", len(m.Files), "bytes", total)
	if err := f.out.send(msgWant, w); err != nil {
		return err
	}
	return f.maybeFinishFile(ctx)
}

func (f *receiverStream) handleFileHeader(ctx context.Context, b []byte) error {
	m, err := decodeJSON[fileHeader](b)
	if err != nil {
		return err
	}
	size, ok := f.missing[m.Name]
	if !ok || size != m.Size || f.file != nil {
		return fmt.Errorf("%w: unexpected file %q of %d bytes", ErrProtocol, m.Name, m.Size)
	}
	delete(f.missing, m.Name)
	if f.file, err = f.snap.File(m.Name); err != nil {
		return fmt.Errorf("receive %s: %w", m.Name, err)
	}
	f.fileRemaining = m.Size
	return f.maybeFinishFile(ctx)
}

func (f *receiverStream) handleFileData(ctx context.Context, b []byte) error {
	if f.file == nil || int64(len(b)) > f.fileRemaining {
		return fmt.Errorf("%w: %d bytes beyond the end of a file", ErrProtocol, len(b))
	}
	if _, err := f.file.Write(b); err != nil {
		return fmt.Errorf("receive snapshot: %w", err)
	}
	f.fileRemaining -= int64(len(b))
	f.r.updateStatus(func(s *ReceiverStatus) { s.Seeding.Done += int64(len(b)) })
	return f.maybeFinishFile(ctx)
}

// maybeFinishFile closes the current file if it is complete, and installs the snapshot if all files
// are.
func (f *receiverStream) maybeFinishFile(ctx context.Context) error {
	if f.file != nil && f.fileRemaining == 0 {
		err := f.file.Close() // verifies size and hash
		f.file = nil
		if errors.Is(err, snapshot.ErrCorrupt) {
			return fmt.Errorf("%w: snapshot from %s: %w", ErrProtocol, f.source, err)
		}
		if err != nil {
			return fmt.Errorf("receive snapshot: %w", err)
		}
	}
	if f.file != nil || len(f.missing) > 0 {
		return nil
	}
	return f.installSnapshot(ctx)
}

func (f *receiverStream) installSnapshot(ctx context.Context) error {
	if err := f.snap.Wait(); err != nil {
		return fmt.Errorf("receive snapshot: %w", err)
	}
	if err := f.checkEpoch(); err != nil {
		return err
	}
	if err := f.o.MayReplaceState(); err != nil {
		return err
	}
	m := f.manifest
	if f.inCommonPrefix(m) {
		return f.replaceState()
	}
	// Stop voting before the snapshot gets its final name, because from then on a restart installs
	// it (R11).
	if err := f.revokeVoter(max(f.target, m.Position.LSN), "its state is replaced by a snapshot"); err != nil {
		return err
	}
	f.snap.Replaces(f.shared)
	if err := f.snap.Complete(f.o.StagedDir); err != nil {
		return fmt.Errorf("complete snapshot %s: %w", m.ID, err)
	}
	if err := f.o.Install(ctx, m, f.o.StagedDir, f.shared); err != nil {
		return fmt.Errorf("install snapshot %s: %w", m.ID, err)
	}
	end := f.o.Log.End()
	if end != m.Position {
		return fmt.Errorf("snapshot %s is at %v, after its installation the log ends at %v", m.ID, m.Position, end)
	}
	if err := f.o.Log.Inherit(f.epochs); err != nil {
		f.o.Logger.Warn("cannot save the epoch history", "error", err)
	}
	f.known = end.LSN
	return f.resumeAfterSnapshot()
}

// inCommonPrefix reports whether the snapshot's position is in the part of our log that the sender
// shares.
func (f *receiverStream) inCommonPrefix(m snapshot.Manifest) bool {
	at, err := f.o.Log.PositionAt(m.Position.LSN)
	return err == nil && at == m.Position && at.LSN <= f.known
}

// saveBeforeSnapshot saves the records that the new history may lack, before receiving a snapshot
// that will replace the log (R9). Only a common position, found by the search or from the two epoch
// histories, proves that records are in both logs. Having applied them does not, because the
// cluster may have discarded them since.
func (f *receiverStream) saveBeforeSnapshot(ctx context.Context, m snapshot.Manifest) error {
	if f.inCommonPrefix(m) {
		return nil
	}
	var err error
	if f.epochs, err = f.o.Epochs(ctx, f.source); err != nil {
		f.o.Logger.Info("cannot get the epoch history from the source", "source", f.source, "error", err)
	}
	if f.shared = f.known; f.shared == 0 {
		own, err := f.o.Log.Epochs()
		if err != nil {
			f.o.Logger.Warn("cannot read the local epoch history", "error", err)
		}
		f.shared = min(own.Common(f.epochs), m.Position.LSN)
	}
	reason := fmt.Sprintf("nothing proves that %s has it, whose snapshot at %s replaces this log", f.source, m.Position)
	if f.shared > 0 {
		reason = fmt.Sprintf("not in the history of epoch %d that %s serves", f.epoch, f.source)
	}
	d, err := f.o.Log.Save(m.Position, wal.SaveOptions{Dir: f.o.DivergedDir, Reason: reason, Known: f.shared, Leave: f.o.DiskReserve})
	if err != nil {
		return fmt.Errorf("save the log before a snapshot replaces it: %w", err)
	}
	if d.Records > 0 {
		f.o.OnDiverged(d)
	}
	return nil
}

// replaceState installs a snapshot whose position is in the common prefix. The log is kept, so this
// node retains everything it has acked and stays a voter (R1, R11).
func (f *receiverStream) replaceState() error {
	m := f.manifest
	if err := f.snap.Complete(f.o.StateDir); err != nil {
		return fmt.Errorf("complete snapshot %s: %w", m.ID, err)
	}
	if err := f.o.ReplaceState(m, f.known); err != nil {
		return fmt.Errorf("replace the state by snapshot %s: %w", m.ID, err)
	}
	return f.resumeAfterSnapshot()
}

// resumeAfterSnapshot asks the sender to restart the search for the common position after a
// snapshot has been installed.
func (f *receiverStream) resumeAfterSnapshot() error {
	f.endBusy()
	f.o.Logger.Info("snapshot is installed", "snapshot", f.manifest.ID, "position", f.manifest.Position.String(), "log_end", f.o.Log.End().String())
	f.r.updateStatus(func(s *ReceiverStatus) { s.Seeding = nil })
	f.setState(StateProbe)
	return f.out.send(msgResumed, resumeRequest{Start: f.o.Log.Start(), End: f.o.Log.End(), Applied: f.o.Applied()})
}

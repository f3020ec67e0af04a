package group

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"repld/failover"
	"repld/internal/group/alarms"
	"repld/internal/group/archiving"
	"repld/internal/group/store"
	"repld/internal/group/verify"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/replicate"
	"repld/snapshot"
	"repld/wal"
)

// stateReplacer replaces the state of a standby as a whole: it quarantines a state that is wrong,
// and installs the snapshot that takes its place. It refuses to replace a state that is on hold, or
// that a promotion may be using.
type stateReplacer struct {
	o        *Options
	self     *nodeRole
	state    *store.State
	store    *store.Store
	receiver *replicate.Receiver
	follower *follower
	runner   *failover.Runner
	seeder   *archiving.Seeder
	alarms   *alarms.Registry
	events   *events.Log
	logger   *slog.Logger
}

// ReplaceState quarantines this standby's state and fetches the active's over the log stream. A
// mismatched state is always replaced as a whole, because whatever corrupted one row may have
// corrupted others.
func (sr *stateReplacer) ReplaceState(_ context.Context, reason, askedBy string) error {
	refuse := func(format string, args ...any) error {
		return &admin.Error{
			Code:    admin.CodeRefused,
			Message: fmt.Sprintf("the state of %s was not replaced: ", sr.o.Name) + fmt.Sprintf(format, args...),
		}
	}
	why := fmt.Errorf("%w: %s", errStateReplaced, reason)
	if sr.state.MissingReason() != "" {
		return refuse("the node has no state and is already waiting for a new one")
	}
	if err := sr.store.CheckReplaceable(); err != nil {
		return refuse("%v", err)
	}
	// Mark the state as missing before checking the role. A promotion changes the role before
	// checking the state, so at least one of the two notices the other.
	sr.state.SetMissing(why.Error())
	if sr.runner.Role() != failover.RoleStandby || sr.self.Active() {
		sr.state.SetMissing("")
		return refuse("the node is %s, and only a standby's state can be replaced", sr.runner.Role())
	}
	if err := sr.store.QuarantineState(why); errors.Is(err, store.ErrBusy) {
		return refuse("it is still being read after %s: try again", sr.o.Limits.CommitTimeout)
	} else if errors.Is(err, store.ErrHeld) {
		sr.state.SetMissing("")
		return refuse("%v", err)
	} else if err != nil {
		return err
	}
	sr.events.Record(events.Repair, "state quarantined; it will be replaced from the active", slog.String("reason",
		reason), slog.String("asked_by", askedBy))
	sr.logger.Warn("state quarantined; it will be replaced from the active", "reason", reason, "asked_by", askedBy)
	sr.alarms.Raise(store.AlarmState, fmt.Sprintf("the state is being replaced by the active's (%s)", reason))
	sr.follower.restart()
	return nil
}

// DiscardCopy implements [archiving.Group].
func (sr *stateReplacer) DiscardCopy(ctx context.Context, reason string) error {
	resume, err := sr.follower.pause(ctx) // no snapshot is installed between the steps
	defer resume()
	if err != nil {
		return err
	}
	if sr.state.MissingReason() == "" {
		if err := sr.ReplaceState(ctx, reason, "replctl reseed --discard-copy"); err != nil {
			return err
		}
	}
	return sr.store.DiscardQuarantined()
}

// errStateReplaced is the reason reported while a node waits for its new state.
var errStateReplaced = errors.New("the state was quarantined")

// installReceived implements replicate.ReceiverOptions.Install.
func (sr *stateReplacer) installReceived(_ context.Context, m snapshot.Manifest, dir string, known wal.LSN) error {
	return sr.Install(m, dir, known)
}

// Install replaces the log and the state with a received snapshot.
func (sr *stateReplacer) Install(m snapshot.Manifest, dir string, known wal.LSN) error {
	err := sr.store.InstallSnapshot(m, dir, known)
	if err == nil {
		sr.onSnapshotInstalled(m)
	}
	return err
}

// replaceFromSnapshot replaces the state with a received snapshot whose position is in the local
// log.
func (sr *stateReplacer) replaceFromSnapshot(m snapshot.Manifest, known wal.LSN) error {
	err := sr.store.ReplaceState(m, known)
	if err == nil {
		sr.onSnapshotInstalled(m)
	}
	return err
}

// onSnapshotInstalled is called after a snapshot has replaced the state.
func (sr *stateReplacer) onSnapshotInstalled(m snapshot.Manifest) {
	sr.alarms.Clear(store.AlarmState)
	verify.AlarmIfWrong(sr.alarms, sr.state, sr.o.Name)
	from := archiving.SeedArchive
	if r := sr.receiver.Status(); r.Running {
		from = r.Source
	} else if m.ID == archiving.SeedRestore {
		from = archiving.SeedRestore
	}
	sr.seeder.RecordInstall(admin.SeedStatus{From: from, Snapshot: m.ID, Position: m.Position, At: time.Now()})
	sr.events.Record(events.Snapshot, "snapshot installed", slog.String("from", from), slog.Any("position", m.Position),
		slog.Int64("bytes", m.Bytes()))
	sr.store.Applier.Kick()
}

// stopSnapshot cancels a reseed and any other snapshot transfer, and waits until the stream has
// left nothing that a restart would install.
func (sr *stateReplacer) stopSnapshot() error {
	sr.seeder.CancelForHold()
	if r := sr.receiver.Status(); r.Running && r.State == replicate.StateSnapshot {
		sr.follower.restart()
	}
	ctx, cancel := context.WithTimeoutCause(context.Background(), sr.o.Limits.CommitTimeout,
		errors.New("the node is held, but may still be installing a snapshot: see replctl status"))
	defer cancel()
	return sr.follower.waitStopped(ctx)
}

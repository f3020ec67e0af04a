package group

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"repld/internal/group/archiving"
	"repld/internal/group/store"
	"repld/internal/operate/admin"
	"repld/internal/operate/events"
	"repld/replicate"
	"repld/snapshot"
	"repld/wal"
)

// installReceived implements replicate.ReceiverOptions.Install.
func (g *Group) installReceived(_ context.Context, m snapshot.Manifest, dir string, known wal.LSN) error {
	return g.Install(m, dir, known)
}

// Install replaces the log and the state with a received snapshot.
func (g *Group) Install(m snapshot.Manifest, dir string, known wal.LSN) error {
	err := g.Store.InstallSnapshot(m, dir, known)
	if err == nil {
		g.onSnapshotInstalled(m)
	}
	return err
}

// replaceFromSnapshot replaces the state with a received snapshot whose position is in the local
// log.
func (g *Group) replaceFromSnapshot(m snapshot.Manifest, known wal.LSN) error {
	err := g.Store.ReplaceState(m, known)
	if err == nil {
		g.onSnapshotInstalled(m)
	}
	return err
}

// onSnapshotInstalled is called after a snapshot has replaced the state.
func (g *Group) onSnapshotInstalled(m snapshot.Manifest) {
	g.Alarms.Clear(store.AlarmState)
	from := archiving.SeedArchive
	if r := g.Receiver.Status(); r.Running {
		from = r.Source
	}
	g.seeder.RecordInstall(admin.SeedStatus{From: from, Snapshot: m.ID, Position: m.Position, At: time.Now()})
	g.events.Record(events.Snapshot, "snapshot installed", slog.String("from", from), slog.Any("position", m.Position), slog.Int64("bytes", m.Bytes()))
	g.Store.Applier.Kick()
}

// RestartStream implements archiving.Group.
func (g *Group) RestartStream() { g.Follower.restart() }

// stopSnapshot cancels a reseed and any other snapshot transfer, and waits until the stream has
// left nothing that a restart would install.
func (g *Group) stopSnapshot() error {
	g.seeder.CancelForHold()
	if r := g.Receiver.Status(); r.Running && r.State == replicate.StateSnapshot {
		g.Follower.restart()
	}
	ctx, cancel := context.WithTimeoutCause(context.Background(), g.o.Limits.CommitTimeout,
		errors.New("the node is held, but may still be installing a snapshot: see replctl status"))
	defer cancel()
	return g.Follower.waitStopped(ctx)
}

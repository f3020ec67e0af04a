package builder

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"time"

	"repld/internal/archive"
	"repld/internal/base/datadir"
	"repld/internal/kv"
	"repld/internal/recovery"
	"repld/wal"
)

// Completion describes a copy after [Complete]. Its JSON fields are those of [Result].
type Completion struct {
	Position      wal.Position `json:"position"`
	Time          time.Time    `json:"time,omitzero"`
	RecoveryPoint time.Time    `json:"recovery_point,omitzero"`
	Digest        kv.Digest    `json:"digest"`
	Keys          int64        `json:"keys"`
	PartialImport bool         `json:"partial_import"`
	Users         []string     `json:"users"`

	UserRows map[string]string `json:"-"`

	Grown        bool `json:"-"` // records were appended; otherwise only Position is set above
	PassedTarget bool `json:"-"` // a log continues after the target time
}

// Complete appends the frames of logs to the result of [Run] in o.Dir, which no node has opened, up
// to o.ToTime if that is set. point is the time of its last record. A log that cannot be read is
// skipped, so the caller must check the position. Complete may be killed and repeated.
func Complete(ctx context.Context, o Options, point time.Time, logs ...archive.Frames) (Completion, error) {
	o.Progress = func(message string, _ float64) { o.Logger.Info(message) }
	r := &restorer{Options: o, dir: filepath.Join(o.Dir, datadir.Groups, o.Group)}
	id, err := datadir.ReadIdentity(r.fs(), o.Dir)
	if err != nil {
		return Completion{}, err
	}
	if r.state, err = recovery.Open(r.stateOptions(), point); err != nil {
		return Completion{}, err
	}
	c, err := r.complete(ctx, id, logs)
	return c, errors.Join(err, r.state.Close())
}

func (r *restorer) complete(
	ctx context.Context, id datadir.Identity, logs []archive.Frames,
) (Completion, error) {
	before := r.state.Applied()
	r.state.BeforeApply = archive.Unarchived{FS: r.fs(), Dir: filepath.Join(r.dir, datadir.Unarchived)}.Add
	for _, log := range logs {
		err := r.state.Advance(ctx, log, recovery.Target{Time: r.ToTime})
		if errors.Is(err, recovery.ErrLog) {
			r.Logger.Warn("could not continue the restored copy from a log", slog.Any("error", err))
		} else if err != nil {
			return Completion{}, err
		}
	}
	// Also if nothing was appended, because an earlier call may have been killed here.
	if err := r.initLog(id); err != nil {
		return Completion{}, err
	}
	c := Completion{Position: r.state.Applied(), PassedTarget: r.state.Point.Reached}
	if c.Position == before {
		return c, nil
	}
	written := r.state.Point.Time
	err := r.describeState(ctx)
	return Completion{
		Position: c.Position, Time: written, RecoveryPoint: written, Digest: r.result.Digest,
		Keys: r.result.Keys, PartialImport: r.result.PartialImport, Users: r.result.Users,
		UserRows: r.result.UserRows, Grown: true, PassedTarget: c.PassedTarget,
	}, err
}

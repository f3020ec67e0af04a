package group

import (
	"context"
	"time"

	"repld/internal/operate/admin"
	"repld/snapshot"
)

// Checkpoints serves [admin.Checkpoints]. It lists this node's checkpoints, after creating
// one if requested.
func (a API) Checkpoints(ctx context.Context, req admin.CheckpointsRequest, _ func(admin.Event)) (admin.CheckpointsResult, error) {
	if req.Create {
		if _, err := a.Store.Ring.Take(ctx); err != nil {
			return admin.CheckpointsResult{}, err
		}
	}
	extra, err := a.Store.Ring.Extra()
	out := admin.CheckpointsResult{Node: a.o.Name, Extra: extra, Checkpoints: []admin.Checkpoint{}}
	start := a.Group.Log.Start().LSN
	for _, c := range a.Store.Ring.List() {
		out.Checkpoints = append(out.Checkpoints, admin.Checkpoint{
			ID: c.ID, Position: c.Position, Created: c.Created, Files: len(c.Files), Bytes: c.Bytes(), Digest: c.Digest, Keys: c.Keys, Dir: c.Dir, Rewind: c.Position.LSN >= start && a.Store.OnLocalLog(c.Position),
		})
	}
	return out, err
}

// checkpointStatus returns the status of the checkpoint ring, or nil if it is unused.
func checkpointStatus(ring *snapshot.Ring, every time.Duration) *admin.CheckpointStatus {
	all := ring.List()
	if len(all) == 0 && every <= 0 {
		return nil
	}
	s := &admin.CheckpointStatus{Count: len(all), Every: every}
	if len(all) > 0 {
		s.Newest, s.Created = all[0].Position, all[0].Created
	}
	s.Extra, _ = ring.Extra() // report 0 on error instead of failing the status
	return s
}

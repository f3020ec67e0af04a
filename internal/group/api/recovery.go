package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"repld/internal/group/store"
	"repld/internal/operate/admin"
)

// holdReplay serves [admin.HoldReplay]. When a hold request returns, the applier is paused and the
// hold is durable.
func (h *Handlers) holdReplay(ctx context.Context, req admin.HoldReplayRequest, _ func(admin.Event)) (admin.HoldReplayResult, error) {
	var err error
	if req.Release {
		err = h.Hold.Release()
	} else {
		err = h.Hold.Begin(req.Reason)
	}
	if err != nil {
		return admin.HoldReplayResult{}, err
	}
	r := admin.HoldReplayResult{
		Node:    h.Settings.Node,
		Hold:    h.Hold.Info(),
		Applied: h.Store.State.Applied(),
		Durable: h.Store.Log.Durable(),
	}
	if next := r.Applied.LSN + 1; next <= r.Durable.LSN {
		if t, err := h.Store.Log.TimeOf(next); err == nil {
			r.Next = t
		}
	}
	return r, nil
}

// backup serves [admin.Backup].
func (h *Handlers) backup(ctx context.Context, req admin.BackupRequest, emit func(admin.Event)) (admin.BackupResult, error) {
	if !h.Settings.HasArchive {
		return admin.BackupResult{}, admin.UsageErrorf("node %s has no archive: set archive.url in its configuration", h.Settings.Node)
	}
	return h.Archiver.Backup(ctx, req, emit)
}

// checkpoints serves [admin.Checkpoints]. It lists this node's checkpoints, after creating
// one if requested.
func (h *Handlers) checkpoints(ctx context.Context, req admin.CheckpointsRequest, _ func(admin.Event)) (admin.CheckpointsResult, error) {
	var err error
	switch {
	case req.Create && req.NoDigest:
		err = h.Store.CreateCheckpoint(ctx)
	case req.Create:
		err = h.Store.CreateCheckpointWithDigest(ctx)
	case !req.NoDigest:
		h.Store.RequestDigests()
	}
	if errors.Is(err, store.ErrWrong) {
		err = &admin.Error{Code: admin.CodeRefused, Message: err.Error()}
	}
	if err != nil {
		return admin.CheckpointsResult{}, err
	}
	extra, err := h.Store.Ring.Extra()
	out := admin.CheckpointsResult{Node: h.Settings.Node, Extra: extra, Checkpoints: []admin.Checkpoint{}}
	start := h.Store.Log.Start().LSN
	for _, c := range h.Store.Ring.List() {
		out.Checkpoints = append(out.Checkpoints, admin.Checkpoint{
			ID:       c.ID,
			Position: c.Position,
			Created:  c.Created,
			Files:    len(c.Files),
			Bytes:    c.Bytes(),
			Digest:   c.Digest,
			Keys:     c.Keys,
			Dir:      c.Dir,
			Rewind:   c.Position.LSN >= start && h.Store.OnLocalLog(c.Position),
		})
	}
	return out, err
}

// reseed serves [admin.Reseed].
func (h *Handlers) reseed(ctx context.Context, req admin.ReseedRequest, emit func(admin.Event)) (admin.ReseedResult, error) {
	if h.Shipper != nil {
		return admin.ReseedResult{Node: h.Settings.Node}, &admin.Error{
			Code: admin.CodeRefused,
			Message: fmt.Sprintf("nothing was changed: node %s is a log-shipping standby; to reseed it, stop it and "+
				"empty its data directory", h.Settings.Node),
		}
	}
	return h.Seeder.Reseed(ctx, req, emit)
}

// aroundSalvage tells the active which node has the records: by default, the one that forwards.
func (h *Handlers) aroundSalvage(next salvageFunc) salvageFunc {
	return func(ctx context.Context, req admin.SalvageRequest, emit func(admin.Event)) (admin.SalvageResult, error) {
		if !h.Self.Active() {
			req.Node = cmp.Or(req.Node, h.Settings.Node)
		}
		return next(ctx, req, emit)
	}
}

// checkReceipt serves [admin.CheckReceipt].
func (h *Handlers) checkReceipt(ctx context.Context, req admin.ReceiptRequest, _ func(admin.Event)) (admin.ReceiptResult, error) {
	return h.History.CheckReceipt(ctx, req)
}

// drill serves [admin.Drill]. If the request names no node, the drill runs on this
// node if it is a standby, and otherwise on the first connected standby.
func (h *Handlers) drill(ctx context.Context, req admin.DrillRequest, emit func(admin.Event)) (admin.DrillResult, error) {
	node := req.Node
	if node == "" && h.Self.Active() {
		for _, s := range h.Status.NodeStatus().Standbys {
			if s.State == "stream" && node == "" {
				node = s.Node
			}
		}
		if node == "" && h.Settings.HasPeers {
			return admin.DrillResult{}, &admin.Error{
				Code:    admin.CodeFailed,
				Message: "cannot run a drill: no standby is connected; see replctl status",
			}
		}
	}
	if node != "" && node != h.Settings.Node {
		return admin.Drill.Forward(ctx, h.server, node, admin.DrillRequest{Node: node}, emit)
	}
	return h.Drills.Drill(ctx, false, func(line string) { emit(admin.Event{Message: line}) })
}

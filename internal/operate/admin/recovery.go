package admin

import (
	"context"
	"net/http"
)

// RecoveryHandler is an optional extension of Handler for backup and point-in-time recovery.
// NewHandler serves it if the Handler implements it.
type RecoveryHandler interface {
	// Hold pauses or resumes log replay on a standby.
	Hold(ctx context.Context, req HoldReplayRequest, emit func(Event)) (HoldReplayResult, error)
	// Salvage reapplies quarantined records, or reports what reapplying them would do.
	Salvage(ctx context.Context, req SalvageRequest, emit func(Event)) (SalvageResult, error)
	// Backup copies a node's state into its archive.
	Backup(ctx context.Context, req BackupRequest, emit func(Event)) (BackupResult, error)
	// Checkpoints lists the checkpoints that a node keeps.
	Checkpoints(ctx context.Context, req CheckpointsRequest, emit func(Event)) (CheckpointsResult, error)
	// Reseed replaces a standby's state with a copy from the active or the archive.
	Reseed(ctx context.Context, req ReseedRequest, emit func(Event)) (ReseedResult, error)
}

func serveRecovery(mux *http.ServeMux, s *service, handler Handler) {
	h, ok := handler.(RecoveryHandler)
	if !ok {
		return
	}
	mux.HandleFunc(PathHold, streamHandler(s, true, func(ctx context.Context, r HoldReplayRequest, emit func(Event)) (Event, error) {
		out, err := h.Hold(ctx, r, emit)
		return Event{Hold: &out}, err
	}))
	mux.HandleFunc(PathSalvage, streamHandler(s, false, func(ctx context.Context, r SalvageRequest, emit func(Event)) (Event, error) {
		out, err := h.Salvage(ctx, r, emit)
		return Event{Salvage: &out}, err
	}))
	mux.HandleFunc(PathBackup, streamHandler(s, false, func(ctx context.Context, r BackupRequest, emit func(Event)) (Event, error) {
		out, err := h.Backup(ctx, r, emit)
		return Event{Backup: &out}, err
	}))
	mux.HandleFunc(PathCheckpoints, streamHandler(s, false, func(ctx context.Context, r CheckpointsRequest, emit func(Event)) (Event, error) {
		out, err := h.Checkpoints(ctx, r, emit)
		return Event{Checkpoints: &out}, err
	}))
	mux.HandleFunc(PathReseed, streamHandler(s, true, func(ctx context.Context, r ReseedRequest, emit func(Event)) (Event, error) {
		out, err := h.Reseed(ctx, r, emit)
		return Event{Reseed: &out}, err
	}))
}

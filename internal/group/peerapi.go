package group

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"repld/failover"
	"repld/internal/group/peers"
	"repld/internal/operate/admin"
	"repld/wal"
)

// PeerHandler returns the HTTP handler for calls from other nodes.
func (g *Group) PeerHandler(forwarded http.Handler) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST "+peers.PathState, peers.JSONHandler(g.Gossip.handleEpochExchange))
	mux.HandleFunc("GET "+peers.PathSurvey, peers.JSONHandler(func(context.Context, struct{}) (SurveyResponse, error) { return g.surveyResponse(), nil }))
	mux.HandleFunc("POST "+peers.PathFence, peers.JSONHandler(g.grantEpoch))
	mux.HandleFunc("GET "+peers.PathStatus, peers.JSONHandler(func(context.Context, struct{}) (admin.NodeStatus, error) { return g.NodeStatus(), nil }))
	mux.HandleFunc("POST "+peers.PathRoster, peers.JSONHandler(g.Roles.HandlePoll))
	mux.HandleFunc("POST "+peers.PathMark, peers.JSONHandler(func(ctx context.Context, r peers.DigestMarkRequest) (a peers.DigestMarkResponse, err error) {
		a.LSN, err = g.AppendDigestMark(ctx, r.ID)
		return a, err
	}))
	g.successor.RegisterHandlers(mux)
	g.verifier.RegisterHandlers(mux)
	g.History.RegisterHandlers(mux)
	mux.HandleFunc("POST "+peers.PathReplace, peers.JSONHandler(func(ctx context.Context, r peers.ReplaceStateRequest) (none struct{}, err error) {
		return none, g.ReplaceState(ctx, r.Reason, r.RequestedBy)
	}))
	mux.HandleFunc("GET "+peers.PathFrames, peers.ServeFrames(g.Log, g.logger))
	mux.HandleFunc("GET "+peerEpochs, peers.JSONHandler(func(context.Context, struct{}) (wal.Epochs, error) { return g.Log.Epochs() }))
	mux.HandleFunc("GET "+peerHistoryID, peers.JSONHandler(g.handleHistoryID))
	mux.HandleFunc("GET "+peerOrigin, peers.JSONHandler(g.handleHistory))
	mux.HandleFunc("GET "+peerSizeLimit, peers.JSONHandler(g.handleSizeLimit))
	mux.Handle(peers.PathAdmin+"/", http.StripPrefix(peers.PathAdmin, forwarded))
	return mux
}

// grantEpoch grants an epoch to a candidate (R3, R5). When it returns, the grant is durable, this
// node appends and acknowledges nothing from older epochs, and the position in the answer is final
// for those epochs. It is idempotent for the same candidate. If it refuses, the answer carries this
// node's current epoch.
func (g *Group) grantEpoch(ctx context.Context, r peers.FenceRequest) (failover.Answer, error) {
	err := g.Fence.Grant(r.Epoch, r.Candidate, r.Sync)
	switch {
	case errors.Is(err, failover.ErrFailed):
		g.node.Fail(fmt.Errorf("epoch file: %w", err))
		return failover.Answer{}, err
	case errors.Is(err, failover.ErrStaleEpoch), errors.Is(err, failover.ErrConflict):
		g.logger.Info("epoch not granted", "epoch", r.Epoch, "candidate", r.Candidate, "error", err)
		return g.SurveyAnswer(), nil
	case err != nil:
		return failover.Answer{}, err
	}
	if err := g.Follower.waitStopped(ctx); err != nil {
		return failover.Answer{}, fmt.Errorf("log stream of an older epoch did not stop: %w", err)
	}
	g.logger.Info("epoch granted", "epoch", r.Epoch, "candidate", r.Candidate)
	return g.SurveyAnswer(), nil
}

// AppendDigestMark appends a digest mark on the active, and returns its LSN once it is applied
// here.
func (g *Group) AppendDigestMark(ctx context.Context, id string) (at wal.LSN, err error) {
	done := make(chan error, 1)
	g.Seq.AppendDigestMark(ctx, id, func(lsn wal.LSN, err error) {
		at = lsn
		done <- err
	})
	select {
	case err := <-done:
		return at, err
	case <-ctx.Done():
		return 0, fmt.Errorf("digest mark is not committed: %w", context.Cause(ctx))
	}
}

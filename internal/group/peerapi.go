package group

import (
	"context"
	"net/http"

	"repld/internal/group/peers"
	"repld/internal/operate/admin"
	"repld/wal"
)

// newPeerHandler returns the result of [Group.PeerHandler].
func (g *builder) newPeerHandler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST "+peers.PathState, peers.JSONHandler(g.Gossip.handleEpochExchange))
	mux.HandleFunc("GET "+peers.PathSurvey, peers.JSONHandler(func(context.Context, struct{}) (SurveyResponse, error) {
		return g.Survey.response(), nil
	}))
	mux.HandleFunc("POST "+peers.PathFence, peers.JSONHandler(g.epochs.grant))
	mux.HandleFunc("POST "+peers.PathStandbyLease, peers.JSONHandler(g.newGrantor().Grant))
	mux.HandleFunc("GET "+peers.PathStatus, peers.JSONHandler(func(context.Context, struct{}) (admin.NodeStatus, error) {
		return g.status.NodeStatus(), nil
	}))
	mux.HandleFunc("POST "+peers.PathRoster, peers.JSONHandler(g.Roles.HandlePoll))
	mux.HandleFunc("POST "+peers.PathMark,
		peers.JSONHandler(func(ctx context.Context, r peers.DigestMarkRequest) (a peers.DigestMarkResponse, err error) {
			a.LSN, err = internalWrites{g.Seq}.AppendDigestMark(ctx, r.ID)
			return a, err
		}))
	g.successor.RegisterHandlers(mux)
	g.verifier.RegisterHandlers(mux)
	g.History.RegisterHandlers(mux)
	g.Salvage.RegisterHandlers(mux)
	mux.HandleFunc("POST "+peers.PathReplace,
		peers.JSONHandler(func(ctx context.Context, r peers.ReplaceStateRequest) (none struct{}, err error) {
			return none, g.Replacer.ReplaceState(ctx, r.Reason, r.RequestedBy)
		}))
	mux.HandleFunc("GET "+peers.PathFrames, peers.ServeFrames(g.Log, g.logger))
	mux.HandleFunc("GET "+peerEpochs, peers.JSONHandler(func(context.Context, struct{}) (wal.Epochs, error) { return g.Log.Epochs() }))
	mux.HandleFunc("GET "+peerHistoryID, peers.JSONHandler(g.lineage.handleHistoryID))
	mux.HandleFunc("GET "+peerOrigin, peers.JSONHandler(g.lineage.handleHistory))
	mux.HandleFunc("GET "+peerSizeLimit, peers.JSONHandler(g.handleSizeLimit))
	mux.Handle(peers.PathAdmin+"/", http.StripPrefix(peers.PathAdmin, g.admin))
	return mux
}

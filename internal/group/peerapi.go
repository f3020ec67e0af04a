package group

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"repld/failover"
	"repld/internal/group/peers"
	"repld/internal/operate/admin"
	"repld/wal"
)

// PeerHandler answers the calls of other nodes.
func (g *Group) PeerHandler(forwarded http.Handler) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST "+peers.PathState, peers.Answer(g.exchange))
	mux.HandleFunc("GET "+peers.PathSurvey, peers.Answer(func(context.Context, struct{}) (Surveyed, error) { return g.surveyed(), nil }))
	mux.HandleFunc("POST "+peers.PathFence, peers.Answer(g.grant))
	mux.HandleFunc("GET "+peers.PathStatus, peers.Answer(func(context.Context, struct{}) (admin.NodeStatus, error) { return g.NodeStatus(), nil }))
	mux.HandleFunc("POST "+peers.PathRoster, peers.Answer(g.Roster.Answer))
	mux.HandleFunc("POST "+peers.PathMark, peers.Answer(func(ctx context.Context, r peers.MarkRequest) (a peers.MarkAnswer, err error) {
		a.LSN, err = g.Mark(ctx, r.ID)
		return a, err
	}))
	g.successor.Answer(mux)
	g.verifier.Answer(mux)
	g.History.Answer(mux)
	mux.HandleFunc("POST "+peers.PathReplace, peers.Answer(func(ctx context.Context, r peers.ReplaceRequest) (none struct{}, err error) {
		return none, g.ReplaceState(ctx, r.Reason, r.Asked)
	}))
	mux.HandleFunc("GET "+peers.PathFrames, peers.ServeFrames(g.Log, g.logger))
	mux.HandleFunc("GET "+peerEpochs, peers.Answer(func(context.Context, struct{}) (wal.Epochs, error) { return g.Log.Epochs() }))
	mux.Handle(peers.PathAdmin+"/", http.StripPrefix(peers.PathAdmin, forwarded))
	return mux
}

// exchange takes note of a peer's epoch and tells it ours.
func (g *Group) exchange(_ context.Context, theirs peers.NodeState) (peers.NodeState, error) {
	g.observe("", theirs)
	if theirs.Holder == g.Follower.Target() && !g.Receiver.Status().Running {
		g.Follower.kick() // it may be ready to serve now
	}
	return g.epochState(), nil
}

func (g *Group) epochState() peers.NodeState {
	st := g.Fence.State()
	return peers.NodeState{Epoch: st.Epoch(), Holder: st.Holder(), Sync: st.Sync()}
}

// grant promises an epoch to a candidate (R3, R5). When it answers, the promise is durable, nothing of an older epoch is appended or acked here any more,
// and the position in the answer is final for those epochs. Called twice for the same candidate it answers the same way; a refusal answers with the
// epoch that this node obeys.
func (g *Group) grant(ctx context.Context, r peers.FenceRequest) (failover.Answer, error) {
	err := g.Fence.Grant(r.Epoch, r.Candidate, r.Sync)
	switch {
	case errors.Is(err, failover.ErrFailed):
		g.node.Fail(fmt.Errorf("epoch file: %w", err))
		return failover.Answer{}, err
	case errors.Is(err, failover.ErrStaleEpoch), errors.Is(err, failover.ErrConflict):
		g.logger.Info("epoch not granted", "epoch", r.Epoch, "candidate", r.Candidate, "error", err)
		return g.Answer(), nil
	case err != nil:
		return failover.Answer{}, err
	}
	if err := g.Follower.settled(ctx); err != nil {
		return failover.Answer{}, fmt.Errorf("stream of an older epoch does not end: %w", err)
	}
	g.logger.Info("epoch granted", "epoch", r.Epoch, "candidate", r.Candidate)
	return g.Answer(), nil
}

// Mark appends a digest mark on the active, and returns its LSN once it is applied here.
func (g *Group) Mark(ctx context.Context, id string) (at wal.LSN, err error) {
	done := make(chan error, 1)
	g.Seq.Mark(ctx, id, func(lsn wal.LSN, err error) {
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

// gossip exchanges epochs with the peers, so that a node that was away learns of a newer one (R15).
func (g *Group) gossip(ctx context.Context) error {
	t := time.NewTicker(g.o.Gossip)
	defer t.Stop()
	for n := 0; ; n++ {
		select {
		case <-t.C:
			if n%calmGossip == 0 || !g.calm() {
				g.AskEpochs(ctx, g.o.Gossip*5, nil)
			}
			g.refollow()
		case <-g.met:
			g.AskEpochs(ctx, g.o.Gossip*5, nil)
		case <-ctx.Done():
			return nil
		}
	}
}

// calmGossip is of how many exchanges one takes place while all is calm.
const calmGossip = 10

// calm reports whether the log flows, and heartbeats tell what an exchange would: that all obey this node's epoch.
func (g *Group) calm() bool {
	own := g.epochState()
	for _, peer := range g.o.PeerNames() {
		if b, _ := g.Voter.Last(peer); g.Voter.Suspected(peer) || b.Epoch != own.Epoch || b.Holder != own.Holder || b.Sync.Version != own.Sync.Version {
			return false
		}
	}
	return g.Receiver.Status().Running || g.Active() && len(g.Sender.Standbys()) >= len(g.o.DataPeers())
}

// refollow makes a standby follow the holder of the epoch, should it follow nobody: a step of a promotion that was given up may have ended that late (R15).
func (g *Group) refollow() {
	if holder := g.OtherHolder(); holder != "" && g.Follower.Target() == "" && g.Runner.Role() == failover.RoleStandby {
		g.Follower.follow(holder)
	}
}

// AskEpochs exchanges epochs with all connected peers until all have answered, or enough, if it is given. It returns who did.
func (g *Group) AskEpochs(ctx context.Context, limit time.Duration, enough func(answered []string) bool) (answered []string) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	all := g.Peers.Mesh.Peers()
	results := make(chan string, len(all)) // names, "" for one that does not answer
	asked := 0
	for _, p := range all {
		if !p.Connected {
			continue
		}
		asked++
		go func() {
			var theirs peers.NodeState
			err := g.Peers.Call(ctx, p.Name, peers.PathState, g.epochState(), &theirs)
			if err != nil {
				results <- ""
				return
			}
			g.observe(p.Name, theirs)
			results <- p.Name
		}()
	}
	for range asked {
		if name := <-results; name != "" {
			answered = append(answered, name)
		}
		if enough != nil && enough(answered) {
			break
		}
	}
	return answered
}

// confirmLimit bounds how long a node that stood still waits for peers that do not answer.
const confirmLimit = 500 * time.Millisecond

// Confirm asks the peers, after this process stood still, whether it is still the active. It returns false when it is not. Peers that do not answer within
// confirmLimit are passed over: a node that nobody can reach gets no acks for k ≥ 1 either, and for k = 0 there is nobody left to ask.
// One that was silent before is not waited for when a majority has answered: see saysEnough.
func (g *Group) Confirm() bool {
	g.confirming.Lock()
	defer g.confirming.Unlock()
	if !g.Guard.Paused() {
		return g.Active()
	}
	deadline := time.Now().Add(confirmLimit)
	for g.Active() && time.Now().Before(deadline) {
		if g.SaysEnough(g.AskEpochs(context.Background(), time.Until(deadline), g.SaysEnough)) {
			break
		}
		select {
		case <-g.met: // a session came up: ask again
		case <-time.After(confirmLimit / 10):
		}
	}
	g.Guard.Cleared()
	return g.Active()
}

// SaysEnough reports whether the answers of these peers tell that nobody was promoted: all peers, or a majority of the voters and all but those that are suspected. The latter is for
// automatic failover, where the next active opens only once a majority obeys its epoch (outlastOlder), so that one of them has told it. A cluster that has lost a node would wait
// for that one otherwise, whenever the active stood still for a moment.
func (g *Group) SaysEnough(answered []string) bool {
	for _, name := range g.o.PeerNames() {
		if !slices.Contains(answered, name) && !(g.majorityLease() && g.Voter.Suspected(name)) {
			return false
		}
	}
	return 2*(len(answered)+1) > len(g.o.Others())+1
}

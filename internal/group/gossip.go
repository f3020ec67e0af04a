package group

import (
	"context"
	"slices"
	"time"

	"repld/failover"
	"repld/internal/base/doze"
	"repld/internal/base/turn"
	"repld/internal/group/clocks"
	"repld/internal/group/election"
	"repld/internal/group/peers"
	"repld/replicate"
)

// gossip asks the peers which epoch they obey: now and then, when a session comes up, and after this process stood still.
type gossip struct {
	o        *Options
	peers    *peers.Others
	fence    *failover.Fence
	runner   *failover.Runner
	voter    *election.Voter
	guard    *clocks.PauseGuard
	sender   *replicate.Sender
	receiver *replicate.Receiver
	follower *follower
	active   func() bool
	elected  func() bool                          // the lease needs a majority of the voters
	observe  func(from string, s peers.NodeState) // takes note of an epoch

	met        chan struct{} // capacity 1: a session with a peer came up
	confirming turn.Mutex    // one Confirm at a time
}

// meet tells that a session with a peer came up.
func (g *gossip) meet() {
	g.follower.kick()
	select {
	case g.met <- struct{}{}:
	default:
	}
}

// exchange takes note of a peer's epoch and tells it ours.
func (g *gossip) exchange(_ context.Context, theirs peers.NodeState) (peers.NodeState, error) {
	g.observe("", theirs)
	if theirs.Holder == g.follower.Target() && !g.receiver.Status().Running {
		g.follower.kick() // it may be ready to serve now
	}
	return g.epochState(), nil
}

func (g *gossip) epochState() peers.NodeState {
	st := g.fence.State()
	return peers.NodeState{Epoch: st.Epoch(), Holder: st.Holder(), Sync: st.Sync()}
}

// run exchanges epochs with the peers, so that a node that was away learns of a newer one (R15).
func (g *gossip) run(ctx context.Context) error {
	t := g.o.bell.Ticker(g.o.Gossip, doze.Seldom)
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
func (g *gossip) calm() bool {
	own := g.epochState()
	for _, peer := range g.o.PeerNames() {
		if b, _ := g.voter.Last(peer); g.voter.Suspected(peer) || b.Epoch != own.Epoch || b.Holder != own.Holder || b.Sync.Version != own.Sync.Version {
			return false
		}
	}
	return g.receiver.Status().Running || g.active() && len(g.sender.Standbys()) >= len(g.o.DataPeers())
}

// refollow makes a standby follow the holder of the epoch, should it follow nobody: a step of a promotion that was given up may have ended that late (R15).
func (g *gossip) refollow() {
	if holder := g.fence.Holder(); holder != "" && holder != g.o.Name && g.follower.Target() == "" && g.runner.Role() == failover.RoleStandby {
		g.follower.follow(holder)
	}
}

// AskEpochs exchanges epochs with all connected peers until all have answered, or enough, if it is given. It returns who did.
func (g *gossip) AskEpochs(ctx context.Context, limit time.Duration, enough func(answered []string) bool) (answered []string) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	all := g.peers.Mesh.Peers()
	results := make(chan string, len(all)) // names, "" for one that does not answer
	asked := 0
	for _, p := range all {
		if !p.Connected {
			continue
		}
		asked++
		go func() {
			var theirs peers.NodeState
			err := g.peers.Call(ctx, p.Name, peers.PathState, g.epochState(), &theirs)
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
// One that was silent before is not waited for when a majority has answered: see SaysEnough.
func (g *gossip) Confirm() bool {
	g.confirming.Lock()
	defer g.confirming.Unlock()
	if !g.guard.Paused() {
		return g.active()
	}
	deadline := time.Now().Add(confirmLimit)
	for g.active() && time.Now().Before(deadline) {
		if g.SaysEnough(g.AskEpochs(context.Background(), time.Until(deadline), g.SaysEnough)) {
			break
		}
		select {
		case <-g.met: // a session came up: ask again
		case <-time.After(confirmLimit / 10):
		}
	}
	g.guard.Cleared()
	return g.active()
}

// SaysEnough reports whether the answers of these peers tell that nobody was promoted: all peers, or a majority of the voters and all but those that are suspected. The latter is for
// automatic failover, where the next active opens only once a majority obeys its epoch (outlastOlder), so that one of them has told it. A cluster that has lost a node would wait
// for that one otherwise, whenever the active stood still for a moment.
func (g *gossip) SaysEnough(answered []string) bool {
	for _, name := range g.o.PeerNames() {
		if !slices.Contains(answered, name) && !(g.elected() && g.voter.Suspected(name)) {
			return false
		}
	}
	return 2*(len(answered)+1) > len(g.o.Others())+1
}

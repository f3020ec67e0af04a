package group

import (
	"context"
	"slices"
	"time"

	"repld/failover"
	"repld/internal/base/chanmutex"
	"repld/internal/base/quiesce"
	"repld/internal/group/clocks"
	"repld/internal/group/election"
	"repld/internal/group/peers"
	"repld/replicate"
)

// gossip exchanges epochs with the peers: periodically, when a peer connects, and after a process
// pause.
type gossip struct {
	o        *Options
	peers    *peers.Client
	fence    *failover.Fence
	runner   *failover.Runner
	voter    *election.Voter
	guard    *clocks.PauseGuard
	sender   *replicate.Sender
	receiver *replicate.Receiver
	follower *follower
	active   func() bool
	// Reports whether the lease needs a majority of the voters.
	majorityLease func() bool
	observe       func(from string, s peers.NodeState) // records an epoch

	peerConnected chan struct{}   // capacity 1
	confirming    chanmutex.Mutex // serializes ConfirmStillActive
}

// onPeerConnected is called when a session with a peer is established.
func (g *gossip) onPeerConnected() {
	g.follower.kick()
	select {
	case g.peerConnected <- struct{}{}:
	default:
	}
}

// handleEpochExchange records a peer's epoch and returns this node's.
func (g *gossip) handleEpochExchange(_ context.Context, theirs peers.NodeState) (peers.NodeState, error) {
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
	timeout := max(5*g.o.Heartbeat.Epochs, g.o.Timeouts().Survey())
	t := g.o.quiescence.Ticker(g.o.Heartbeat.Epochs, quiesce.Interval)
	defer t.Stop()
	for n := 0; ; n++ {
		select {
		case <-t.C:
			if n%stableGossipTicks == 0 || !g.peersAgreeOnEpoch() {
				g.ExchangeEpochs(ctx, timeout, nil)
			}
			g.resumeFollowing()
		case <-g.peerConnected:
			g.ExchangeEpochs(ctx, timeout, nil)
		case <-ctx.Done():
			return nil
		}
	}
}

// stableGossipTicks is the number of ticks per exchange while the group is stable.
const stableGossipTicks = 10

// peersAgreeOnEpoch reports whether the log is streaming and heartbeats show that all peers are in
// this node's epoch, so that an exchange would add nothing.
func (g *gossip) peersAgreeOnEpoch() bool {
	own := g.epochState()
	for _, peer := range g.o.PeerNames() {
		if b, _ := g.voter.LastHeartbeat(peer); g.voter.Suspected(peer) || b.Epoch != own.Epoch || b.Holder != own.Holder || b.Sync.Version != own.Sync.Version {
			return false
		}
	}
	return g.receiver.Status().Running || g.active() && len(g.sender.Standbys()) >= len(g.o.DataPeers())
}

// resumeFollowing makes a standby that has no source follow the holder of the epoch. A standby can
// lose its source when a step of an abandoned promotion finishes late (R15).
func (g *gossip) resumeFollowing() {
	if holder := g.fence.Holder(); holder != "" && holder != g.o.Name && g.follower.Target() == "" && g.runner.Role() == failover.RoleStandby {
		g.follower.follow(holder)
	}
}

// ExchangeEpochs exchanges epochs with all connected peers and returns those that replied. It
// returns early if enough is not nil and reports true.
func (g *gossip) ExchangeEpochs(ctx context.Context, limit time.Duration, enough func(answered []string) bool) (answered []string) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	all := g.peers.Mesh.Peers()
	results := make(chan string, len(all)) // peer names; "" for a failed call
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

// ConfirmStillActive reports whether this node is still the active. After a process pause, it first
// checks with the peers. Peers that do not reply in time are skipped: with k ≥ 1 an
// isolated node gets no acks anyway, and with k = 0 there is no other node to ask. Once a majority
// has replied, it does not wait for peers that are already suspected; see EnoughReplies.
func (g *gossip) ConfirmStillActive() bool {
	g.confirming.Lock()
	defer g.confirming.Unlock()
	if !g.guard.Paused() {
		return g.active()
	}
	deadline := time.Now().Add(g.o.Timeouts().Survey())
	for g.active() && time.Now().Before(deadline) {
		if g.EnoughReplies(g.ExchangeEpochs(context.Background(), time.Until(deadline), g.EnoughReplies)) {
			break
		}
		select {
		case <-g.peerConnected: // a session came up: ask again
		case <-time.After(peers.SurveyTimeout / 10):
		}
	}
	g.guard.Clear()
	return g.active()
}

// EnoughReplies reports whether replies from these peers prove that no other node was promoted. It
// requires replies from all peers or, with automatic failover, from a majority of the voters that
// includes every unsuspected peer. The latter suffices because a new active opens only after a
// majority has accepted its epoch (waitForOlderLeases), so one of the replies would carry that
// epoch. Without this rule, a cluster that has lost a node would wait for it after every short
// pause of the active.
func (g *gossip) EnoughReplies(answered []string) bool {
	for _, name := range g.o.PeerNames() {
		if !slices.Contains(answered, name) && !(g.majorityLease() && g.voter.Suspected(name)) {
			return false
		}
	}
	return 2*(len(answered)+1) > len(g.o.OtherNodes())+1
}

package election

import (
	"context"
	"time"

	"repld/failover"
)

// EachLastHeartbeat yields the newest heartbeat of each peer.
func (v *Voter) EachLastHeartbeat(yield func(failover.Beat)) {
	for _, p := range v.peers() {
		if b, ok := v.peerStates.last(p); ok {
			yield(b)
		}
	}
}

// Heartbeats returns the newest heartbeat of each node, including this one.
func (v *Voter) Heartbeats() map[string]failover.Beat {
	own := v.o.Node.Self().Beat
	all := map[string]failover.Beat{own.Node: own}
	v.EachLastHeartbeat(func(b failover.Beat) { all[b.Node] = b })
	return all
}

// AwaitMaintenance waits until a peer reports that it has persisted m or a newer setting. It
// returns false if ctx is done first.
func (v *Voter) AwaitMaintenance(ctx context.Context, peer string, m failover.Maintenance) bool {
	return v.AwaitHeartbeat(ctx, peer, func(b failover.Beat) bool { return b.Node != "" && !m.Newer(b.Paused) })
}

// AwaitHeartbeat waits until the last heartbeat of a peer, which is zero if there is none, matches.
// It returns false if ctx is done first.
func (v *Voter) AwaitHeartbeat(ctx context.Context, peer string, match func(failover.Beat) bool) bool {
	t := time.NewTicker(TickInterval)
	defer t.Stop()
	for {
		if b, _ := v.peerStates.last(peer); match(b) {
			return true
		}
		select {
		case <-t.C:
		case <-ctx.Done():
			return false
		}
	}
}

// ActiveInMaintenance returns a peer that last reported being active in maintenance mode and is not
// known to be dead, or "" if there is none. Such an active keeps serving without a majority.
func (v *Voter) ActiveInMaintenance() (node string) {
	v.promise.Lock()
	defer v.promise.Unlock()
	for _, peer := range v.peers() {
		if b, ok := v.peerStates.last(peer); ok && b.Paused.On && (b.Role == failover.RoleActive || b.Role == failover.RoleCandidate) && !v.promise.Gone(peer) {
			return peer
		}
	}
	return ""
}

// LastHeartbeat returns the newest heartbeat of a peer, or false if there is none.
func (v *Voter) LastHeartbeat(peer string) (failover.Beat, bool) { return v.peerStates.last(peer) }

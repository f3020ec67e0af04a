package failover

import "slices"

// Heartbeats may use a separate network. An active whose data network has failed then keeps its
// lease but cannot commit, although its standbys are healthy and could continue. Each node
// therefore reports its replication sessions (Beat.Linked), and such an active steps down if
// another node could take over.

// betterConnectedPeer returns a standby that has enough sessions to be promoted and to commit. It
// returns "" if there is none, or if this node has enough sessions itself.
func (d *Detector) betterConnectedPeer() string {
	if d.self.Linked == nil || d.canCommit(d.self.Beat, "") && (d.self.Role == RoleActive || d.reachesMajority(d.self.Beat, "")) {
		return ""
	}
	for _, n := range d.o.Nodes {
		p := d.peers[n]
		if p == nil || !p.everSeen || p.beat.Role == RoleCandidate || d.checkCandidate(n, p.beat) != nil || p.beat.Epoch != d.self.Epoch {
			continue
		}
		if quiet, _ := d.peerUnresponsive(p); !quiet && d.canCommit(p.beat, d.o.Node) && d.reachesMajority(p.beat, d.o.Node) {
			return n
		}
	}
	return ""
}

// canCommit reports whether a node has sessions with enough data nodes to commit, not counting
// exclude.
func (d *Detector) canCommit(b Beat, exclude string) bool {
	copies := 0
	for _, n := range b.Linked {
		if n != exclude && slices.Contains(d.o.Nodes, n) {
			copies++
		}
	}
	return copies >= d.self.Sync.K
}

// reachesMajority reports whether a node has sessions with a majority of the voters, not counting
// exclude. Token updates and grants travel on those sessions.
func (d *Detector) reachesMajority(b Beat, exclude string) bool {
	reached := 1
	for _, n := range b.Linked {
		if n != exclude && (n == d.o.Node || d.peers[n] != nil) {
			reached++
		}
	}
	return reached > (len(d.peers)+1)/2
}

// stepDownIfIsolated makes the active step down once it has been unable to commit for StepDown,
// provided that another node could commit.
func (d *Detector) stepDownIfIsolated() {
	to := d.betterConnectedPeer()
	switch {
	case to == "":
		d.isolatedSince = 0
	case d.isolatedSince == 0:
		d.isolatedSince = d.now
	case d.now-d.isolatedSince >= d.o.StepDown:
		d.isolatedSince = d.now // repeat after another StepDown if still active
		d.emit(GiveUp{Reason: "this node receives heartbeats but has too few replication connections to commit, while " + to + " has enough"})
	}
}

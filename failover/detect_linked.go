package failover

import "slices"

// Heartbeats may have a network of their own. Then an active whose data network died is heard by everybody, keeps its lease, and commits nothing any more, while its standbys are whole and could go on.
// Each node says with whom it has sessions (Beat.Linked), so that such an active can tell whether somebody would take over, and makes room.

// relief names a standby that has the sessions to be promoted and to commit, when this node has not. "" if there is none, or if this node needs none.
func (d *Detector) relief() string {
	if d.self.Linked == nil || d.commits(d.self.Beat, "") && (d.self.Role == RoleActive || d.elects(d.self.Beat, "")) {
		return ""
	}
	for _, n := range d.o.Nodes {
		p := d.peers[n]
		if p == nil || !p.ever || p.beat.Role == RoleCandidate || !p.beat.Voter || p.beat.Blank || p.beat.Held || p.beat.Epoch != d.self.Epoch {
			continue
		}
		if quiet, _ := d.silent(p); !quiet && d.commits(p.beat, d.o.Node) && d.elects(p.beat, d.o.Node) {
			return n
		}
	}
	return ""
}

// commits reports whether a node has sessions with enough data nodes for a commit, not counting without.
func (d *Detector) commits(b Beat, without string) bool {
	copies := 0
	for _, n := range b.Linked {
		if n != without && slices.Contains(d.o.Nodes, n) {
			copies++
		}
	}
	return copies >= d.self.Sync.K
}

// elects reports whether a node has sessions with a majority of the voters, not counting without: the token, and the promises of the others, travel on them.
func (d *Detector) elects(b Beat, without string) bool {
	reached := 1
	for _, n := range b.Linked {
		if n != without && (n == d.o.Node || d.peers[n] != nil) {
			reached++
		}
	}
	return reached > (len(d.peers)+1)/2
}

// makeRoom has an active that cannot commit any more give up, once that has lasted, if somebody could.
func (d *Detector) makeRoom() {
	to := d.relief()
	switch {
	case to == "":
		d.barren = 0
	case d.barren == 0:
		d.barren = d.now
	case d.now-d.barren >= d.o.StepDown:
		d.barren = d.now // once more, should it still be active after as long again
		d.emit(GiveUp{Reason: "this node receives heartbeats but has too few replication connections to commit, while " + to + " has enough"})
	}
}

package failover

// A group to which nothing happens dozes: its nodes beat seldom, and learn from the beats of other groups that each other's processes live. That word only puts a suspicion off. Suspicion, polls,
// votes and step-down all happen awake, by the rules of any other group.

// wakeSilence is the most silence, in intervals, with which a detector wakes. The rest of Suspect has to pass awake: the silence may be that of this very process.
const wakeSilence = maxStep + 1

// MayDoze reports whether the times leave a group that wakes two intervals to hear its peers.
func (o DetectorOptions) MayDoze() bool {
	return min(o.Suspect, o.Lease) >= (wakeSilence+2)*o.Interval
}

// dozed lets the time of a doze pass. What was heard only becomes later, so no candidate is supported sooner for it (R14).
func (d *Detector) dozed(ob Dozed) {
	if d.clock != 0 && ob.Now > d.clock {
		d.now += ob.Now - d.clock
	}
	d.clock = ob.Now
	for name, p := range d.peers {
		p.heard = max(p.heard, d.now-min(ob.Now-ob.Vouched(name), wakeSilence*d.o.Interval))
	}
}

// Calm reports whether there is nothing to find out and nothing to wait for: all are heard and linked, obey one active, and have all of its log.
func (d *Detector) Calm() bool {
	e := d.election
	if e.polling || e.trying || d.handing || d.vacant != 0 || d.lost != 0 || d.barren != 0 || d.well != 0 || d.self.Role == RoleActive && !d.leased {
		return false
	}
	active := &d.self.Beat
	if p := d.peers[d.self.Holder]; p != nil {
		active = &p.beat
	}
	follows := func(b *Beat) bool {
		has := b.Role == RoleWitness || (b == active || b.Role == RoleStandby) && b.Position.LSN == active.End
		return has && b.Epoch == active.Epoch && b.Holder == active.Node && b.Sync.Version == active.Sync.Version && (b.Linked == nil || len(b.Linked) >= len(d.peers))
	}
	for _, p := range d.peers {
		if !p.ever || p.lost || p.suspected || !follows(&p.beat) {
			return false
		}
	}
	return active.Role == RoleActive && follows(&d.self.Beat)
}

// OthersWilling reports whether the newest beat of every peer says that it would doze.
func (d *Detector) OthersWilling() bool {
	for _, p := range d.peers {
		if !p.beat.Doze {
			return false
		}
	}
	return len(d.peers) > 0
}

package failover

// An idle group quiesces: its nodes send heartbeats rarely, and rely on the heartbeats of other
// groups to learn that their peers' processes are alive. That information only postpones suspicion.
// Suspicion, polls, votes and step-down happen only while the group is awake, under the usual
// rules.

// maxSilenceOnWake caps the silence, in intervals, that a waking detector attributes to a peer. The
// rest of Suspect must pass while awake, because this process itself may have been paused.
const maxSilenceOnWake = maxStep + 1

// MayDoze reports whether the timeouts allow quiescing. They must leave a waking group two
// intervals to hear from its peers.
func (o DetectorOptions) MayDoze() bool {
	return min(o.Suspect, o.Lease) >= (maxSilenceOnWake+2)*o.Interval
}

// advanceQuiesced accounts for the time spent quiesced. It only moves lastSeen forward, so it never
// makes this node support a candidate earlier (R14).
func (d *Detector) advanceQuiesced(ob Dozed) {
	if d.clock != 0 && ob.Now > d.clock {
		d.now += ob.Now - d.clock
	}
	d.clock = ob.Now
	for name, p := range d.peers {
		p.lastSeen = max(p.lastSeen, d.now-min(ob.Now-ob.Vouched(name), maxSilenceOnWake*d.o.Interval))
		p.justSeen = p.lastSeen == d.now
	}
}

// Calm reports whether the group is stable enough to quiesce: nothing is pending, and all nodes are
// alive, are connected, follow the same active and have its entire log.
func (d *Detector) Calm() bool {
	e := d.election
	if e.polling || e.promoting || d.handingOverTo != "" || d.vacantSince != 0 || d.leaseLostAt != 0 || d.isolatedSince != 0 || d.handOverReadyAt != 0 || d.self.Role == RoleActive && !d.leased {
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
		if !p.everSeen || p.lost || p.suspected || !follows(&p.beat) {
			return false
		}
	}
	return active.Role == RoleActive && follows(&d.self.Beat)
}

// OthersWilling reports whether every peer's latest heartbeat shows that it is ready to quiesce.
func (d *Detector) OthersWilling() bool {
	for _, p := range d.peers {
		if !p.beat.Doze {
			return false
		}
	}
	return len(d.peers) > 0
}

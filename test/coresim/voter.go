package coresim

import (
	"maps"
	"slices"
	"strconv"

	"repld/failover"
	"repld/wal"
)

// voter models heartbeats, polls and their effects, using the production failover.Detector and
// failover.Promise. Reads are in lease.go.
type voter struct {
	p          *proc
	detector   *failover.Detector
	promise    failover.Promise
	lease      *failover.ReadLease
	logTraffic *traffic // latest log traffic from the active; nil once the detector has it
	peerStates map[string]peerState
	seen       map[string]failover.ObservedPosition
	run        string // identifies this process run
	beatCount  uint64 // heartbeats sent in this run

	confirmations failover.Confirmations

	provenAt map[string]failover.Mono // when each peer was last proven dead
	// acked is the active whose heartbeat this voter last acked, and when. The model uses it to
	// check votes (R14).
	acked struct {
		node  string
		epoch wal.Epoch
		at    failover.Mono
		over  bool // it is proven dead or reports that it has stepped down
	}
}

// peerState is the latest heartbeat from a peer.
type peerState struct {
	beat failover.Beat
	at   failover.Mono
}

type traffic struct {
	node  string
	epoch wal.Epoch
}

// Voter timings, as in production.
const (
	beatEvery    = 100 * ms
	detectEvery  = 40 * ms
	suspectAfter = 500 * ms
	leaseLength  = 500 * ms
)

// mono converts a duration for the production state machines.
func mono(d Time) failover.Mono { return failover.Mono(d) * 1000 }

// clock returns the node's lease clock. It drifts by at most 4%, so two clocks differ by less than
// the lease's 10% margin.
func (n *node) clock() failover.Mono {
	return mono(n.s.now-n.missed) / 1000 * failover.Mono(1000+n.leaseDrift)
}

func (p *proc) startVoter() {
	s := p.s
	auto, length := s.c.Elections && !p.n.manual, mono(p.n.lease)
	v := &voter{p: p, peerStates: map[string]peerState{},
		provenAt: map[string]failover.Mono{}, seen: map[string]failover.ObservedPosition{}, run: strconv.Itoa(s.stats.Restarts)}
	v.promise.Length = p.n.maxPromise()
	if e, h := p.fence.Epoch(), p.fence.Holder(); e > 0 && !s.mutant(ForgetPromise) {
		v.promise.Start(h, e, p.n.clock())
	}
	v.promise.Length = length
	v.lease = failover.NewReadLease(failover.LeaseOptions{Voters: p.names()[1:], Majority: p.majority(), Length: length, Margin: length / 10})
	v.detector = failover.NewDetector(failover.DetectorOptions{
		Node: p.n.name, Nodes: p.names(), Automatic: auto, Interval: mono(beatEvery), Suspect: mono(suspectAfter), Lease: length, StepDown: mono(2 * sc),
		Startup: mono(sc), Stagger: mono(beatEvery), Backoff: mono(3 * sc), Preferred: s.c.Preferred, TakeBack: mono(2 * sc),
	})
	p.voter = v
	p.every(detectEvery, v.tick)
	p.every(beatEvery, v.beat)
	maps.Copy(v.seen, p.n.disk.seen)
	p.every(5*sc, v.saveSeen)
}

// majority reports whether the lease needs a majority of voters.
func (p *proc) majority() bool { return p.s.c.Elections && !p.n.manual && !p.n.disk.paused.On }

// self returns this node's state for the detector.
func (v *voter) self() failover.Self {
	p := v.p
	st, durable := p.fence.State(), p.log().Durable()
	self := failover.Self{Beat: failover.Beat{
		Node: p.n.name, Inc: strconv.FormatUint(p.n.disk.incarnation, 10), Role: p.machine.Role(),
		Epoch: st.Epoch(), Holder: st.Holder(), Sync: st.Sync(), Position: durable, End: max(durable.LSN, p.commit.lsn),
		Paused: p.n.disk.paused, Members: p.n.disk.members,
	}}
	self.SetCondition(failover.Condition{
		Blank:      durable == (wal.Position{}) && p.log().Start() == (wal.Position{}),
		Incomplete: !st.Voter,
		Doubt:      !st.Voter && p.doubt,
		Lagged:     p.s.c.Lagged == p.n.id,
	})
	return self
}

// nextHeartbeat returns this node's next heartbeat.
func (v *voter) nextHeartbeat() failover.Beat {
	b := v.self().Beat
	v.beatCount++
	b.Run, b.No = v.run, v.beatCount
	b.DeadRuns = v.detector.DeadRuns()
	return b
}

// tick feeds the detector its periodic inputs.
func (v *voter) tick() {
	if t := v.logTraffic; t != nil {
		v.logTraffic = nil
		v.step(failover.TrafficHeard{Node: t.node, Epoch: t.epoch})
	}
	v.step(failover.SelfChanged{Self: v.self()})
	v.step(failover.LeaseChanged{Held: v.p.mayRead()})
	v.step(failover.Clock{Now: v.p.n.clock()})
}

func (v *voter) step(ob failover.DetectorEvent) {
	if v.p.dead {
		return
	}
	for _, m := range v.detector.Step(ob) {
		v.do(m)
	}
}

// do executes a detector action.
func (v *voter) do(m failover.DetectorAction) {
	p, s := v.p, v.p.s
	switch m := m.(type) {
	case failover.Suspected:
		s.traceEvent(p.n, "suspects "+m.Node, b2u(m.Proof))
		if m.Proof {
			v.promise.Dead(m.Node)
			v.provenAt[m.Node] = p.n.clock()
			v.acked.over = v.acked.over || v.acked.node == m.Node
			if s.c.StandbyLeases != nil {
				v.beat()
			}
		}
	case failover.DeathConfirmed:
		p.leases.ledger.Dead(m.Node, v.provenAt[m.Node])
	case failover.Recovered:
		v.promise.Alive(m.Node)
	case failover.AskVotes:
		for _, o := range p.peers() {
			v.poll(o, m)
		}
	case failover.Promote:
		s.traceEvent(p.n, "elected")
		s.stats.Elections++
		v.promote(m.Reason)
	case failover.GiveUp:
		s.traceEvent(p.n, "gives up")
		s.stats.SteppedDown++
		p.s.after(0, p, func() {
			p.request(func(id uint64) failover.Event { return failover.DemoteRequested{ID: id, Reason: m.Reason} }, func(failover.Report) {})
		})
	case failover.HandOverTo:
		s.traceEvent(p.n, "hands over to "+m.Node)
		p.s.after(0, p, func() {
			p.request(func(id uint64) failover.Event { return failover.SwitchoverRequested{ID: id, To: m.Node} }, func(r failover.Report) {
				if r.Err == nil {
					s.stats.Switchover++
				}
				v.step(failover.SelfChanged{Self: v.self()})
				v.step(failover.TriedHandOver{Err: r.Err})
			})
		})
	}
}

// promote models an automatic promotion, without the max_loss policy.
func (v *voter) promote(reason string) {
	p := v.p
	p.s.after(0, p, func() {
		p.promote(failover.PromoteOptions{Reason: reason, Vacant: true, Shrink: p.s.c.Shrink}, func(r failover.Report) {
			p.s.reducedK = p.s.reducedK || r.Err == nil && r.Result.Plan.Next.K < p.s.c.K
			v.step(failover.SelfChanged{Self: v.self()})
			v.step(failover.TriedPromotion{Err: r.Err})
		})
	})
}

// poll requests a vote from one voter. The request includes a heartbeat.
func (v *voter) poll(to *node, m failover.AskVotes) {
	p, poll := v.p, m.Poll
	beat := v.nextHeartbeat()
	p.call(to.id, "poll", 300*ms, func(q *proc, r reply) {
		if q.voter == nil {
			return
		}
		q.voter.receiveHeartbeat(beat)
		if !q.dead {
			r(q.voter.castVote(poll), nil)
		}
	}, func(a any, err error) {
		vote := failover.Vote{Reason: "it does not answer"}
		if err == nil {
			vote = a.(failover.Vote)
		}
		v.step(failover.Voted{Round: m.Round, Node: to.name, Vote: vote})
	})
}

// castVote answers a poll and checks the vote against R14. A voter that has had a heartbeat from
// the active within the lease must not support another node, unless the active is proven dead or
// has reported stepping down. The exception is a removed active, but the promise to it still holds,
// and its successor waits for that to expire.
func (v *voter) castVote(poll failover.Poll) failover.Vote {
	vote := v.detector.Judge(poll)
	if v.p.s.mutant(VoteForAll) {
		vote = failover.Vote{Support: true}
	}
	a, now := v.acked, v.p.n.clock()
	early := vote.Support && a.node != "" && a.node != poll.Candidate && !a.over && a.epoch == v.p.fence.Epoch() && now-a.at < mono(v.p.n.lease)-mono(detectEvery)*2
	switch _, left := v.promise.Left(a.epoch+1, now); {
	case !early:
	case v.p.n.disk.members.IsOut(a.node) && now+left >= a.at+mono(v.p.n.lease):
		v.p.s.stats.VotesAgainstRemoved++
	default:
		v.p.s.check.Fail("R14", "%s supports %s %d ms after it heard the active %s of epoch %d", v.p.n.name, poll.Candidate, (now-a.at)/1e6, a.node, a.epoch)
	}
	return vote
}

// beat sends heartbeats to all.
func (v *voter) beat() {
	p, s := v.p, v.p.s
	for _, o := range p.peers() {
		if s.lost(p.n.id, o.id) {
			continue
		}
		b, connected := v.nextHeartbeat(), p.n.connected()
		sent := sentBeat{at: p.n.clock(), covers: v.confirmations.Issued()}
		s.after(s.delay(), nil, func() {
			q := o.proc
			if q == nil || q.voter == nil {
				return
			}
			s.after(0, q, func() {
				if !q.refuses(p) {
					q.voter.answer(v, b, sent, connected)
				}
			})
		})
	}
}

// sentBeat is what the sender of a heartbeat notes about it.
type sentBeat struct {
	at     failover.Mono
	covers failover.Ticket
}

// answer handles a heartbeat and sends the reply.
func (v *voter) answer(from *voter, b failover.Beat, sent sentBeat, connected func() bool) {
	p, s := v.p, v.p.s
	v.receiveHeartbeat(b)
	if p.dead {
		return
	}
	a := v.ack(v.peerStates[b.Node])
	mine := v.nextHeartbeat()
	if s.lost(p.n.id, from.p.n.id) {
		return
	}
	s.after(s.delay(), from.p, func() {
		if !connected() {
			return
		}
		from.receiveHeartbeat(mine)
		if !from.p.dead {
			from.receiveAck(p.n.name, a, sent)
		}
	})
}

// receiveHeartbeat processes a peer's heartbeat, unless a newer one has already arrived.
func (v *voter) receiveHeartbeat(b failover.Beat) {
	p := v.p
	if b.OlderThan(v.peerStates[b.Node].beat) {
		p.s.stats.ReorderedBeats++
		return
	}
	v.peerStates[b.Node] = peerState{b, p.n.clock()}
	if b.Epoch > p.fence.Epoch() {
		p.observe(epochState{b.Epoch, b.Holder, b.Sync})
	}
	if p.dead {
		return
	}
	v.recordPosition(b)
	p.n.disk.members = p.n.disk.members.Merge(b.Members)
	if p.n.disk.members.IsOut(p.n.name) {
		p.exitRemoved()
		return
	}
	v.adopt(b.Paused)
	if v.acked.node == b.Node && b.Role != failover.RoleActive && b.Role != failover.RoleCandidate {
		v.acked.over = true
	}
	v.step(failover.BeatHeard{Beat: b})
}

// adopt stores a maintenance state if it is newer than this node's.
func (v *voter) adopt(m failover.Maintenance) {
	if m.Version > 0 && m.Newer(v.p.n.disk.paused) {
		v.p.n.disk.paused = m
		v.p.configureLease()
	}
}

// setMaintenance pauses or resumes automatic failover.
func (v *voter) setMaintenance(on bool) {
	v.adopt(failover.Maintenance{Version: v.p.n.disk.paused.Version + 1, On: on, Reason: "asked for", Node: v.p.n.name})
}

// beatAck is a voter's reply to a heartbeat.
type beatAck struct {
	supports bool
	length   failover.Mono
	epoch    wal.Epoch
	holder   string
	of       string
	left     failover.Mono
	covers   uint64
}

// ack builds the reply to a heartbeat, and promises support if the sender holds the current epoch.
func (v *voter) ack(w peerState) beatAck {
	p, b := v.p, w.beat
	a := beatAck{epoch: p.fence.Epoch(), holder: p.fence.Holder()}
	serves := (b.Role == failover.RoleActive || b.Role == failover.RoleCandidate) && b.Holder == b.Node
	if !serves || a.epoch != b.Epoch || a.holder != b.Node || p.n.disk.members.Newer(b.Members) {
		return a
	}
	now := p.n.clock()
	if !v.promise.Heard(b.Node, b.Epoch, now) {
		return a
	}
	a.of, a.left = v.promise.Left(b.Epoch, now)
	a.supports, a.length = true, mono(p.n.lease)
	if p.usesStandbyLeases() && !slices.ContainsFunc(b.Sync.Members, v.promise.Gone) {
		a.covers = p.leases.ledger.Cover(b, now)
	}
	v.acked.node, v.acked.epoch, v.acked.at, v.acked.over = b.Node, b.Epoch, w.at, false
	return a
}

// receiveAck processes a peer's reply to a heartbeat and extends the lease.
func (v *voter) receiveAck(peer string, a beatAck, sent sentBeat) {
	p := v.p
	if a.epoch > p.fence.Epoch() {
		p.observe(epochState{epoch: a.epoch, holder: a.holder})
	}
	if a.covers != 0 {
		support := failover.Support{Epoch: a.epoch, Sent: sent.at, For: a.length}
		p.leases.ledger.Covered(peer, a.covers, support)
	}
	if a.supports && !p.dead {
		p.configureLease()
		support := failover.Support{Epoch: a.epoch, Sent: sent.at, For: a.length, Of: a.of, Left: a.left}
		v.lease.Acked(peer, support, p.n.clock())
		v.receiveConfirmation(peer, a.epoch, sent.covers)
		p.markMembershipKnown()
	}
}

// resetLinksOfDead resets the peers' connections to a dead process. If it has not restarted,
// reconnecting is refused, which proves its death. Half of the time neither happens, as when the
// host loses power.
func (s *Sim) resetLinksOfDead(dead *node) {
	if s.rng.IntN(2) == 0 {
		return
	}
	for _, n := range s.nodes {
		if n.proc != nil && n != dead && n.proc.voter != nil {
			s.linkBroke(n.proc, dead)
		}
	}
}

// linkBroke resets p's connection to peer, after which p tries to reconnect.
func (s *Sim) linkBroke(p *proc, peer *node) {
	if s.lost(peer.id, p.n.id) {
		return
	}
	s.after(s.delay(), p, func() {
		p.voter.step(failover.LinkLost{Node: peer.name})
		if p.dead || s.lost(p.n.id, peer.id) || s.lost(peer.id, p.n.id) {
			return
		}
		if peer.proc == nil || s.mutant(ResetIsProof) {
			p.voter.step(failover.LinkRefused{Node: peer.name})
		}
	})
}

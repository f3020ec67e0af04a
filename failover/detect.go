package failover

import (
	"fmt"
	"maps"
	"slices"

	"repld/wal"
)

// DetectorOptions configures a Detector. All durations are measured on the detector's clock.
type DetectorOptions struct {
	Node      string
	Nodes     []string // data nodes, including this one unless it is a witness
	Witnesses []string // voters without data
	Automatic bool     // if false, the detector emits only Suspected and Recovered

	Interval Mono // time between heartbeats
	Suspect  Mono // silence after which a node is suspected
	Lease    Mono // how long after contact with the active a voter rejects candidates (R14)
	StepDown Mono // time without a lease after which the active steps down
	Startup  Mono // how long a starting node waits for its peers before it becomes a candidate
	Stagger  Mono // delay between candidates of successive rank
	Backoff  Mono // maximum extra failover delay in a flapping cluster; 0 disables it

	Preferred  string // node to fail back to by a switchover, or ""; see Members.Preferred
	TakeBack   Mono   // how long Preferred must be healthy before failback; 0 disables failback
	PreferZone string // candidates in this zone go first

	// SlowAfter is how long the active may be far slower than its standbys before it switches over;
	// 0 disables that. SyncK is the configured k, with which its successor would commit.
	SlowAfter Mono
	SyncK     int
}

// Detector is the failure detector. It notices that the active is gone, ranks the successors and
// polls the other voters. It also makes an isolated active step down. It decides only when a
// promotion is attempted. The Machine decides whether the promotion is safe (R5).
//
// Detector is a pure state machine that consumes events and time and returns actions. It is not
// safe for concurrent use.
type Detector struct {
	o          DetectorOptions
	now        Mono // advances by at most maxStep intervals per Clock event
	clock      Mono // time of the last Clock event
	self       Self
	peers      map[string]*peerView
	configured DetectorOptions // options before membership changes
	all        []string        // o.Nodes, then o.Witnesses

	startup       Mono   // when this node stops waiting for peers that it has never seen
	vacantSince   Mono   // 0 while there is an active
	vacancyReason string // why there is no active
	failovers     []Mono // times of those within backoffWindow
	holderFailed  bool   // see observeHolder
	leaseLostAt   Mono   // when this active lost its lease; 0 while it holds one
	leased        bool
	// isolatedSince is when this active became unable to commit while another node could, or 0.
	isolatedSince Mono
	supported     struct { // the candidate that this node supported last
		candidate string
		until     Mono
	}
	election        election
	handOverReadyAt Mono     // when a better active became available; 0 if there is none
	slowSince       Mono     // since when commits would be far faster without this active, or 0
	handingOverTo   string   // target of the switchover that this detector has in progress, or ""
	failedTargets   []string // standbys to which a switchover has failed in this round
	nextHandOver    Mono     // earliest time of the next failback, and of the next round
	waitReason      string   // last reported reason for not taking over
	waitReportedAt  Mono

	out []DetectorAction
}

// peerView is what the detector knows about a peer.
type peerView struct {
	lastSeen  Mono // last sign of life
	justSeen  bool // lastSeen was set since the time last advanced
	everSeen  bool
	startedAt Mono // first heartbeat of its present process
	beat      Beat
	lost      bool   // a connection was reset since the last sign of life
	lostAt    Mono   // time of that reset
	dead      bool   // reconnecting was refused, so the process is gone
	deadRun   string // while dead, the Beat.Run of that process
	confirmed bool   // DeathConfirmed was emitted for it
	suspected bool
	proven    bool // Suspected was emitted with Proof set
	unseen    bool // Suspected was emitted with Unseen set
	deferrals int  // late ticks that have not ended the present silence; see deferSuspicion

	slowActiveUntil Mono // see slowActiveMemory
	slowAsStandby   bool // it stayed slow after that, so its own disk was the cause
}

// election is the state of this node's candidacy.
type election struct {
	round     uint64
	polling   bool
	polledAt  Mono
	votes     map[string]Vote
	promoting bool // a promotion is under way
	retry     Mono // earliest time of the next poll
	fails     int
}

// maxStep is the maximum number of heartbeat intervals by which one Clock event advances the
// detector. It is less than the silence after which a peer is suspected.
const maxStep = 2

// maxCandidateLag is the lag in records above which a node is a poor candidate.
const maxCandidateLag wal.LSN = 10_000

// NewDetector returns the detector of a node that has just started and has not seen any peer.
func NewDetector(o DetectorOptions) *Detector {
	d := &Detector{o: o, configured: o, peers: map[string]*peerView{}, now: 1}
	d.updatePeers()
	d.startup = d.now + o.Startup
	d.leased = true
	return d
}

// updatePeers makes the set of monitored peers match the current membership.
func (d *Detector) updatePeers() {
	m, data, witnesses := d.self.Members, d.configured.Nodes, d.configured.Witnesses
	if m != nil && m.Roster != nil {
		data, witnesses = m.Roster.Roles()
	}
	d.o.Nodes, d.o.Witnesses = m.Present(data), m.Present(witnesses)
	d.all = slices.Concat(d.o.Nodes, d.o.Witnesses)
	maps.DeleteFunc(d.peers, func(n string, _ *peerView) bool { return !slices.Contains(d.all, n) })
	for _, n := range d.all {
		if n != d.o.Node && d.peers[n] == nil {
			d.peers[n] = &peerView{lastSeen: d.now, justSeen: true}
		}
	}
}

// Step processes one event and returns the actions to execute, in order.
func (d *Detector) Step(ob DetectorEvent) []DetectorAction {
	d.out = nil
	switch ob := ob.(type) {
	case Clock:
		d.advanceClock(ob.Now)
	case Dozed:
		d.advanceQuiesced(ob)
	case BeatHeard:
		d.onHeartbeat(ob.Beat)
	case TrafficHeard:
		if p := d.peers[ob.Node]; p != nil && p.beat.Epoch == ob.Epoch {
			d.markAlive(ob.Node, p)
		}
	case LinkLost:
		if p := d.peers[ob.Node]; p != nil {
			p.lost, p.lostAt = true, d.now
		}
	case LinkRefused:
		if p := d.peers[ob.Node]; p != nil && p.lost && p.everSeen && !p.dead {
			p.dead = true
			p.deadRun, p.confirmed = p.beat.Run, false
		}
	case SelfChanged:
		d.onSelfChanged(ob.Self)
	case LeaseChanged:
		d.leased = ob.Held
	case Voted:
		d.onVote(ob)
	case TriedPromotion:
		d.onPromotionResult(ob.Err)
	case TriedHandOver:
		d.onHandOverResult(ob.Err)
	}
	d.updateSuspects()
	d.confirmDeaths()
	d.observeHolder()
	d.observeSlowness()
	if d.eligibility().checkAutomatic() == eligible {
		d.runAutoFailover()
	} else {
		d.election.polling, d.vacantSince, d.leaseLostAt, d.handOverReadyAt = false, 0, 0, 0
	}
	return d.out
}

func (d *Detector) emit(m DetectorAction) { d.out = append(d.out, m) }

// advanceClock moves the detector's time forward by at most maxStep intervals. A paused process
// cannot receive heartbeats, so the pause must not count as silence (P3, P4, C3).
func (d *Detector) advanceClock(now Mono) {
	if d.clock != 0 && now > d.clock {
		elapsed := now - d.clock
		step := min(elapsed, maxStep*d.o.Interval)
		late := elapsed > max(d.o.Interval, d.o.Suspect/10)
		d.now += step
		for _, p := range d.peers {
			// The peer may have been seen after the pause, and then its lease began there (R14).
			if p.justSeen && (late || step < elapsed) {
				p.lastSeen = d.now
			}
			p.justSeen = false
		}
		if late {
			d.deferSuspicion()
		}
	}
	d.clock = now
	d.failovers = slices.DeleteFunc(d.failovers, func(at Mono) bool { return d.now-at > backoffWindow })
}

// maxDeferrals limits deferSuspicion, so that a process whose every tick is late still detects a
// failure.
const maxDeferrals = 3

// deferSuspicion leaves each peer one more interval after a late tick, because its responses may be
// waiting to be read. Pauses come in series: the first one wakes all quiesced groups at once, and
// that work causes the next.
func (d *Detector) deferSuspicion() {
	latest := d.now - d.o.Suspect + d.o.Interval
	for _, p := range d.peers {
		if !p.suspected && p.lastSeen < latest && p.deferrals < maxDeferrals {
			p.lastSeen = latest
			p.deferrals++
		}
	}
}

func (d *Detector) onHeartbeat(b Beat) {
	p := d.peers[b.Node]
	if p == nil || b.OlderThan(p.beat) {
		return
	}
	if b.Run != p.beat.Run {
		p.startedAt = d.now
	}
	p.beat = b
	d.observeActiveSpeed(p)
	d.markAlive(b.Node, p)
}

// markAlive records a sign of life. A message that is reported just after a connection loss does
// not clear the loss, because another goroutine may have read it earlier. Otherwise the last
// message of a killed process would cancel the proof of its death, and failover would have to wait
// for the timeout.
func (d *Detector) markAlive(node string, p *peerView) {
	p.lastSeen, p.justSeen, p.everSeen, p.deferrals = d.now, true, true, 0
	if p.lost && d.now-p.lostAt < d.o.Interval {
		return
	}
	p.lost, p.dead = false, false
	if p.suspected {
		p.suspected, p.proven = false, false
		d.emit(Recovered{Node: node, Unseen: p.unseen})
	}
}

func (d *Detector) onSelfChanged(s Self) {
	if s.Epoch > d.self.Epoch && d.self.Epoch > 0 {
		d.countEpochChange()
		d.election.fails, d.election.retry = 0, 0
	}
	was := d.self.Members
	d.self = s
	if s.Members != was {
		d.updatePeers()
	}
}

// peerUnresponsive reports whether p is dead or has timed out, and returns the evidence.
func (d *Detector) peerUnresponsive(p *peerView) (bool, string) {
	switch {
	case p.dead:
		return true, "its connection was reset and a new one refused: the process is gone"
	case d.now-p.lastSeen >= d.o.Suspect:
		return true, fmt.Sprintf("silent for %d ms", (d.now - p.lastSeen).Milliseconds())
	}
	return false, ""
}

// updateSuspects emits Suspected once when a peer becomes suspected, and again when its death is
// proven. With proof, no node has to wait for that peer's lease to expire.
func (d *Detector) updateSuspects() {
	for _, n := range d.all {
		p := d.peers[n]
		if p == nil || p.suspected && p.proven == p.dead {
			continue
		}
		if yes, why := d.peerUnresponsive(p); yes {
			p.suspected, p.proven, p.unseen = true, p.dead, !p.everSeen
			d.emit(Suspected{Node: n, Evidence: why, Proof: p.dead, Unseen: p.unseen})
		}
	}
}

// runAutoFailover makes the decisions that apply only in automatic mode.
func (d *Detector) runAutoFailover() {
	switch {
	case d.isWitness():
	case d.self.Role == RoleActive:
		d.election = election{round: d.election.round}
		d.vacantSince = 0
		d.actAsActive()
	case d.self.Role == RoleStandby:
		d.leaseLostAt, d.handOverReadyAt, d.isolatedSince = 0, 0, 0
		d.actAsStandby()
	}
}

func (d *Detector) eligibility() eligibility {
	return eligibility{automatic: d.o.Automatic, paused: d.self.Paused.On}
}

// checkCandidate returns why the data node that reports b cannot be elected, or nil if it can.
func (d *Detector) checkCandidate(node string, b Beat) *Refusal {
	c := b.Condition()
	if d.freshCluster() {
		c = c.atBootstrap()
	}
	return c.CheckLead(node, ByElection, d.allDataNodes(func(b Beat) bool { return b.Condition().hasOwnLog() }))
}

func (d *Detector) isWitness() bool { return !slices.Contains(d.o.Nodes, d.o.Node) }

// currentActive returns the active as seen by this node, or the reason why there is none.
func (d *Detector) currentActive() (node string, gone string) {
	holder := d.self.Holder
	for _, n := range d.o.Nodes {
		p := d.peers[n]
		if p == nil || !p.everSeen || (p.beat.Role != RoleActive && p.beat.Role != RoleCandidate) {
			continue
		}
		// A node in an older epoch does not count, unless it is the holder and its latest heartbeat
		// has not arrived yet.
		if quiet, _ := d.peerUnresponsive(p); !quiet && (p.beat.Epoch >= d.self.Epoch || n == holder) {
			return n, ""
		}
	}
	p := d.peers[holder]
	switch {
	case holder == "":
		return "", "no node was ever active"
	case holder == d.o.Node:
		return "", "this node was active and is not any more"
	case p == nil:
		return "", fmt.Sprintf("%s was active and is not a node of this cluster any more", holder)
	}
	if quiet, why := d.peerUnresponsive(p); quiet {
		return "", fmt.Sprintf("%s: %s", holder, why)
	}
	if !p.everSeen {
		return holder, "" // not seen yet, but it has not timed out either
	}
	return "", fmt.Sprintf("%s is %s", holder, p.beat.Role)
}

func (d *Detector) actAsStandby() {
	e := &d.election
	node, why := d.currentActive()
	if node != "" {
		if e.polling {
			e.polling = false
		}
		d.vacantSince, d.waitReason = 0, ""
		return
	}
	if d.vacantSince == 0 {
		d.vacantSince = d.now
		e.fails, e.retry = 0, 0
	}
	d.vacancyReason = why
	if e.promoting {
		return
	}
	if e.polling {
		if d.now-e.polledAt > d.o.pollTimeout() {
			d.schedulePollRetry(d.describePollTimeout(), 0)
		}
		return
	}
	if blocker := d.candidacyBlocker(); blocker != "" {
		d.reportWaiting(blocker)
		return
	}
	backoff := d.backoff()
	if d.now < d.vacantSince+backoff {
		d.reportWaiting(d.describeBackoff())
	}
	if from := max(d.vacantSince+backoff+d.electionDelay(), e.retry); d.now >= from {
		d.requestVotes()
	}
}

// reportWaiting reports why this node is not taking over. It reports the first reason immediately,
// and a changed reason at most once a second.
func (d *Detector) reportWaiting(reason string) {
	if d.waitReason == reason || (d.waitReason != "" && d.now < d.waitReportedAt+waitReportInterval) {
		return
	}
	d.waitReason, d.waitReportedAt = reason, d.now
	d.emit(Waits{Reason: reason})
}

const waitReportInterval Mono = 1e9

// candidacyBlocker returns the reason why this node cannot be a candidate, or "" if it can.
func (d *Detector) candidacyBlocker() string {
	if !d.allPeersSeen() && d.now < d.startup {
		return "this node has just started and is waiting for the other nodes"
	}
	if refusal := d.checkCandidate(d.o.Node, d.self.Beat); refusal != nil {
		return refusal.String()
	}
	if d.self.Blank && d.self.BootstrapRefusal != "" {
		return d.self.BootstrapRefusal
	}
	if hot := d.awaitedHotStandby(); hot != "" {
		return "this node is lagged, and lets the hot standby " + hot + " go first"
	}
	if other := d.betterConnectedPeer(); other != "" {
		return "this node has too few replication connections, while " + other + " has enough"
	}
	return d.manualModeBlocker(d.o.Node)
}

// awaitedHotStandby returns a hot candidate that has just started, if this node is lagged. That
// node may not poll yet, and a witness would elect either one.
func (d *Detector) awaitedHotStandby() string {
	for _, n := range d.o.Nodes {
		p := d.peers[n]
		if !d.self.Lagged || p == nil || !p.everSeen || p.suspected || p.beat.Lagged || d.checkCandidate(n, p.beat) != nil {
			continue
		}
		if p.startedAt != 0 && d.now < p.startedAt+d.o.Startup+hotStandbyLead*d.o.Suspect {
			return n
		}
	}
	return ""
}

// hotStandbyLead is the time that a hot standby has for its election, as a multiple of Suspect.
const hotStandbyLead = 10

// manualModeBlocker returns a reason if the membership settings let the last active keep serving
// without a majority, so that no other node may be elected (R16). It returns "" if that active
// needs a lease or is known to have stepped down.
func (d *Detector) manualModeBlocker(candidate string) string {
	m := d.self.Members
	if !m.servesWithoutLease() || m.Holder == candidate || m.Holder == d.o.Node {
		return ""
	}
	if p := d.peers[m.Holder]; p != nil && p.everSeen && p.beat.Role == RoleStandby {
		if quiet, _ := d.peerUnresponsive(p); !quiet {
			return ""
		}
	}
	return fmt.Sprintf("%s began epoch %d with failover.mode manual and may still be serving without a majority: stop it, then run replctl promote", m.Holder, m.Epoch)
}

func (d *Detector) allPeersSeen() bool {
	for _, p := range d.peers {
		if !p.everSeen {
			return false
		}
	}
	return true
}

// freshCluster reports whether every data node is reachable and blank, so that the first epoch may
// start.
func (d *Detector) freshCluster() bool {
	return d.self.Blank && d.allDataNodes(func(b Beat) bool { return b.Blank })
}

// allDataNodes reports whether all other data nodes respond, with heartbeats that match.
func (d *Detector) allDataNodes(match func(Beat) bool) bool {
	for _, n := range d.o.Nodes {
		p := d.peers[n]
		if p == nil {
			continue
		}
		if quiet, _ := d.peerUnresponsive(p); quiet || !p.everSeen || !match(p.beat) {
			return false
		}
	}
	return true
}

// electionDelay returns how long this node waits after losing the active before it polls. Better
// candidates go first.
func (d *Detector) electionDelay() Mono {
	candidates := []string{d.o.Node}
	for _, n := range d.o.Nodes {
		p := d.peers[n]
		if p == nil || !p.everSeen || p.beat.Role != RoleStandby {
			continue
		}
		if quiet, _ := d.peerUnresponsive(p); quiet || d.checkCandidate(n, p.beat) != nil {
			continue
		}
		candidates = append(candidates, n)
	}
	return Mono(slices.Index(d.rank(candidates), d.o.Node)) * d.o.Stagger
}

// Suspects lists the nodes that count as silent or dead.
func (d *Detector) Suspects() (nodes []string) {
	for n, p := range d.peers {
		if p.suspected {
			nodes = append(nodes, n)
		}
	}
	slices.Sort(nodes)
	return nodes
}

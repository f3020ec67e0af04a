package failover

import (
	"fmt"
	"maps"
	"slices"

	"repld/wal"
)

// DetectorOptions configures a Detector. All lengths are on the detector's clock.
type DetectorOptions struct {
	Node      string
	Nodes     []string // data nodes, this one among them unless it is a witness
	Witnesses []string // voters without data
	Automatic bool     // without it nothing but Suspected and Recovered comes out

	Interval Mono // of heartbeats
	Suspect  Mono // silence after which a node counts as silent
	Lease    Mono // how long a voter does not support a candidate after it heard the active (R14)
	StepDown Mono // an active gives up after so long without its lease
	Startup  Mono // how long a node that just started waits for the others before it becomes a candidate
	Stagger  Mono // how much later the next best candidate tries
	Backoff  Mono // most that a flapping cluster waits before another failover; 0: never

	Preferred  string // node that takes the activity back by a switchover, "" for none
	TakeBack   Mono   // how long it must have been well before it does; 0: it does not
	PreferZone string // candidates in this zone go first
}

// Detector finds out that the active is gone, who should follow it, and asks the other voters whether they think so too; and it has an active that is alone
// give up. It decides when a promotion is tried, never whether it is safe: that is R5's business, in the Machine.
//
// It is pure: observations and time in, measures out. One goroutine owns it.
type Detector struct {
	o     DetectorOptions
	now   Mono // advances with Clock, never by much at once
	clock Mono // of the last Clock
	self  Self
	peers map[string]*peerView
	names DetectorOptions // as given
	all   []string        // o.Nodes, then o.Witnesses

	startup   Mono   // when this node may become a candidate although some have not been heard
	vacant    Mono   // since when there has been no active, 0 while there is one
	why       string // there is none
	rises     []Mono // when the epoch rose, the last minute's
	lost      Mono   // since when this active has no lease, 0 while it has
	leased    bool
	barren    Mono     // since when this active could not commit and another node could, 0 while that is not so
	supported struct { // whom this node supported last
		candidate string
		until     Mono
	}
	election election
	well     Mono   // since when another node should rather be active and could be, 0 while none is
	handing  bool   // a hand-over that this detector began is under way
	again    Mono   // no other one before
	said     string // why nothing happens
	saidAt   Mono

	out []Measure
}

// peerView is another node as seen from here.
type peerView struct {
	heard     Mono // last sign of life
	ever      bool
	beat      Beat
	lost      bool // a connection was reset since the last sign of life
	lostAt    Mono // when
	dead      bool // and a new one was refused: its process is gone
	suspected bool
	proven    bool // suspected as dead
}

// election is a candidacy.
type election struct {
	round   uint64
	polling bool
	asked   Mono
	votes   map[string]Vote
	trying  bool // a promotion is under way
	retry   Mono // not before
	fails   int
}

// maxStep is how many heartbeat intervals one Clock may advance the detector: less than the silence that makes suspicious.
const maxStep = 2

const (
	rememberRises Mono    = 60e9   // failovers of the last minute count for the back-off
	freeRises     int     = 5      // so many of them are nothing strange
	farBehind     wal.LSN = 10_000 // records that make a candidate a bad one
)

// NewDetector returns a detector of a node that just started and has heard nobody.
func NewDetector(o DetectorOptions) *Detector {
	d := &Detector{o: o, names: o, peers: map[string]*peerView{}, now: 1}
	d.meet()
	d.startup = d.now + o.Startup
	d.leased = true
	return d
}

// meet has the detector look after the nodes that are to be looked after, and no others.
func (d *Detector) meet() {
	m, data, witnesses := d.self.Members, d.names.Nodes, d.names.Witnesses
	if m != nil && m.Roster != nil {
		data, witnesses = m.Roster.Roles()
	}
	d.o.Nodes, d.o.Witnesses = m.Present(data), m.Present(witnesses)
	d.all = slices.Concat(d.o.Nodes, d.o.Witnesses)
	maps.DeleteFunc(d.peers, func(n string, _ *peerView) bool { return !slices.Contains(d.all, n) })
	for _, n := range d.all {
		if n != d.o.Node && d.peers[n] == nil {
			d.peers[n] = &peerView{heard: d.now}
		}
	}
}

// Step takes one observation and returns what is to be done, in order.
func (d *Detector) Step(ob Observation) []Measure {
	d.out = nil
	switch ob := ob.(type) {
	case Clock:
		d.advance(ob.Now)
	case Dozed:
		d.dozed(ob)
	case BeatHeard:
		d.beatHeard(ob.Beat)
	case TrafficHeard:
		if p := d.peers[ob.Node]; p != nil && p.beat.Epoch == ob.Epoch {
			d.alive(ob.Node, p)
		}
	case LinkLost:
		if p := d.peers[ob.Node]; p != nil {
			p.lost, p.lostAt = true, d.now
		}
	case LinkRefused:
		if p := d.peers[ob.Node]; p != nil && p.lost && p.ever {
			p.dead = true
		}
	case SelfChanged:
		d.selfChanged(ob.Self)
	case LeaseChanged:
		d.leased = ob.Held
	case Voted:
		d.voted(ob)
	case TriedPromotion:
		d.tried(ob.Err)
	case TriedHandOver:
		d.handing, d.well, d.again = false, 0, d.now+handOverPause
	}
	d.suspect()
	if d.standing().idle() == unbarred {
		d.act()
	} else {
		d.election.polling, d.vacant, d.lost, d.well = false, 0, 0, 0
	}
	return d.out
}

func (d *Detector) emit(m Measure) { d.out = append(d.out, m) }

// advance lets time pass, at most maxStep intervals of it: what a process missed while it stood still it has not observed (P3, P4, C3).
func (d *Detector) advance(now Mono) {
	if d.clock != 0 && now > d.clock {
		before, step := d.now, min(now-d.clock, maxStep*d.o.Interval)
		d.now += step
		if step < now-d.clock { // whom it heard since it looked at the clock, it heard after it had stood still: that one's lease began then (R14)
			for _, p := range d.peers {
				if p.heard == before {
					p.heard = d.now
				}
			}
		}
	}
	d.clock = now
	d.rises = slices.DeleteFunc(d.rises, func(at Mono) bool { return d.now-at > rememberRises })
}

func (d *Detector) beatHeard(b Beat) {
	p := d.peers[b.Node]
	if p == nil || b.OlderThan(p.beat) {
		return
	}
	p.beat = b
	d.alive(b.Node, p)
}

// alive notes a sign of life. One that is told just after the loss of a connection may have been read before it, by another goroutine, and is no reason to doubt
// the loss: without that, the last words of a process that was killed took the proof of its death away, and its silence had to be waited for.
func (d *Detector) alive(node string, p *peerView) {
	p.heard, p.ever = d.now, true
	if p.lost && d.now-p.lostAt < d.o.Interval {
		return
	}
	p.lost, p.dead = false, false
	if p.suspected {
		p.suspected, p.proven = false, false
		d.emit(Recovered{Node: node})
	}
}

func (d *Detector) selfChanged(s Self) {
	if s.Epoch > d.self.Epoch && d.self.Epoch > 0 {
		d.rises = append(d.rises, d.now)
		d.election.fails, d.election.retry = 0, 0
	}
	was := d.self.Members
	d.self = s
	if s.Members != was {
		d.meet()
	}
}

// silent reports whether nothing of p was heard for so long that it counts as gone, and why.
func (d *Detector) silent(p *peerView) (bool, string) {
	switch {
	case p.dead:
		return true, "its connection was reset and a new one refused: the process is gone"
	case d.now-p.heard >= d.o.Suspect:
		return true, fmt.Sprintf("silent for %d ms", (d.now - p.heard).Milliseconds())
	}
	return false, ""
}

// suspect says whom this node suspects, once, and once more when there is proof: nobody has to wait then for the end of that node's lease.
func (d *Detector) suspect() {
	for _, n := range d.all {
		p := d.peers[n]
		if p == nil || p.suspected && p.proven == p.dead {
			continue
		}
		if yes, why := d.silent(p); yes {
			p.suspected, p.proven = true, p.dead
			d.emit(Suspected{Node: n, Evidence: why, Proof: p.dead})
		}
	}
}

// act is everything that only automatic mode does.
func (d *Detector) act() {
	switch {
	case d.isWitness():
	case d.self.Role == RoleActive:
		d.election = election{round: d.election.round}
		d.vacant = 0
		d.actActive()
	case d.self.Role == RoleStandby:
		d.lost, d.well, d.barren = 0, 0, 0
		d.actStandby()
	}
}

func (d *Detector) standing() standing {
	s := standingOf(d.self.Beat)
	s.automatic, s.witness = d.o.Automatic, d.isWitness()
	return s
}

func (d *Detector) isWitness() bool { return !slices.Contains(d.o.Nodes, d.o.Node) }

// active says whether there is an active as far as this node can tell, and if not, why not.
func (d *Detector) active() (node string, gone string) {
	holder := d.self.Holder
	for _, n := range d.o.Nodes {
		p := d.peers[n]
		if p == nil || !p.ever || (p.beat.Role != RoleActive && p.beat.Role != RoleCandidate) {
			continue
		}
		// One of an older epoch does not count, unless it is the holder, whose newest word is still to come.
		if quiet, _ := d.silent(p); !quiet && (p.beat.Epoch >= d.self.Epoch || n == holder) {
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
	if quiet, why := d.silent(p); quiet {
		return "", fmt.Sprintf("%s: %s", holder, why)
	}
	if !p.ever {
		return holder, "" // not heard yet, and not yet long enough
	}
	return "", fmt.Sprintf("%s is %s", holder, p.beat.Role)
}

func (d *Detector) actStandby() {
	e := &d.election
	node, why := d.active()
	if node != "" {
		if e.polling {
			e.polling = false
		}
		d.vacant, d.said = 0, ""
		return
	}
	if d.vacant == 0 {
		d.vacant = d.now
		e.fails, e.retry = 0, 0
	}
	d.why = why
	if e.trying {
		return
	}
	if e.polling {
		if d.now-e.asked >= 2*d.o.Interval {
			d.pollFailed(noMajority, 0)
		}
		return
	}
	if not := d.unfit(); not != "" {
		d.wait(not)
		return
	}
	if from := max(d.vacant+d.delay(), e.retry); d.now >= from {
		d.poll()
	}
}

// wait says why this node does not take over: when it begins, and then at most once a second, when there is something new to say.
func (d *Detector) wait(reason string) {
	if d.said == reason || (d.said != "" && d.now < d.saidAt+sayEvery) {
		return
	}
	d.said, d.saidAt = reason, d.now
	d.emit(Waits{Reason: reason})
}

const sayEvery Mono = 1e9

// unfit says why this node cannot be a candidate, "" if it can.
func (d *Detector) unfit() string {
	if !d.heardAll() && d.now < d.startup {
		return "this node has just started and is waiting for the other nodes"
	}
	own := d.standing()
	if d.freshCluster() {
		own = own.founder()
	}
	switch own.stands() {
	case barBlank:
		return "this node has no data"
	case barHeld:
		return "this node is held: an operator has paused applying"
	case barUnfit:
		return d.self.Unfit
	case barIncomplete:
		return "this node's log is not known to be complete"
	}
	if other := d.relief(); other != "" {
		return "this node has too few replication connections, while " + other + " has enough"
	}
	return d.unleased(d.o.Node)
}

// unleased says that the last active may serve on without a majority, as its terms allow, so that nobody can be elected beside it; "" if it cannot, or is seen not to (R16).
func (d *Detector) unleased(candidate string) string {
	m := d.self.Members
	if !m.unleased() || m.Holder == candidate || m.Holder == d.o.Node {
		return ""
	}
	if p := d.peers[m.Holder]; p != nil && p.ever && p.beat.Role == RoleStandby {
		if quiet, _ := d.silent(p); !quiet {
			return ""
		}
	}
	return fmt.Sprintf("%s began epoch %d with failover.mode manual and may still be serving without a majority: stop it, then run replctl promote", m.Holder, m.Epoch)
}

func (d *Detector) heardAll() bool {
	for _, p := range d.peers {
		if !p.ever {
			return false
		}
	}
	return true
}

// freshCluster reports whether every data node was heard and holds nothing: then the first epoch may begin.
func (d *Detector) freshCluster() bool {
	for _, n := range d.o.Nodes {
		p := d.peers[n]
		if p == nil {
			continue
		}
		if quiet, _ := d.silent(p); quiet || !p.ever || !p.beat.Blank {
			return false
		}
	}
	return d.self.Blank
}

// delay is how long after the vacancy this node tries: the better ones first, and longer when the activity has moved often of late.
func (d *Detector) delay() Mono {
	own, better := d.claim(), 0
	for _, n := range d.o.Nodes {
		p := d.peers[n]
		if p == nil || !p.ever || p.beat.Role != RoleStandby {
			continue
		}
		other := standingOf(p.beat)
		if d.self.Blank { // all are, or this node would not stand
			other = other.founder()
		}
		if quiet, _ := d.silent(p); quiet || other.stands() != unbarred {
			continue
		}
		if d.better(claimOf(p.beat), own) {
			better++
		}
	}
	wait := Mono(better) * d.o.Stagger
	if n := len(d.rises) - freeRises; n >= 0 && d.o.Backoff > 0 {
		wait += min(d.o.Backoff, Mono(1e9)<<min(n, 10))
	}
	return wait
}

// actActive has an active that lost its lease give up, and hands over to the preferred node.
func (d *Detector) actActive() {
	if d.leased {
		d.lost = 0
	} else if d.lost == 0 {
		d.lost = d.now
	} else if d.now-d.lost >= d.o.StepDown {
		d.lost = d.now // once more, should it still be active after as long again
		d.emit(GiveUp{Reason: fmt.Sprintf("no majority of the voters has responded for %d ms", d.o.StepDown.Milliseconds())})
		return
	}
	d.makeRoom()
	to, reason, after := d.handOver()
	switch {
	case to == "":
		d.well = 0
	case d.well == 0:
		d.well = d.now
	case !d.handing && d.now-d.well >= after && d.now >= d.again:
		d.handing = true
		d.emit(HandOverTo{Node: to, Reason: reason})
	}
}

// handOverPause is how long an active leaves a hand-over alone that did not work.
const handOverPause Mono = 10e9

// handOver names the node that should rather be active: the preferred one while it is as good as this one, any good one while this node's application does not answer.
func (d *Detector) handOver() (node, reason string, after Mono) {
	if !d.leased {
		return "", "", 0
	}
	best := Poll{}
	for _, n := range d.o.Nodes {
		p := d.peers[n]
		if p == nil || !p.ever || p.dead || p.beat.Role != RoleStandby || standingOf(p.beat).stands() != unbarred || p.beat.Lagged || p.beat.Sick != "" ||
			p.beat.Epoch != d.self.Epoch || p.beat.Position.LSN+farBehind < d.self.Position.LSN {
			continue
		}
		if quiet, _ := d.silent(p); quiet || p.beat.Linked != nil && !slices.Contains(p.beat.Linked, d.o.Node) {
			continue
		}
		if n == d.o.Preferred && d.o.TakeBack > 0 && !p.beat.Limited {
			return n, n + " is the preferred active", d.o.TakeBack
		}
		if c := claimOf(p.beat); d.self.Sick != "" && (best.Candidate == "" || d.better(c, best)) {
			best = c
		}
	}
	if best.Candidate == "" {
		return "", "", 0
	}
	return best.Candidate, "the application here does not answer: " + d.self.Sick, 0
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

// Exposure is what a promotion without the old active's log may lose, as far as this node knows: records that the active had when it was heard last and that
// `have` does not reach.
func (d *Detector) Exposure(have wal.LSN) uint64 {
	seen := max(d.self.Seen, have)
	if p := d.peers[d.self.Holder]; p != nil {
		seen = max(seen, p.beat.End)
	}
	return uint64(seen - have)
}

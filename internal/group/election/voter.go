package election

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"repld/failover"
	"repld/internal/base/failpoint"
	"repld/internal/base/quiesce"
	"repld/internal/group/clocks"
	"repld/internal/group/heartbeat"
	"repld/replicate"
	"repld/wal"
)

// LinkHeartbeat is the link kind of heartbeat connections.
const LinkHeartbeat = "heartbeat"

// Node is the data node or witness on whose behalf a Voter acts.
type Node interface {
	// Self returns the node's current state. It must be cheap.
	Self() failover.Self
	// CurrentEpoch returns the fence's epoch and its holder.
	CurrentEpoch() (wal.Epoch, string)
	// MustSave reports whether Save would write to the disk. It must be cheap.
	MustSave(failover.Beat) bool
	// Save persists a newer epoch (R3) or maintenance mode in a peer's heartbeat.
	Save(failover.Beat)
	// OnHeartbeat is called for each heartbeat from a peer, before the response is sent. It must
	// not wait for the disk.
	OnHeartbeat(failover.Beat)
	// OnAck is called with a peer's ack of a heartbeat that was sent at sent.
	OnAck(peer string, ack heartbeat.Ack, sent failover.Mono)
	// OnSuspected is called when a peer becomes suspected. proof is set if its process is known to
	// be dead. It must not block.
	OnSuspected(peer string, proof bool)
}

// Candidate holds the additional methods of a node that can be promoted.
type Candidate interface {
	// HasLease reports whether this node, if active, has its lease.
	HasLease() bool
	// CanQuiesce reports whether the conditions that heartbeats do not carry allow the group to
	// quiesce.
	CanQuiesce() bool
	// StreamActivity reports whether the log stream has received data since the last call, which
	// shows that its source is alive.
	StreamActivity() (node string, epoch wal.Epoch, heard bool)
	// CoverStandbys returns [heartbeat.Ack.Covers] for a heartbeat that this node supports.
	CoverStandbys(failover.Beat) uint64
	// OnDeath is called with a time at which a peer had no process, once a majority has proof.
	OnDeath(peer string, at failover.Mono)
	// OnSuspectedByMajority is called when [Voter.SuspectedByMajority] has changed for a peer. It
	// must not block.
	OnSuspectedByMajority()
	// RecordAction and RecordVote write to the event journal.
	RecordAction(failover.DetectorAction)
	RecordVote(failover.Poll, failover.Vote)
	// ExecuteAction performs an action of the detector. It must not block.
	ExecuteAction(ctx context.Context, m failover.DetectorAction, v *Voter)
}

// Options configure a voter.
type Options struct {
	// Foreign reports whether a heartbeat comes from another history; nil: none does.
	Foreign func(failover.Beat) bool

	Mesh         *replicate.Mesh
	Interval     time.Duration
	Timeout      time.Duration     // see [heartbeat.Options]
	DialTimeout  time.Duration     // see [heartbeat.Options]
	Proxied      bool              // see [heartbeat.Options]
	Grants       bool              // see [heartbeat.Ack]
	Tickets      heartbeat.Tickets // nil: this node serves no clients
	Lease        time.Duration
	Detector     failover.DetectorOptions
	Clock        func() failover.Mono
	Clocks       *clocks.SkewMonitor // default: a monitor that uses the host's clock
	Members      *Members
	Node         Node
	Candidate    Candidate       // nil: this node is a witness
	Quiescence   *quiesce.Signal // nil: the group never quiesces
	RoundRobin   *heartbeat.RoundRobin
	QuiesceAfter time.Duration // idle time before quiescing
	Logger       *slog.Logger
}

// Voter is a node's part in failure detection and elections. It sends and answers heartbeats, runs
// the detector, and tracks the leases that it has granted (R14).
type Voter struct {
	o            Options
	agent        *heartbeat.Agent
	observations chan failover.DetectorEvent
	voteRequests chan voteRequest
	saves        chan saveRequest
	done         chan struct{} // closed when Run returns
	suspects     atomic.Pointer[[]string]
	byMajority   atomic.Pointer[[]string] // the suspects that a majority shares
	deadRuns     atomic.Pointer[[]string]
	rounds       atomic.Uint64                 // number of polls started
	refusals     atomic.Uint64                 // number of polls refused
	supported    atomic.Pointer[failover.Poll] // the last poll that this node supported
	sequencer    *stateSequencer
	Clocks       *clocks.SkewMonitor
	peerStates   peerStates
	waitReason   atomic.Pointer[string] // why no failover has happened; may be ""
	work         sync.WaitGroup

	shrinkDeferred  atomic.Bool // see SetShrinkDeferred
	slowPredecessor atomic.Pointer[string]

	promise struct {
		sync.Mutex
		failover.Promise
	}
}

type voteRequest struct {
	poll failover.Poll
	vote chan failover.Vote
}

func New(o Options) (v *Voter, err error) {
	named, _ := o.Mesh.Named()
	if o.Clocks == nil {
		o.Clocks = clocks.NewSkewMonitor(func() []string { return v.peers() }, o.Clock, 0)
	}
	v = &Voter{o: o, observations: make(chan failover.DetectorEvent, 256), voteRequests: make(chan voteRequest), done: make(chan struct{}), sequencer: newStateSequencer(o.Clocks.UncorrectedNow), Clocks: o.Clocks}
	v.saves = make(chan saveRequest)
	v.suspects.Store(new([]string))
	v.byMajority.Store(new([]string))
	v.deadRuns.Store(new([]string))
	v.waitReason.Store(new(string))
	v.slowPredecessor.Store(new(string))
	if o.Candidate == nil {
		v.o.Candidate = noCandidate{}
	}
	if epoch, holder := o.Node.CurrentEpoch(); epoch > 0 && len(named) > 0 {
		// The lease may have been longer before the restart.
		v.promise.Length = failover.Mono(max(o.Lease, o.Members.Get().Lease))
		v.promise.Start(holder, epoch, o.Clock())
	}
	v.promise.Length = failover.Mono(o.Lease)
	v.agent, err = heartbeat.NewAgent(heartbeat.Options{
		Peers: v.paths, Interval: o.Interval, Dial: v.dial, Clock: o.Clock, Logger: o.Logger, Quiescence: o.Quiescence, RoundRobin: o.RoundRobin,
		Timeout:     o.Timeout,
		DialTimeout: o.DialTimeout,
		Proxied:     o.Proxied,
		HasSession:  o.Mesh.Connected,
		Beat:        v.nextHeartbeat,
		OnRequest:   v.handleRequest,
		OnResponse:  v.handleResponse,
		Confirm:     v.stillSupports,
		Tickets:     o.Tickets,
		Lost:        func(peer string) { v.PostEvent(failover.LinkLost{Node: peer}) },
		Refused: func(peer string) {
			v.peerStates.of(peer).refused.Store(int64(o.Clock()))
			v.PostEvent(failover.LinkRefused{Node: peer})
		},
	})
	o.Mesh.HandleLink(LinkHeartbeat, func(peer replicate.PeerInfo, c net.Conn) { v.agent.Serve(peer.Node, c) })
	return v, err
}

// PostEvent sends an event to the detector.
func (v *Voter) PostEvent(ob failover.DetectorEvent) {
	select {
	case v.observations <- ob:
	case <-v.done:
	}
}

// pollLogSampling is the number of polls, or refusals, per log entry. A candidate without support
// polls many times per second.
const pollLogSampling = 20

// TickInterval is the time resolution of failure detection and of waits for heartbeat state.
const TickInterval = 20 * time.Millisecond

// tickInterval returns the detector's tick interval. It is 1/25 of the shortest timeout, so that a
// cluster with long timeouts ticks less often.
func (v *Voter) tickInterval() time.Duration {
	return max(TickInterval, min(time.Duration(v.o.Detector.Suspect), v.o.Lease)/25)
}

// Run runs the detector until ctx is done.
func (v *Voter) Run(ctx context.Context) error {
	defer v.work.Wait()
	defer close(v.done)
	v.work.Go(func() { v.runSaver(ctx) })
	d := failover.NewDetector(v.o.Detector)
	step := func(ob failover.DetectorEvent) {
		for _, m := range d.Step(ob) {
			if _, again := m.(failover.AskVotes); again && v.rounds.Add(1)%pollLogSampling != 1 {
				v.o.Candidate.ExecuteAction(ctx, m, v)
				continue // do not log a repeated poll
			}
			v.handleAction(m)
			v.o.Candidate.RecordAction(m)
			v.o.Candidate.ExecuteAction(ctx, m, v)
		}
	}
	defer v.o.Quiescence.Wake()
	z := quiescer{Voter: v, detector: d}
	t := v.o.Quiescence.Ticker(v.tickInterval(), v.quiescedTickInterval())
	defer t.Stop()
	for {
		select {
		case ob := <-v.observations:
			z.reportQuiescedTime(step)
			step(ob)
		case q := <-v.voteRequests:
			z.reportQuiescedTime(step)
			step(failover.SelfChanged{Self: v.o.Node.Self()})
			q.vote <- d.Judge(q.poll)
		case <-t.C:
			if skew, ok := failpoint.ClockSkew(); ok {
				v.Clocks.SetSkew(skew)
			}
			z.reportQuiescedTime(step)
			for range len(v.observations) { // a peer whose heartbeat is queued is not silent
				step(<-v.observations)
			}
			if node, epoch, heard := v.o.Candidate.StreamActivity(); heard {
				step(failover.TrafficHeard{Node: node, Epoch: epoch})
			}
			step(failover.SelfChanged{Self: v.o.Node.Self()})
			step(failover.LeaseChanged{Held: v.o.Candidate.HasLease()})
			step(failover.Clock{Now: v.o.Clock()})
		case <-ctx.Done():
			return nil
		}
		v.publishFailures(d)
		if former := d.SlowPredecessor(); former != v.SlowPredecessor() {
			v.slowPredecessor.Store(new(former))
		}
		z.update()
	}
}

// publishFailures makes the detector's findings known to other goroutines and to the peers.
func (v *Voter) publishFailures(d *failover.Detector) {
	suspects, runs := d.Suspects(), d.DeadRuns()
	changed := !slices.Equal(suspects, v.Suspects()) || !slices.Equal(runs, *v.deadRuns.Load())
	if changed {
		v.setSuspects(suspects)
		v.deadRuns.Store(new(runs))
		v.agent.SendNow() // writes may be waiting for a standby or for its lease
	}
	if shared := d.SuspectedByMajority(); !slices.Equal(shared, *v.byMajority.Load()) {
		v.byMajority.Store(new(shared))
		v.o.Candidate.OnSuspectedByMajority()
	}
}

// setSuspects publishes the detector's suspects. A peer also stops being one when it is removed,
// and the proof of its death must not apply to a later member of that name.
func (v *Voter) setSuspects(now []string) {
	v.promise.Lock()
	defer v.promise.Unlock()
	for _, peer := range *v.suspects.Swap(&now) {
		if !slices.Contains(now, peer) {
			v.promise.Alive(peer)
		}
	}
}

// handleAction logs an action of the detector and updates the state that other goroutines read.
func (v *Voter) handleAction(m failover.DetectorAction) {
	switch m := m.(type) {
	case failover.Suspected:
		if m.Unseen {
			v.o.Logger.Info("waiting for the first heartbeat of a node", "peer", m.Node)
		} else {
			v.o.Logger.Warn("node suspected", "peer", m.Node, "evidence", m.Evidence)
		}
		if m.Proof {
			v.promise.Lock()
			v.promise.Dead(m.Node)
			v.promise.Unlock()
		}
		v.peerStates.of(m.Node).silences.record(m)
		v.o.Node.OnSuspected(m.Node, m.Proof)
	case failover.DeathConfirmed:
		v.o.Candidate.OnDeath(m.Node, failover.Mono(v.peerStates.of(m.Node).refused.Load()))
	case failover.Recovered:
		if !m.Unseen {
			v.o.Logger.Info("node reachable again", "peer", m.Node)
		}
		v.promise.Lock()
		v.promise.Alive(m.Node)
		v.promise.Unlock()
	case failover.Waits:
		v.o.Logger.Info("no failover yet", "reason", m.Reason)
		v.waitReason.Store(&m.Reason)
	case failover.AskVotes:
		v.o.Logger.Info("requesting votes", "round", m.Round, "epoch", m.Poll.Epoch)
	case failover.Promote:
		v.o.Logger.Warn("taking over", "reason", m.Reason)
		v.waitReason.Store(new(string))
	case failover.GiveUp:
		v.o.Logger.Warn("stepping down", "reason", m.Reason)
	case failover.HandOverTo:
		v.o.Logger.Info("handing over", "to", m.Node, "reason", m.Reason)
	}
}

// RequestVotes requests votes from the other voters.
func (v *Voter) RequestVotes(m failover.AskVotes) {
	v.agent.RequestVotes(m.Poll, func(peer string, vote *failover.Vote) {
		if vote == nil {
			vote = &failover.Vote{Reason: "it does not answer"}
		}
		// Post from another goroutine, because this one may be the detector's.
		v.work.Go(func() { v.PostEvent(failover.Voted{Round: m.Round, Node: peer, Vote: *vote}) })
	})
}

// decideVote returns this node's vote. The poll of a node that has seen the active die often comes
// just before this node's own proof. A refusal would cost a quarter of a heartbeat interval, so the
// proof is awaited for a tenth of one.
func (v *Voter) decideVote(p failover.Poll) failover.Vote {
	vote := v.askDetector(p)
	for waited := time.Duration(0); vote.Wait > 0 && waited < v.o.Interval/10; waited += time.Millisecond {
		time.Sleep(time.Millisecond)
		vote = v.askDetector(p)
	}
	return vote
}

func (v *Voter) askDetector(p failover.Poll) failover.Vote {
	j := voteRequest{poll: p, vote: make(chan failover.Vote, 1)}
	select {
	case v.voteRequests <- j:
		return <-j.vote
	case <-v.done:
		return failover.Vote{Reason: "it is stopping"}
	}
}

// nextHeartbeat returns this node's next heartbeat.
func (v *Voter) nextHeartbeat() failover.Beat {
	return v.sequencer.next(func() failover.Self {
		s := v.o.Node.Self()
		s.Doze = v.o.Quiescence.Idle()
		s.DeadRuns = *v.deadRuns.Load()
		s.Suspects = v.Suspects()
		return s
	})
}

func (v *Voter) handleHeartbeat(b failover.Beat) {
	v.o.Node.OnHeartbeat(b)
	v.PostEvent(failover.BeatHeard{Beat: b})
}

var errForeign = errors.New("the node belongs to another history")

// disconnectIfForeign ends the session with the sender of a heartbeat from another history (R23).
func (v *Voter) disconnectIfForeign(b failover.Beat) bool {
	if v.o.Foreign == nil || !v.o.Foreign(b) {
		return false
	}
	v.o.Mesh.Drop(b.Node, errForeign)
	return true
}

// handleRequest responds to a peer's heartbeat or poll.
func (v *Voter) handleRequest(peer string, r heartbeat.Request) heartbeat.Response {
	r.Beat.Node = peer // trust only the name from the handshake
	if v.disconnectIfForeign(r.Beat) {
		return heartbeat.Response{Beat: v.nextHeartbeat(), Vote: &failover.Vote{Reason: errForeign.Error()}}
	}
	newest, saved := v.receive(r.Beat)
	if !saved {
		out := heartbeat.Response{Vote: &failover.Vote{Reason: "it waits for its disk"}}
		out.Ack = v.ackWithoutSupport()
		out.Beat = v.nextHeartbeat()
		return out
	}
	out := heartbeat.Response{Ack: v.ackHeartbeat(newest)}
	if r.Poll != nil {
		p := *r.Poll
		p.Candidate = peer
		vote := failover.Vote{Reason: v.refusalReason(&r.Beat)}
		if vote.Reason == "" {
			vote = v.decideVote(p)
		}
		if v.shouldRecordVote(p, vote) {
			v.o.Candidate.RecordVote(p, vote)
		}
		out.Vote = &vote
	}
	out.Beat = v.nextHeartbeat()
	return out
}

// shouldRecordVote reports whether a vote is worth a journal entry. A candidate that other voters
// refuse polls repeatedly.
func (v *Voter) shouldRecordVote(p failover.Poll, vote failover.Vote) bool {
	if !vote.Support {
		return v.refusals.Add(1)%pollLogSampling == 1
	}
	last := v.supported.Swap(&p)
	return last == nil || last.Candidate != p.Candidate || last.Epoch != p.Epoch
}

// ackHeartbeat returns the ack for a heartbeat. It grants a lease if the sender is the active or
// candidate of this voter's current epoch (R14). Checking the fence and granting the lease are
// atomic with respect to OutstandingLease, which a fence request calls after its grant is
// persisted.
func (v *Voter) ackHeartbeat(b failover.Beat) heartbeat.Ack {
	v.promise.Lock()
	defer v.promise.Unlock()
	a := v.ackWithoutSupport()
	if !v.maySupport(b.Node, &b, a) {
		return a
	}
	now := v.o.Clock()
	if !v.promise.Heard(b.Node, b.Epoch, now) {
		return a
	}
	of, left := v.promise.Left(b.Epoch, now)
	a.Supports, a.For, a.Of, a.Left = true, v.o.Lease, of, time.Duration(left)
	if !slices.ContainsFunc(b.Sync.Members, v.promise.Gone) { // a failover must not wait for it
		a.Covers = v.o.Candidate.CoverStandbys(b)
	}
	return a
}

// maySupport reports whether b comes from the holder of the epoch in own, and the membership lets
// this node support it.
func (v *Voter) maySupport(sender string, b *failover.Beat, own heartbeat.Ack) bool {
	serves := (b.Role == failover.RoleActive || b.Role == failover.RoleCandidate) && b.Holder == sender
	return serves && own.Epoch == b.Epoch && own.Holder == sender && v.refusalReason(b) == ""
}

// stillSupports answers a request for a confirmation (R14). It promises nothing, so it needs no
// lock: a candidate gets its grant only after the fence shows the new epoch.
func (v *Voter) stillSupports(peer string, b *failover.Beat) bool {
	return v.maySupport(peer, b, v.ackWithoutSupport())
}

func (v *Voter) ackWithoutSupport() heartbeat.Ack {
	epoch, holder := v.o.Node.CurrentEpoch()
	return heartbeat.Ack{Epoch: epoch, Holder: holder, Grants: v.o.Grants}
}

// refusalReason returns why the membership forbids this node to support the sender of b, or "" if
// it does not (R16).
func (v *Voter) refusalReason(b *failover.Beat) string {
	m := v.o.Members
	// A paused sender does not poll, and needs this node only as a member of its sync set. Beside a
	// dead voter, a new data directory never gets its vote, and would keep that active from
	// serving.
	if !m.mayVote(v.o.Detector.Automatic && !b.Paused.On) {
		return "its data directory is new, and too few other nodes know it yet"
	}
	if own := m.Get(); b.Members != nil && own.Newer(b.Members) {
		return fmt.Sprintf("it has a newer voter configuration, from epoch %d", own.Epoch)
	}
	return ""
}

// OutstandingLease returns the active of an earlier epoch to which this node has granted a lease,
// and how much longer that lease is valid.
func (v *Voter) OutstandingLease(epoch wal.Epoch) (of string, left failover.Mono) {
	v.promise.Lock()
	defer v.promise.Unlock()
	return v.promise.Left(epoch, v.o.Clock())
}

// handleResponse processes a peer's response, and reports whether it supports this node.
func (v *Voter) handleResponse(peer string, r heartbeat.Response, sent failover.Mono) bool {
	r.Beat.Node = peer
	if v.disconnectIfForeign(r.Beat) {
		return false
	}
	v.recordAnswer(peer, r.Ack, sent)
	v.Clocks.Observe(peer, r.Beat.At, sent)
	if _, saved := v.receive(r.Beat); !saved {
		return false // the ack counts as lost
	}
	v.o.Members.enableVoteIfKnown(v.peers, v.EachLastHeartbeat)
	v.o.Node.OnAck(peer, r.Ack, sent)
	return r.Ack.Supports
}

// peers returns the peers that have not been removed.
func (v *Voter) peers() []string {
	names, _ := v.o.Mesh.Names()
	return v.o.Members.Get().Present(names)
}

// RunID returns the value of failover.Beat.Run in this node's heartbeats.
func (v *Voter) RunID() string { return v.sequencer.run }

// SendHeartbeatsNow wakes the group and sends heartbeats immediately.
func (v *Voter) SendHeartbeatsNow() {
	v.o.Quiescence.Wake()
	v.agent.SendNow()
}

// AskToConfirm wakes the group, and asks the peers to confirm the tickets that are waiting.
func (v *Voter) AskToConfirm() {
	v.o.Quiescence.Wake()
	v.agent.AskToConfirm()
}

// RunHeartbeats sends heartbeats until ctx ends.
func (v *Voter) RunHeartbeats(ctx context.Context) error { return v.agent.Run(ctx) }

// Go runs an action of the detector on a new goroutine. Run waits for it before returning.
func (v *Voter) Go(f func()) { v.work.Go(f) }

// WaitReason returns why no failover has happened, or "" if there is no reason to report.
func (v *Voter) WaitReason() string { return *v.waitReason.Load() }

// SlowPredecessor returns the last result of [failover.Detector.SlowPredecessor].
func (v *Voter) SlowPredecessor() string { return *v.slowPredecessor.Load() }

// VoteRounds returns how many times this node has requested votes.
func (v *Voter) VoteRounds() uint64 { return v.rounds.Load() }

// Suspects returns the peers that are considered unresponsive or dead.
func (v *Voter) Suspects() []string { return *v.suspects.Load() }

// Suspected reports whether a peer is considered unresponsive or dead.
func (v *Voter) Suspected(peer string) bool {
	for _, n := range *v.suspects.Load() {
		if n == peer {
			return true
		}
	}
	return false
}

// SuspectedByMajority reports whether [failover.Detector.SuspectedByMajority] lists a peer.
func (v *Voter) SuspectedByMajority(peer string) bool {
	return slices.Contains(*v.byMajority.Load(), peer)
}

// ProvenDead reports whether a peer's process is known to have ended, and is not merely silent.
func (v *Voter) ProvenDead(peer string) bool {
	v.promise.Lock()
	defer v.promise.Unlock()
	return v.promise.Gone(peer)
}

// noCandidate is the no-op Candidate of a witness.
type noCandidate struct{}

func (noCandidate) HasLease() bool                                                 { return false }
func (noCandidate) CanQuiesce() bool                                               { return true }
func (noCandidate) StreamActivity() (node string, epoch wal.Epoch, heard bool)     { return "", 0, false }
func (noCandidate) RecordAction(failover.DetectorAction)                           {}
func (noCandidate) RecordVote(failover.Poll, failover.Vote)                        {}
func (noCandidate) ExecuteAction(context.Context, failover.DetectorAction, *Voter) {}
func (noCandidate) CoverStandbys(failover.Beat) uint64                             { return 0 }
func (noCandidate) OnDeath(string, failover.Mono)                                  {}
func (noCandidate) OnSuspectedByMajority()                                         {}

package group

import (
	"log/slog"
	"slices"
	"time"

	"repld/failover"
	"repld/internal/base/doze"
	"repld/internal/group/election"
	"repld/internal/group/heartbeat"
	"repld/replicate"
)

// FailoverMode says who promotes.
type FailoverMode string

// Modes of failover.
const (
	FailoverManual    FailoverMode = "manual"    // a person
	FailoverAutomatic FailoverMode = "automatic" // the nodes, by majority; a person may still
)

// MaxLoss is the consent, given beforehand, to lose so much when the rule R5 is not met (asynchronous replication). All limits that are set must hold; none set is no
// consent.
type MaxLoss struct {
	Records uint64        // that the old active is known to have had beyond what is left
	Bytes   int64         // of log, estimated from their number
	Time    time.Duration // since this node last had all that the active was known to have; grows until the promotion, so less than Suspect consents to nothing but proven deaths
}

func (m MaxLoss) set() bool { return m != MaxLoss{} }

// FailoverOptions say how failure is found and what follows.
type FailoverOptions struct {
	Mode       FailoverMode  // default manual
	Suspect    time.Duration // silence after which a node counts as gone. Default 500 ms
	Lease      time.Duration // for which a voter supports the active it heard. Default 500 ms
	StepDown   time.Duration // an active without lease gives up after so long (automatic). Default 5 s
	Startup    time.Duration // how long a node that started waits for the others before it takes over without them. Default 2 s
	Backoff    time.Duration // most that follows between failovers when there are more than five a minute; negative: none. Default 30 s
	Priority   int           // among standbys that are as good otherwise the highest goes first
	Zone       string        // of this node
	PreferZone string        // candidates of this zone go first
	Preferred  string        // node that takes the activity back
	TakeBack   time.Duration // once it has been well for so long; 0: not by itself
	MaxLoss    MaxLoss
	LocalReads bool // the active answers reads without a lease
	// ConfirmedReads: the active answers nothing before a majority has answered a heartbeat that was sent after the request came.
	ConfirmedReads bool
}

func (o *FailoverOptions) ensureDefaults() {
	def(&o.Mode, FailoverManual)
	def(&o.Suspect, 500*time.Millisecond)
	def(&o.Lease, 500*time.Millisecond)
	def(&o.StepDown, 5*time.Second)
	def(&o.Startup, 2*time.Second)
	def(&o.Backoff, 30*time.Second)
}

// validate reports what cannot work, with the reason.
func (o *Options) validateFailover(bad func(string, ...any)) {
	f := &o.Failover
	switch {
	case f.Mode != FailoverManual && f.Mode != FailoverAutomatic:
		bad("node options: unknown failover mode %q", f.Mode)
	case f.Lease <= 0 || f.Lease < 3*o.Heartbeat:
		bad("node options: lease %s is less than three heartbeats of %s: one lost packet would end it", f.Lease, o.Heartbeat)
	case f.Suspect < 3*o.Heartbeat:
		bad("node options: suspect timeout %s is less than three heartbeats of %s: one lost packet would cause a failover", f.Suspect, o.Heartbeat)
	case f.Lease > f.Suspect:
		bad("node options: lease %s is longer than the suspect timeout %s: voters would still be bound by the lease when an election starts", f.Lease, f.Suspect)
	}
	if f.Mode != FailoverAutomatic {
		return
	}
	if len(o.Peers) > 0 && len(o.Peers)+1 < 3 && !o.Joined {
		bad("node options: automatic failover with two voters has no majority after one fails; add a witness or a third node")
	}
	if len(o.Peers) > 0 && !o.TokenShared() {
		bad("node options: automatic failover needs a token store that all nodes share")
	}
	known := f.Preferred == "" || f.Preferred == o.Name
	for _, p := range o.Peers {
		known = known || p.Name == f.Preferred && !p.Witness
	}
	if !known && !o.Joined {
		bad("node options: preferred active %q is not a data node", f.Preferred)
	}
}

// Detector is how this node finds failure and stands in elections, the same on data nodes and witnesses.
func (o *Options) Detector() failover.DetectorOptions {
	nodes, witnesses := append(slices.Clone(o.Peers), o.Own).Roles()
	f := &o.Failover
	mono := func(d time.Duration) failover.Mono { return failover.Mono(max(0, d)) }
	return failover.DetectorOptions{
		Node: o.Name, Nodes: nodes, Witnesses: witnesses, Automatic: o.elects(),
		Interval: mono(o.Heartbeat), Suspect: mono(f.Suspect), Lease: mono(f.Lease), StepDown: mono(f.StepDown), Startup: mono(f.Startup),
		Stagger: mono(o.Heartbeat), Backoff: mono(f.Backoff), Preferred: f.Preferred, TakeBack: mono(f.TakeBack), PreferZone: f.PreferZone,
	}
}

// Doze lets the group doze among others whose links take these turns, unless its times forbid that. A limit on the age of what may be lost does: that age counts from the last beat. So does a roster
// that forgets an answer (peers.Roster.Window) before the next turn has vouched for it.
func (o *Options) Doze(among *heartbeat.Turns) {
	if o.DozeAfter > 0 && len(o.Peers) > 0 && o.Detector().MayDoze() && o.Gossip >= o.Heartbeat && o.Failover.MaxLoss.Time == 0 {
		o.bell, o.turns = doze.NewBell(), among
	}
}

// Bell wakes the group; nil if it never dozes.
func (o *Options) Bell() *doze.Bell { return o.bell }

// Voter are the options of this node's voter, as far as they are the same on data nodes and witnesses.
func (o *Options) Voter(mesh *replicate.Mesh, node election.Node, logger *slog.Logger) election.Options {
	return election.Options{
		Mesh: mesh, Interval: o.Heartbeat, Lease: o.Failover.Lease, Clock: o.Clock, Members: o.members, Detector: o.Detector(), Node: node, Logger: logger,
		Bell: o.bell, Turns: o.turns, DozeAfter: o.DozeAfter,
	}
}

// elects reports whether the nodes promote by themselves.
func (o *Options) elects() bool { return o.Failover.Mode == FailoverAutomatic && len(o.Peers) > 0 }

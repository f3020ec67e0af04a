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

// FailoverMode selects manual or automatic failover.
type FailoverMode string

// Modes of failover.
const (
	FailoverManual    FailoverMode = "manual"    // an operator promotes
	FailoverAutomatic FailoverMode = "automatic" // a majority elects; an operator can still promote
)

// MaxLoss is the data loss that an automatic failover may cause when rule R5 is not met, as with
// asynchronous replication. Every limit that is set must hold. If none is set, no loss is allowed.
type MaxLoss struct {
	Records uint64 // records that only the old active is known to have had
	Bytes   int64  // log bytes, estimated from the number of records
	// Time limits the time since this node was last known to be caught up. That time grows until
	// the promotion, so a value below Suspect allows a loss only if the active's process is proven
	// dead.
	Time time.Duration
}

func (m MaxLoss) isSet() bool { return m != MaxLoss{} }

// FailoverOptions configure failure detection and failover.
type FailoverOptions struct {
	Mode    FailoverMode  // default manual
	Suspect time.Duration // heartbeat timeout. Default 500 ms
	// How long a voter supports the active after a heartbeat. Default 500 ms.
	Lease time.Duration
	// time without a lease until the active steps down (automatic mode). Default 5 s.
	StepDown time.Duration
	// How long a node that started waits for the others before it takes over without them. Default
	// 2 s.
	Startup time.Duration
	// Backoff is the maximum delay between failovers when there are more than five per minute.
	// Default 30 s; negative: none.
	Backoff    time.Duration
	Priority   int    // breaks ties between standbys; the highest wins
	Zone       string // of this node
	PreferZone string // candidates in this zone are preferred
	Preferred  string // node that the active role fails back to
	// How long Preferred must be healthy before failback; 0: no automatic failback.
	TakeBack   time.Duration
	MaxLoss    MaxLoss
	LocalReads bool // the active answers reads without a lease
	// ConfirmedReads delays each reply until a majority has acknowledged a heartbeat that was sent
	// after the request arrived.
	ConfirmedReads bool
}

func (o *FailoverOptions) ensureDefaults() {
	setDefault(&o.Mode, FailoverManual)
	setDefault(&o.Suspect, 500*time.Millisecond)
	setDefault(&o.Lease, 500*time.Millisecond)
	setDefault(&o.StepDown, 5*time.Second)
	setDefault(&o.Startup, 2*time.Second)
	setDefault(&o.Backoff, 30*time.Second)
}

// validateFailover calls bad for each invalid failover option.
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
	if !known && !o.Joined && o.Slots == nil {
		bad("node options: preferred active %q is not a data node", f.Preferred)
	}
}

// DetectorOptions returns the failure detector's options, which are the same for data nodes and
// witnesses.
func (o *Options) DetectorOptions() failover.DetectorOptions {
	nodes, witnesses := append(slices.Clone(o.Peers), o.Own).Roles()
	f := &o.Failover
	mono := func(d time.Duration) failover.Mono { return failover.Mono(max(0, d)) }
	return failover.DetectorOptions{
		Node: o.Name, Nodes: nodes, Witnesses: witnesses, Automatic: o.autoFailover(),
		Interval: mono(o.Heartbeat), Suspect: mono(f.Suspect), Lease: mono(f.Lease), StepDown: mono(f.StepDown), Startup: mono(f.Startup),
		Stagger: mono(o.Heartbeat), Backoff: mono(f.Backoff), Preferred: f.Preferred, TakeBack: mono(f.TakeBack), PreferZone: f.PreferZone,
	}
}

// EnableQuiescing lets the idle group quiesce and share the given heartbeat rotation with other
// groups. It has no effect if the timing settings rule that out. MaxLoss.Time does, because it is
// measured from the last heartbeat. So does a [peers.RoleTracker.MaxProfileAge] so short that a
// reply expires before the rotation's next heartbeat refreshes it.
func (o *Options) EnableQuiescing(roundRobin *heartbeat.RoundRobin) {
	if o.QuiesceAfter > 0 && len(o.Peers) > 0 && o.DetectorOptions().MayDoze() && o.Gossip >= o.Heartbeat && o.Failover.MaxLoss.Time == 0 {
		o.activity, o.roundRobin = doze.NewSignal(), roundRobin
	}
}

// ActivitySignal returns the signal that wakes the group, or nil if the group never quiesces.
func (o *Options) ActivitySignal() *doze.Bell { return o.activity }

// VoterOptions returns the voter options that data nodes and witnesses have in common.
func (o *Options) VoterOptions(mesh *replicate.Mesh, node election.Node, logger *slog.Logger) election.Options {
	return election.Options{
		Mesh: mesh, Interval: o.Heartbeat, Lease: o.Failover.Lease, Clock: o.Clock, Members: o.members, Detector: o.DetectorOptions(), Node: node, Logger: logger,
		Activity: o.activity, RoundRobin: o.roundRobin, QuiesceAfter: o.QuiesceAfter,
	}
}

// takeBack returns the delay of a failback, or 0 if there is none.
func (o *Options) takeBack() time.Duration {
	if !o.autoFailover() {
		return 0
	}
	return o.Failover.TakeBack
}

// autoFailover reports whether the nodes elect a new active automatically.
func (o *Options) autoFailover() bool {
	return o.Failover.Mode == FailoverAutomatic && len(o.Peers) > 0
}

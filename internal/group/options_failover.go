package group

import (
	"log/slog"
	"slices"
	"time"

	"repld/failover"
	"repld/internal/base/quiesce"
	"repld/internal/group/election"
	"repld/internal/group/heartbeat"
	"repld/internal/group/peers"
	"repld/internal/operate/settings"
	"repld/replicate"
)

// validateFailover calls bad for each invalid failover option.
func (o *Options) validateFailover(bad func(string, ...any)) {
	f, beat := &o.Failover, &o.Heartbeat
	switch {
	case f.Mode != settings.FailoverManual && f.Mode != settings.FailoverAutomatic:
		bad("node options: unknown failover mode %q", f.Mode)
	case f.Lease <= 0 || f.Lease < 3*beat.Interval:
		bad("node options: lease %s is less than three heartbeats of %s: one lost packet would end it", f.Lease, beat.Interval)
	case beat.Suspect < 3*beat.Interval:
		bad("node options: suspect timeout %s is less than three heartbeats of %s: one lost packet would cause a failover",
			beat.Suspect, beat.Interval)
	case f.Lease > beat.Suspect:
		bad("node options: lease %s is longer than the suspect timeout %s: voters would still be bound by the lease when an election starts",
			f.Lease, beat.Suspect)
	}
	if f.Mode != settings.FailoverAutomatic {
		return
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
	return failover.DetectorOptions{
		Node:       o.Name,
		Nodes:      nodes,
		Witnesses:  witnesses,
		Automatic:  o.autoFailover(),
		Interval:   failover.Mono(o.Heartbeat.Interval),
		Suspect:    failover.Mono(o.Heartbeat.Suspect),
		Lease:      failover.Mono(f.Lease),
		StepDown:   failover.Mono(f.StepDown),
		Startup:    failover.Mono(f.Startup),
		Stagger:    failover.Mono(o.Heartbeat.Interval),
		Backoff:    failover.Mono(f.Backoff),
		Preferred:  f.Preferred,
		TakeBack:   failover.Mono(f.TakeBack),
		PreferZone: f.PreferZone,
		SlowAfter:  failover.Mono(f.SlowAfter),
		SyncK:      o.Sync.K,
	}
}

// Timeouts returns the limits of dials and elections.
func (o *Options) Timeouts() peers.Timeouts {
	return peers.Timeouts{Suspect: o.Heartbeat.Suspect, Lease: o.Failover.Lease}
}

// maxElectionRoundTrip returns the longest round trip at which a promotion gets its answers, and
// the token log keeps a leader. A leader pauses between heartbeats for up to a third of its
// timeout.
func (o *Options) maxElectionRoundTrip() time.Duration {
	t := o.Timeouts()
	if o.Raft == nil || o.Token != nil {
		return t.Survey()
	}
	return min(t.Survey(), t.RaftElection(o.Raft.Election)*2/3)
}

// EnableQuiescing lets the idle group quiesce and share the given heartbeat rotation with other
// groups. It has no effect if the timing settings rule that out. failover.max_loss_time does,
// because it is measured from the last heartbeat. So does a [peers.RoleTracker.MaxProfileAge] so
// short that a reply expires before the rotation's next heartbeat refreshes it.
func (o *Options) EnableQuiescing(roundRobin *heartbeat.RoundRobin) {
	beat := &o.Heartbeat
	if beat.Doze > 0 && len(o.Peers) > 0 && o.DetectorOptions().MayDoze() && beat.Epochs >= beat.Interval && o.Failover.MaxLossTime == 0 {
		o.quiescence, o.roundRobin = quiesce.NewSignal(), roundRobin
	}
}

// Quiescence returns the signal that wakes the group, or nil if the group never quiesces.
func (o *Options) Quiescence() *quiesce.Signal { return o.quiescence }

// VoterOptions returns the voter options that data nodes and witnesses have in common.
func (o *Options) VoterOptions(mesh *replicate.Mesh, node election.Node, logger *slog.Logger) election.Options {
	return election.Options{
		Mesh:         mesh,
		Interval:     o.Heartbeat.Interval,
		Timeout:      o.Timeouts().Heartbeat(o.Heartbeat.Interval),
		DialTimeout:  o.Timeouts().HeartbeatDial(o.Heartbeat.Interval),
		Proxied:      o.Heartbeat.Proxied,
		Lease:        o.Failover.Lease,
		Clock:        o.Clock,
		Members:      o.members,
		Detector:     o.DetectorOptions(),
		Node:         node,
		Logger:       logger,
		Quiescence:   o.quiescence,
		RoundRobin:   o.roundRobin,
		QuiesceAfter: o.Heartbeat.Doze,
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
	return o.Failover.Mode == settings.FailoverAutomatic && len(o.Peers) > 0
}

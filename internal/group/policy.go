package group

import (
	"repld/failover"
	"repld/internal/group/election"
	"repld/wal"
)

// policy derives the rules that are in force from the configuration, the membership record and
// the maintenance mode. It has no state of its own, so its results can change between calls.
type policy struct {
	o           *Options
	token       failover.Store
	members     *election.Members
	maintenance *maintenance
}

// dataNodes returns all data nodes, this one first. It includes nodes whose data role is
// unverified.
func (p *policy) dataNodes() []string {
	data, _ := p.o.OtherNodes().Roles()
	return append([]string{p.o.Name}, data...)
}

// nextEpochSyncSet returns the configured sync set, with which this node starts an epoch.
func (p *policy) nextEpochSyncSet() wal.SyncSet {
	members := p.o.syncMembers()
	k := p.o.Sync.K
	// An operator may have removed standbys, or not have added any yet. A standby whose role is
	// only unverified is no reason to do without one (R41).
	if m := p.members.Get(); m.Told() != nil || p.o.awaitsFirstStandby() {
		k = min(k, max(len(members), min(len(m.Hearsay), 1)))
	}
	return wal.SyncSet{Members: members, K: k}
}

// mayStartWithSmallerSyncSet reports whether an epoch may start with a smaller sync set than
// configured.
func (p *policy) mayStartWithSmallerSyncSet() bool {
	return p.o.usesShrinkPolicy("") && p.token.Shared()
}

// leaseNeedsMajority reports whether the lease needs a majority of the voters, which it does
// whenever they may elect a new active.
func (p *policy) leaseNeedsMajority() bool {
	return p.o.autoFailover() && !p.maintenance.Get().On
}

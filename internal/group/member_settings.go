package group

import (
	"fmt"

	"repld/failover"
	"repld/internal/group/alarms"
	"repld/internal/group/election"
	"repld/internal/operate/settings"
	"repld/wal"
)

// settingsWriter makes the active's updates to the membership record (R16): the settings under
// which it serves, the fact that enough voters have them, and the cluster ID.
type settingsWriter struct {
	o           *Options
	members     *election.Members
	lease       *election.Lease
	voter       *election.Voter
	maintenance *maintenance
	fence       *failover.Fence
	active      func() bool
	propagation func() failover.Propagation // returns which nodes have the settings
	alarms      *alarms.Registry
}

// beginEpoch writes the membership settings for an epoch that this node has won, based on its own
// configuration. It also makes the lease depend on the voters that could elect another active under
// the previous settings.
func (t *settingsWriter) beginEpoch(epoch wal.Epoch) error {
	f := t.o.Failover
	err := t.members.Change(func(now *failover.Members) *failover.Members {
		return now.Begin(epoch, t.o.Name, append(t.o.PeerNames(), t.o.Name), f.Mode == settings.FailoverAutomatic && len(t.o.Peers) > 0, f.Lease)
	})
	if err == nil {
		t.lease.RequireFormerVoters(t.members.Get().Asked(t.o.Name))
		t.retireFormerVoters(t.maintenance.Get().On)
	}
	return err
}

// alarmFormerVoters is raised while the active waits for former voters that do not respond.
const alarmFormerVoters = "former-voters"

// updateFormerVotersAlarm raises or clears the alarm that names the former voters that this active
// is waiting for.
func (t *settingsWriter) updateFormerVotersAlarm() {
	if m := t.members.Get(); t.active() && m.Holder == t.o.Name && len(m.Former) > 0 && !t.lease.Live() {
		t.alarms.Raise(alarmFormerVoters, fmt.Sprintf("this node cannot serve clients until a majority of the former voters %v has the new voter configuration, because they could elect another active; start them, or, if they are permanently lost, run replctl pause and then replctl resume once this node serves", m.Former[0]))
		return
	}
	t.alarms.Clear(alarmFormerVoters)
}

// finalizeClusterID makes the cluster ID final once every other node reports it in its latest
// heartbeat. No node can generate a different ID after that.
func (t *settingsWriter) finalizeClusterID() {
	id, have := t.members.Get().Cluster, 0
	if id.Final || id.ID == "" || !t.active() {
		return
	}
	t.voter.EachLastHeartbeat(func(b failover.Beat) {
		if b.Members != nil && b.Members.Cluster.ID == id.ID {
			have++
		}
	})
	if have < len(t.o.OtherNodes()) {
		return
	}
	id.Final = true
	// An error stops the node.
	_ = t.members.Change(func(now *failover.Members) *failover.Members { return now.Merge(&failover.Members{Cluster: id}) })
}

// retireFormerVoters stops requiring the support of former voter sets. It does nothing unless
// confirmed is set, which means that a majority of every required set supports this node, or that
// an operator guarantees that no other node serves.
func (t *settingsWriter) retireFormerVoters(confirmed bool) {
	now := t.members.Get()
	if !confirmed || len(now.Former) == 0 || now.Holder != t.o.Name || now.Epoch != t.fence.Epoch() {
		return
	}
	if !t.maintenance.Get().On && (now.Parts() || now.Unspread(t.propagation()) != "") {
		return // the lease may still rest on acks from before these settings
	}
	_ = t.forget(now) // an error stops the node
}

// dropFormerVoters stops requiring the support of former voter sets, because an operator guarantees
// that they have stopped for good.
func (t *settingsWriter) dropFormerVoters() error {
	now := t.members.Get()
	if now.Holder != t.o.Name || now.Epoch != t.fence.Epoch() {
		return fmt.Errorf("%w: epoch %d is held by %s", failover.ErrFenced, t.fence.Epoch(), t.fence.Holder())
	}
	return t.forget(now)
}

// forget removes the former voter sets from the settings now, and from the lease.
func (t *settingsWriter) forget(now *failover.Members) error {
	err := t.members.Change(func(m *failover.Members) *failover.Members {
		if m.Epoch != now.Epoch || m.Change != now.Change {
			return m
		}
		return m.Known()
	})
	if err == nil {
		t.lease.RequireFormerVoters(nil)
	}
	return err
}

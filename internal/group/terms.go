package group

import (
	"fmt"

	"repld/failover"
	"repld/internal/group/alarms"
	"repld/internal/group/election"
	"repld/wal"
)

// terms writes into the record of members what the active has to (R16): on which terms it serves, when enough voters know them, and the id of the cluster.
type terms struct {
	o           *Options
	members     *election.Members
	lease       *election.Lease
	voter       *election.Voter
	maintenance *maintenance
	fence       *failover.Fence
	active      func() bool
	spread      func() failover.Spread // who knows the terms
	alarms      *alarms.Board
}

// begin writes the terms on which this node serves in an epoch that it won, from its own configuration, and has the lease ask those who might elect another active by the terms before.
func (t *terms) begin(epoch wal.Epoch) error {
	f := t.o.Failover
	err := t.members.Change(func(now *failover.Members) *failover.Members {
		return now.Begin(epoch, t.o.Name, append(t.o.PeerNames(), t.o.Name), f.Mode == FailoverAutomatic && len(t.o.Peers) > 0, f.Lease)
	})
	if err == nil {
		t.lease.Ask(t.members.Get().Asked(t.o.Name))
		t.known(t.maintenance.Get().On)
	}
	return err
}

// alarmFormer is raised while former voters are asked in vain.
const alarmFormer = "former-voters"

// tellFormer says for whom this active waits.
func (t *terms) tellFormer() {
	if m := t.members.Get(); t.active() && m.Holder == t.o.Name && len(m.Former) > 0 && !t.lease.Live() {
		t.alarms.Raise(alarmFormer, fmt.Sprintf("this node cannot serve clients until a majority of the former voters %v has the new voter configuration, because they could elect another active; start them, or, if they are permanently lost, run replctl pause and then replctl resume once this node serves", m.Former[0]))
		return
	}
	t.alarms.Clear(alarmFormer)
}

// clusterNamed makes the name of the cluster final once the newest heartbeat of every other node has it: no other name can be drawn then.
func (t *terms) clusterNamed() {
	id, have := t.members.Get().Cluster, 0
	if id.Final || id.ID == "" || !t.active() {
		return
	}
	t.voter.Beats(func(b failover.Beat) {
		if b.Members != nil && b.Members.Cluster.ID == id.ID {
			have++
		}
	})
	if have < len(t.o.Others()) {
		return
	}
	id.Final = true
	_ = t.members.Change(func(now *failover.Members) *failover.Members { return now.Merge(&failover.Members{Cluster: id}) }) // told to fail
}

// known is called when a majority of everybody who is asked supports this node, or a person says that nobody else serves: former electorates need not be asked any more.
func (t *terms) known(yes bool) {
	now := t.members.Get()
	if !yes || len(now.Former) == 0 || now.Holder != t.o.Name || now.Epoch != t.fence.Epoch() {
		return
	}
	if !t.maintenance.Get().On && (now.Parts() || now.Unspread(t.spread()) != "") {
		return // the lease may still rest on words that were given before these terms were written
	}
	err := t.members.Change(func(m *failover.Members) *failover.Members {
		if m.Epoch != now.Epoch || m.Change != now.Change {
			return m
		}
		return m.Known()
	})
	if err == nil {
		t.lease.Ask(nil)
	}
}

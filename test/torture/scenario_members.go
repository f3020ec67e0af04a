package torture

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"repld/internal/operate/admin"
)

func membersScenario() scenario {
	return scenario{
		name: "members", share: 2, faultIDs: []string{"M1", "M2"}, skipReason: func(Options) string { return netSkipReason() },
		about: "replace a node in two groups while one node is killed and two are partitioned",
		run:   runMembers,
	}
}

func runMembers(_ context.Context, p *scenarioRun) error {
	l := fleetSpec{nodes: []string{"a", "b", "c"}, spare: []string{"d"}, k: 1, automatic: true, defaultHeartbeats: true, secondGroup: true}
	x, err := p.startFilteredCluster(l)
	if err != nil {
		return err
	}
	side := p.forSideGroup()
	if err := side.awaitStable(); err != nil {
		return sideGroupError(err)
	}
	// Split the usual number of clients between the groups.
	for _, g := range []*scenarioRun{p, side} {
		g.load = g.startLoad("0", clients/2, true, g.active)
	}
	for p.nextRound() {
		old, spare := p.randomOther(p.active), p.fleet.nodes[l.spare[0]]
		if err := errors.Join(os.RemoveAll(spare.Dir), p.fleet.writeConfig(spare, l), p.up(spare)); err != nil {
			return err
		}
		p.fleet.order = append(slices.Clone(p.fleet.order), spare.Name)
		if err := p.replaceUnderFaults(side, x, old, spare); err != nil {
			return err
		}
		old.Process().Kill() // if it has not exited yet
		p.fleet.order, l.spare = slices.DeleteFunc(p.fleet.order, func(n string) bool { return n == old.Name }), []string{old.Name}
		if err := p.awaitStable(); err != nil {
			return err
		}
	}
	side.syncNodes(p)
	if err := side.awaitStable(); err != nil {
		return sideGroupError(err)
	}
	if err := side.checkNodes(); err != nil {
		return sideGroupError(err)
	}
	if err := p.awaitStable(); err != nil {
		return err
	}
	if err := p.finalCheck(); err != nil {
		return err
	}
	return sideGroupError(side.checkLogs())
}

// sideGroupError prefixes a non-nil error with the second group's name.
func sideGroupError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("group %s: %w", sideGroup, err)
}

// replaceUnderFaults replaces old in both groups and injects faults at a random step.
func (p *scenarioRun) replaceUnderFaults(side *scenarioRun, x *firewall, old, spare *node) error {
	defer p.trackActive()()
	side.syncNodes(p)
	defer side.trackActive()()
	if err := errors.Join(p.awaitAcks(50), sideGroupError(side.awaitAcks(50))); err != nil {
		return err
	}
	done := make(chan error, 2)
	for _, group := range []string{"default", sideGroup} {
		go func() { done <- p.retryReplace(group, old, spare) }()
	}
	p.pause(p.randomDuration(2500 * time.Millisecond))
	victim, one := p.randomOther(old), p.randomOther(spare)
	p.row.Faults++
	cut := x.partition(one.Name, p.randomOther(one).Name)
	p.kill(victim)
	p.pause(p.randomDuration(2 * time.Second))
	return errors.Join(cut, p.up(victim), x.heal(), <-done, <-done)
}

// retryReplace repeats the replace command until it succeeds, as an operator would.
func (p *scenarioRun) retryReplace(group string, old, spare *node) error {
	at := p.fleet.others(old.Name)[0].Admin().ForGroup(group)
	return p.until(2*time.Minute, fmt.Sprintf("%s replaces %s in group %s", spare.Name, old.Name, group), func() error {
		ctx, cancel := context.WithTimeout(p.ctx, 30*time.Second)
		defer cancel()
		if st, _ := at.Status(ctx, false); st.Active == old.Name {
			// If this fails, the next command is refused.
			_, _ = admin.Switchover.Call(ctx, at, admin.SwitchoverRequest{}, nil)
		}
		_, err := admin.AddNode.Call(ctx, at, admin.AddNodeRequest{Node: spare.Name, Addrs: []string{spare.Addr}, Replaces: old.Name}, nil)
		return err
	})
}

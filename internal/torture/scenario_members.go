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
		name: "members", share: 2, rows: []string{"M1", "M2"}, needs: func(Options) string { return noNet() },
		about: "replace a node in two groups while one node is killed and two are partitioned",
		run:   runMembers,
	}
}

func runMembers(_ context.Context, p *play) error {
	x, err := newNets("a", "b", "c", "d")
	if err != nil {
		return err
	}
	p.later(x.close)
	l := layout{nodes: []string{"a", "b", "c"}, spare: []string{"d"}, k: 1, automatic: true, patient: true, side: true, addr: x.addr, wrap: x.enter}
	if err := p.build(l); err != nil {
		return err
	}
	side := p.aside()
	if err := side.followed(); err != nil {
		return inSide(err)
	}
	for _, g := range []*play{p, side} { // split the usual number of clients between the groups
		g.load = g.startLoad("0", clients/2, true, g.active)
	}
	for p.more() {
		old, spare := p.any(p.active), p.fleet.nodes[l.spare[0]]
		if err := errors.Join(os.RemoveAll(spare.data), os.WriteFile(spare.config, []byte(p.fleet.configOf(spare, p.o, l)), 0o644), p.up(spare)); err != nil {
			return err
		}
		p.fleet.order = append(slices.Clone(p.fleet.order), spare.name)
		if err := p.replaceInTrouble(side, x, old, spare); err != nil {
			return err
		}
		old.proc.kill() // if it has not ended by itself yet
		p.fleet.order, l.spare = slices.DeleteFunc(p.fleet.order, func(n string) bool { return n == old.name }), []string{old.name}
		if err := p.followed(); err != nil {
			return err
		}
	}
	side.keepUp(p)
	if err := side.followed(); err != nil {
		return inSide(err)
	}
	if err := side.judgeNodes(); err != nil {
		return inSide(err)
	}
	if err := p.followed(); err != nil {
		return err
	}
	if err := p.judge(); err != nil {
		return err
	}
	return inSide(side.judgeLogs())
}

// sideGroupError prefixes a non-nil error with the second group's name.
func inSide(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("group %s: %w", sideGroup, err)
}

// replaceUnderFaults replaces old in both groups and injects faults at a random step.
func (p *play) replaceInTrouble(side *play, x *nets, old, spare *node) error {
	defer p.chase()()
	side.keepUp(p)
	defer side.chase()()
	if err := errors.Join(p.acks(50), inSide(side.acks(50))); err != nil {
		return err
	}
	done := make(chan error, 2)
	for _, group := range []string{"default", sideGroup} {
		go func() { done <- p.insist(group, old, spare) }()
	}
	p.pause(p.upTo(2500 * time.Millisecond))
	victim, one := p.any(old), p.any(spare)
	p.row.Faults++
	cut := x.apart(one.name, p.any(one).name)
	p.kill(victim)
	p.pause(p.upTo(2 * time.Second))
	return errors.Join(cut, p.up(victim), x.heal(), <-done, <-done)
}

// retryReplace repeats the replace command until it succeeds, as an operator would.
func (p *play) insist(group string, old, spare *node) error {
	at := p.fleet.others(old.name)[0].admin.Of(group)
	return p.awaitProgress(2*time.Minute, fmt.Sprintf("%s replaces %s in group %s", spare.name, old.name, group), func() error {
		ctx, cancel := context.WithTimeout(p.ctx, 30*time.Second)
		defer cancel()
		if st, _ := at.Status(ctx, false); st.Active == old.name {
			_, _ = at.Switchover(ctx, admin.SwitchoverRequest{}, nil) // if this fails, the next command is refused
		}
		_, err := at.Add(ctx, admin.AddRequest{Node: spare.name, Addrs: []string{spare.addr}, Replaces: old.name}, nil)
		return err
	})
}

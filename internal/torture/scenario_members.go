package torture

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/internal/operate/admin"
)

// sideGroup runs in the same processes as the group that is judged in full.
const sideGroup = "side"

func membersScenario() scenario {
	return scenario{
		name: "members", share: 2, rows: []string{"M1", "M2"}, needs: func(Options) string { return noNet() },
		about: "a node is replaced in two groups while one is killed and two are cut apart",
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
	p.begin(true)
	counted := p.countAside()
	defer counted()
	for p.more() {
		old, spare := p.any(p.active), p.fleet.nodes[l.spare[0]]
		if err := errors.Join(os.RemoveAll(spare.data), os.WriteFile(spare.config, []byte(p.fleet.configOf(spare, p.o, l)), 0o644), p.up(spare)); err != nil {
			return err
		}
		p.fleet.order = append(slices.Clone(p.fleet.order), spare.name)
		if err := p.replaceInTrouble(x, old, spare); err != nil {
			return err
		}
		old.proc.kill() // if it has not ended by itself yet
		p.fleet.order, l.spare = slices.DeleteFunc(p.fleet.order, func(n string) bool { return n == old.name }), []string{old.name}
		if err := p.followed(); err != nil {
			return err
		}
	}
	return cmp.Or(counted(), p.followed(), p.verifyAside(), p.judge())
}

// verifyAside has the second group compare its copies, once all of them follow.
func (p *play) verifyAside() error {
	return p.until(time.Minute, "equal copies of group "+sideGroup, func() error { return p.verifyAt(p.active.admin.Of(sideGroup)) })
}

// replaceInTrouble has both groups replace old, and the faults come at any step of that.
func (p *play) replaceInTrouble(x *nets, old, spare *node) error {
	defer p.chase()()
	if err := p.acks(50); err != nil {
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

// insist repeats the command until it succeeds, as a person would.
func (p *play) insist(group string, old, spare *node) error {
	at := p.fleet.others(old.name)[0].admin.Of(group)
	return p.until(2*time.Minute, fmt.Sprintf("%s replaces %s in group %s", spare.name, old.name, group), func() error {
		ctx, cancel := context.WithTimeout(p.ctx, 30*time.Second)
		defer cancel()
		if st, _ := at.Status(ctx, false); st.Active == old.name {
			_, _ = at.Switchover(ctx, admin.SwitchoverRequest{}, nil) // or the next command is refused
		}
		_, err := at.Add(ctx, admin.AddRequest{Node: spare.name, Addrs: []string{spare.addr}, Replaces: old.name}, nil)
		return err
	})
}

// countAside has a client count in the second group, wherever that is active. stop has it count once more, and says if a number came twice: then an acknowledged one was lost (R1).
func (p *play) countAside() (stop func() error) {
	var last atomic.Bool
	ended := make(chan error, 1)
	go func() {
		var acked int64
		var lost error
		once := func() (err error) {
			for _, n := range p.fleet.nodes {
				o := clientOptions(n.client+sideGroup, time.Second)
				o.DialerRetries = 1
				c := redis.NewClient(o)
				var now int64
				now, err = c.Incr(p.ctx, "count").Result()
				if _ = c.Close(); err == nil {
					if now <= acked {
						lost = fmt.Errorf("group %s counts %d after %d (R1)", sideGroup, now, acked)
					}
					acked = now
					break
				}
			}
			return err
		}
		for !last.Load() && p.ctx.Err() == nil {
			_ = once() // it may have no active just now
			p.pause(5 * time.Millisecond)
		}
		err := p.until(time.Minute, "a write to group "+sideGroup, once)
		p.log.Info("second group", "counted", acked)
		ended <- errors.Join(err, lost)
	}()
	return sync.OnceValue(func() error {
		last.Store(true)
		return <-ended
	})
}

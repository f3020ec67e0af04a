package sim

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"repld/test/support/respclient"
	"repld/test/torture/history"
)

// pipeliner is a client that stays at the socket of one node, whatever its role. Each of its
// connections appends rising numbers to a list of its own, which shows in the end whether every
// command was executed at most once and in order (R21).
type pipeliner struct {
	l     *simulation
	node  string
	rng   *rand.Rand
	lists []*numberList
}

// numberList is the list of one connection.
type numberList struct {
	key      string
	outcomes []history.Outcome // of appending each number
}

// step is a command of a pipeline.
type step struct {
	args    []string
	appends bool   // the next number
	want    string // the only right reply, unless it appends
}

func (p *pipeliner) run() {
	for p.l.working() {
		if c, err := p.l.dial(p.node); err == nil {
			list := &numberList{key: fmt.Sprintf("pipeline:%s:%d", p.node, len(p.lists))}
			p.lists = append(p.lists, list)
			for p.l.working() && p.exchange(c, list) {
				p.l.sleep(time.Duration(p.rng.IntN(400)) * time.Millisecond)
			}
			_ = c.Close()
		}
		p.l.sleep(500 * time.Millisecond)
	}
}

// draw makes a pipeline. Before it appends a number, it may look for it and remove it, which finds
// nothing unless these commands run again after the later ones.
func (p *pipeliner) draw(list *numberList) (steps []step) {
	script := []string{"EVAL", "return redis.call(unpack(ARGV))", "0"}
	for i := range 1 + p.rng.IntN(3) {
		n := strconv.Itoa(len(list.outcomes) + i)
		push := []string{"RPUSH", list.key, n}
		switch p.rng.IntN(4) {
		case 0:
			steps = append(steps, step{args: push, appends: true})
		case 1:
			steps = append(steps,
				step{args: []string{"MULTI"}, want: "OK"},
				step{args: push, want: "QUEUED"},
				step{args: []string{"EXEC"}, appends: true})
		default:
			steps = append(steps,
				step{args: []string{"LPOS", list.key, n}},
				step{args: []string{"REPLD.RECEIPT", "LREM", list.key, "0", n}, want: "0"},
				step{args: slices.Concat(script, []string{"LREM", list.key, "0", n}), want: "0"},
				step{args: slices.Concat(script, push), appends: true})
		}
	}
	return steps
}

// exchange sends one pipeline and reads its replies. It reports whether c can still be used.
func (p *pipeliner) exchange(c *respclient.Conn, list *numberList) bool {
	steps := p.draw(list)
	var b string
	for _, s := range steps {
		b += respclient.Encode(s.args...)
	}
	broken, receiptLost := c.Send(b), false
	for _, s := range steps {
		var got []string
		err := broken
		if err == nil {
			got, err = c.Result()
		}
		outcome := history.Unknown
		var said respclient.Error
		switch {
		case err == nil:
			outcome = history.OK
		case !errors.As(err, &said):
			broken = err
		case refusal(said):
			outcome = history.Refused
		}
		switch {
		case s.appends:
			list.outcomes = append(list.outcomes, outcome)
			if receiptLost && err == nil {
				p.l.count(func(s *Stats) { s.Recovered++ })
			}
			receiptLost = false
		case err == nil && got[0] != s.want:
			p.l.facts.fail("R21", "%s answers %q with %q, want %q", p.node, s.args, got[0], s.want)
		case s.args[0] == "REPLD.RECEIPT": // no other reply shows that an answer was lost
			receiptLost = outcome == history.Unknown
		}
	}
	return broken == nil
}

// check compares the final content of the list with the outcomes.
func (list *numberList) check(found []string) error {
	for n, outcome := range list.outcomes {
		present := len(found) > 0 && found[0] == strconv.Itoa(n)
		switch {
		case present && outcome == history.Refused:
			return fmt.Errorf("%d was refused, and is there", n)
		case present:
			found = found[1:]
		case outcome == history.OK:
			return fmt.Errorf("%d was acknowledged, but the list continues with %v", n, found)
		}
	}
	if len(found) > 0 {
		return fmt.Errorf("repeated or out of order: %v", found)
	}
	return nil
}

// checkPipelines checks the lists of all pipeliners in the healthy cluster.
func (l *simulation) checkPipelines() {
	c := caller{l: l, rng: rand.New(rand.NewPCG(l.c.Seed, 500))}
	defer c.close()
	for _, p := range l.pipeliners {
		for _, list := range p.lists {
			if l.facts.err() != nil || l.facts.lossAllowed() {
				return
			}
			found, out := c.do("LRANGE", list.key, "0", "-1")
			for began := time.Now(); out != history.OK && time.Since(began) < healthyWithin; {
				l.sleep(500 * time.Millisecond)
				found, out = c.do("LRANGE", list.key, "0", "-1")
			}
			if out != history.OK {
				l.facts.fail("R12", "%s cannot be read: %v", list.key, c.lastErr)
			} else if err := list.check(found); err != nil {
				l.facts.fail("R21", "%s: %v", list.key, err)
			}
		}
	}
}

package torture

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"runtime"
	"time"

	"repld/test/support/proc"
)

func saturationScenario() scenario {
	return scenario{
		name: "saturation", share: 3, faultIDs: []string{"P4", "W5"}, skipReason: func(Options) string { return netSkipReason() },
		about: "saturate CPU and disk, drop 20% of packets and flap links; the default settings must not trigger a failover",
		run:   runSaturation,
	}
}

// runSaturation covers P4 and W5 with automatic failover and default settings. Slowness is not a
// failure, so the epoch must not change.
func runSaturation(_ context.Context, p *scenarioRun) error {
	x, err := p.startFilteredCluster(fleetSpec{nodes: []string{"a", "b", "c"}, k: 1, automatic: true, defaultHeartbeats: true})
	if err != nil {
		return err
	}
	active, before, err := p.findActive(0, nil)
	if err != nil {
		return err
	}
	p.startMainLoad(true)
	kinds := []struct {
		name string
		do   func(lasts time.Duration) error
	}{
		{"CPU and disk saturated", p.starve},
		{"20 % of all packets lost", func(lasts time.Duration) error { return p.lossEverywhere(x, lasts) }},
		{"links flap", func(lasts time.Duration) error { return p.flap(x, lasts) }},
	}
	lasts := max(time.Second, time.Until(p.deadline)/time.Duration(len(kinds)))
	for _, k := range kinds {
		if err := p.awaitAcks(30); err != nil {
			return err
		}
		p.log.Info("starting overload", "what", k.name, "lasts", lasts)
		p.row.Faults++
		p.row.Rounds++
		if err := errors.Join(k.do(lasts), x.heal()); err != nil {
			return fmt.Errorf("%s: %w", k.name, err)
		}
		now, epoch, err := p.findActive(0, nil)
		switch {
		case err != nil:
			return err
		case now != active || epoch != before:
			return fmt.Errorf("spurious failover (%s for %v): %s is active in epoch %d, but %s was active in epoch %d before", k.name, lasts, now.Name, epoch, active.Name, before)
		}
	}
	p.note("no failover during %v of each kind of overload", lasts)
	if err := p.awaitCaughtUp(); err != nil {
		return err
	}
	return p.finalCheck()
}

// starve runs four busy processes per core and one that writes and syncs, to compete with the
// nodes.
func (p *scenarioRun) starve(lasts time.Duration) (err error) {
	var hogs []*proc.Process
	defer func() {
		for _, h := range hogs {
			err = errors.Join(err, h.Check())
			h.Kill()
		}
	}()
	scratch := filepath.Join(p.dir, "scratch")
	work := []string{fmt.Sprintf("while :; do i=0; while [ $i -lt 64 ]; do printf '%%1048576s' x; i=$((i+1)); done > %s; sync %s; done", scratch, scratch)}
	for range 4 * runtime.NumCPU() {
		work = append(work, "while :; do :; done")
	}
	for _, w := range work {
		h, err := proc.Start(exec.Command("sh", "-c", w), filepath.Join(p.dir, "hogs.log"))
		if err != nil {
			return err
		}
		hogs = append(hogs, h)
	}
	p.pause(lasts)
	return nil
}

// lossEverywhere loses every fifth packet at each node.
func (p *scenarioRun) lossEverywhere(x *firewall, lasts time.Duration) error {
	for _, n := range p.fleet.order {
		if err := x.rule(n, "numgen random mod 100 < 20 drop"); err != nil {
			return err
		}
	}
	p.pause(lasts)
	return nil
}

// flap repeatedly cuts either one of the active's links for up to two seconds, in which case the
// other standby vetoes an election, or all of its links for less than the suspicion timeout.
func (p *scenarioRun) flap(x *firewall, lasts time.Duration) error {
	for end := time.Now().Add(lasts); time.Now().Before(end) && p.ctx.Err() == nil; {
		var others []string
		for _, n := range p.fleet.order {
			if n != p.active.Name {
				others = append(others, n)
			}
		}
		cut, short := others, 50*time.Millisecond+p.randomDuration(150*time.Millisecond)
		if p.rnd.IntN(2) == 0 {
			i := p.rnd.IntN(len(others))
			cut, short = others[i:i+1], min(100*time.Millisecond+p.randomDuration(2*time.Second), lasts)
		}
		if err := x.partitionFor(short, p.active.Name, cut...); err != nil {
			return err
		}
		p.pause(short + 200*time.Millisecond + p.randomDuration(800*time.Millisecond))
	}
	return nil
}

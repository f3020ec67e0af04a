package torture

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/internal/base/failpoint"
	"repld/internal/operate/admin"
)

func standbyLeaseScenario() scenario {
	return scenario{
		name: "standby-lease", share: 2, faultIDs: []string{"P1", "P3", "W2"},
		about:      "linearizable reads on both data nodes, with client.standby_lease",
		skipReason: requireReplctl,
		run:        runStandbyLease,
	}
}

// leaseRun checks R32 on two data nodes and a witness. It uses the faults of a serialRound.
type leaseRun struct {
	*serialRound
	counted          map[string]admin.NodeStatus // by socket, at the last call of countReads
	local, forwarded uint64
}

func runStandbyLease(_ context.Context, p *scenarioRun) error {
	r := &leaseRun{counted: map[string]admin.NodeStatus{}}
	c, err := startSerialCluster(p, []string{"a", "b", "w"}, func(m *member) {
		if !m.Witness {
			m.settings["client.standby_lease"] = true
		}
		if p.o.Failpoints != "" {
			m.Repld = p.o.Failpoints
			m.Env = append(m.Env, failpoint.ClockEnvName+"="+clockFile(p, m))
		}
	})
	if err != nil {
		return err
	}
	r.serialRound = &serialRound{serialRun: &serialRun{serialCluster: c}}
	faults := []func() error{r.partitionOneWay, r.killNode, r.pauseNode, r.switchOver}
	if p.o.Failpoints != "" {
		faults = append(faults, r.stepAllClocks, r.stepOneClock)
	} else {
		p.note("no clock steps: they need a repld built with -tags failpoints")
	}
	for i := 0; p.nextRound(); i++ {
		if err := r.runRound(faults[i%len(faults)]); err != nil {
			return fmt.Errorf("round %d: %w", p.row.Rounds, err)
		}
	}
	p.row.FaultIDs = []string{"W2", "P1", "P3"}[:min(p.row.Rounds, 3)]
	all := r.local + r.forwarded
	p.note("%d of the standbys' %d reads were local (%d %%)", r.local, all, 100*r.local/max(all, 1))
	if r.local == 0 {
		return errors.New("no read was local, so the run shows nothing")
	}
	return r.verifyData()
}

// runRound injects one fault while the standbys have leases, and checks the history of its keys.
func (r *leaseRun) runRound(inject func() error) error {
	load := startLeaseLoad(r.serialCluster)
	r.pause(time.Second)
	err := r.retry("leases before the fault", r.countReads)
	if err == nil {
		err = inject()
	}
	if err == nil {
		err = r.awaitHealthy()
	}
	if err == nil {
		err = r.retry("leases after the fault", r.countReads)
		r.pause(time.Second)
	}
	load.stop(r.row)
	_ = r.countReads() // a missing lease does not matter now
	verdict := load.registers.Check(time.Minute)
	r.row.Checked += verdict.Ops
	if len(verdict.Bad) > 0 {
		return fmt.Errorf("the history is not linearizable: %s", verdict.Bad[0])
	}
	if len(verdict.Undecided) > 0 {
		r.note("not decided in time: %s", strings.Join(verdict.Undecided, ", "))
	}
	return err
}

// countReads adds the nodes' new reads to the totals. It fails if a standby has no lease.
func (r *leaseRun) countReads() (problems error) {
	for _, group := range serialGroups {
		for _, m := range r.dataNodes() {
			socket := m.route(group).Socket
			now, err := m.ForGroup(group).Status(r.ctx)
			if err != nil {
				return err
			}
			var before admin.StandbyLeaseStatus
			if r.counted[socket].PID == now.PID {
				before = r.counted[socket].StandbyLease
			}
			r.counted[socket] = now
			r.local += now.StandbyLease.LocalReads - before.LocalReads
			r.forwarded += now.StandbyLease.ForwardedReads - before.ForwardedReads
			if s := now.StandbyLease.State; s != admin.StandbyLeaseValid && s != admin.RoleActive {
				problems = fmt.Errorf("%s has no lease in group %s: %s", m.Name, group, s)
			}
		}
	}
	return problems
}

func clockFile(p *scenarioRun, m *member) string { return filepath.Join(p.dir, m.Name+".clock") }

func (r *leaseRun) setClocks(skew time.Duration, nodes ...*member) (err error) {
	r.countFault("clock step", "skew", skew, "nodes", len(nodes))
	for _, m := range nodes {
		err = errors.Join(err, os.WriteFile(clockFile(r.scenarioRun, m), []byte(skew.String()), 0o644))
	}
	return err
}

// stepOneClock injects another fault while one clock is wrong.
func (r *leaseRun) stepOneClock() error {
	m := pickOne(r.rnd, r.dataNodes())
	skew := pickOne(r.rnd, []time.Duration{-time.Hour, -time.Second / 2, time.Second / 2, time.Hour})
	return errors.Join(r.setClocks(skew, m), r.randomFault(), r.setClocks(0, m))
}

// stepAllClocks lets a key expire by a step. Once the active has said so, the standby must agree.
func (r *leaseRun) stepAllClocks() error {
	group, active, standby := r.forwardingPair()
	first := openSocket(active.route(group).Socket)
	defer first.Close()
	second := openSocket(standby.route(group).Socket)
	defer second.Close()
	key := fmt.Sprintf("expiring:%d", r.row.Rounds)
	err := r.retry("write of "+key, func() error {
		return first.Set(r.ctx, key, "alive", 10*time.Minute).Err()
	})
	if err != nil {
		return err
	}
	r.pause(200 * time.Millisecond) // until the standby answers it locally
	if err := r.setClocks(time.Hour, r.members...); err != nil {
		return err
	}
	err = r.until(recoveryLimit, "expiry of "+key, func() error {
		if !errors.Is(first.Get(r.ctx, key).Err(), redis.Nil) {
			return errors.New("it has not expired")
		}
		return nil
	})
	if err == nil && second.Get(r.ctx, key).Err() == nil {
		err = fmt.Errorf("%s returned %s after it had expired on %s", standby.Name, key, active.Name)
	}
	return errors.Join(err, r.setClocks(0, r.members...))
}

package torture

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"repld/test/support/cluster/harness"
	"repld/test/torture/serial"
	"repld/test/torture/workload"
)

func diskLossScenario() scenario {
	return scenario{
		name: "disk-loss", share: 5, faultIDs: []string{"D28"},
		about:      "destroy a disk while another node restarts, stalls or has just failed, on a cluster of replctl init",
		skipReason: requireReplctl, run: runDiskLoss,
	}
}

// absence is the reason why a second node is away when a disk is lost.
type absence string

const (
	standbyRestart absence = "restart"
	standbyStall   absence = "stall"
	activeFailure  absence = "failover"
)

var absences = []absence{standbyRestart, standbyStall, activeFailure}

// diskLoss is the plan of one round.
type diskLoss struct {
	absence   absence
	ofStandby bool // the disk is not that of the active
	// absentFirst lets the absent node begin its return just before the disk is lost.
	absentFirst bool
	// emptyEarly starts the empty node at once, instead of after the failover.
	emptyEarly bool
}

func (d diskLoss) String() string {
	if d.ofStandby {
		return "a standby's disk in a " + string(d.absence)
	}
	return "the active's disk in a " + string(d.absence)
}

// diskLossRun checks R41. Its first route is an agent, and its second is Sentinel.
type diskLossRun struct {
	agentRun
	snapshots []workload.Snapshot // one of each round

	kinds        map[string]int // counts the rounds
	earlyReturns int
	// longestGap is between two acknowledged writes, so it includes the time with one node.
	// longestRecovery is from the return of the second node until all clients have written.
	longestGap, longestRecovery time.Duration
}

func runDiskLoss(ctx context.Context, p *scenarioRun) error {
	r, err := startDiskLoss(p, harness.Hot("a", "b", "c"))
	if err != nil {
		return err
	}
	defer r.noteCounts()
	for i := p.rnd.IntN(4 * len(absences)); p.nextRound(); i++ {
		d := diskLoss{
			absence: absences[i%len(absences)], ofStandby: i%4 == 0,
			absentFirst: p.rnd.IntN(4) == 0, emptyEarly: p.rnd.IntN(3) == 0,
		}
		if err := r.runRound(func(load *workload.Load) error { return r.loseDisk(load, d) }); err != nil {
			return fmt.Errorf("round %d, %v: %w", p.row.Rounds, d, err)
		}
	}
	// By now, the first rounds' data may have been copied from one new disk to the next.
	for i, s := range r.snapshots {
		if err := s.Verify(ctx, r.routes[0]); err != nil {
			return fmt.Errorf("data of round %d: %w", i+1, err)
		}
	}
	_, err = r.cluster.Nodes[0].Replctl(ctx, "verify")
	return err
}

// startDiskLoss changes none of the settings that replctl init writes.
func startDiskLoss(p *scenarioRun, nodes []harness.NodeSpec) (*diskLossRun, error) {
	c, err := harness.Start(p.ctx, harness.Spec{
		Repld: p.o.Repld, Dir: p.dir, Nodes: nodes, Init: harness.Init{Archive: true},
	})
	if err != nil {
		return nil, err
	}
	p.addCleanup(c.Close)
	agent, agentErr := c.StartAgent(p.ctx, c.UserFolder("app"))
	app, err := c.User("app")
	if err := errors.Join(agentErr, err); err != nil {
		return nil, err
	}
	sentinel := workload.Route{
		Name: "sentinel", Master: harness.ClusterName, User: app.Name, Password: app.Password, TLS: app.TLS,
	}
	for _, n := range c.Nodes {
		sentinel.Sentinels = append(sentinel.Sentinels, n.SentinelAddr)
	}
	routes := []workload.Route{{Name: "agent", Socket: agent.Socket}, sentinel}
	return &diskLossRun{agentRun: agentRun{p, c, routes}, kinds: map[string]int{}}, nil
}

// runRound checks the history even if the cluster did not recover, because it may show the cause.
func (r *diskLossRun) runRound(fault func(*workload.Load) error) error {
	load := workload.New(workload.Options{
		Prefix: fmt.Sprint(r.row.Rounds, ":"), Seed: r.rnd.Uint64(), Pace: pipelinePace * r.o.Pace,
	})
	err := r.until(recoveryLimit, "first write", func() error { return load.Prepare(r.ctx, r.routes[0]) })
	if err != nil {
		return err
	}
	for _, route := range r.routes {
		load.Start(r.ctx, route)
	}
	if err = r.awaitClients(load); err == nil {
		err = fault(load)
	}
	load.Stop()
	snapshot, readErr := load.ReadFinal(r.ctx, r.routes[0])
	r.snapshots = append(r.snapshots, snapshot)
	txns, _ := load.History() // checkSerialHistory reports the error
	r.longestGap = max(r.longestGap, longestWriteGap(txns))
	return errors.Join(checkSerialHistory(load, "default", r.dir, r.row), err, readErr)
}

// loseDisk runs no command of an operator but the start of a node.
func (r *diskLossRun) loseDisk(load *workload.Load, d diskLoss) error {
	victim, err := r.destroyDuringAbsence(load, d)
	if err != nil {
		return err
	}
	returned := time.Now()
	if err := r.awaitClients(load); err != nil {
		return fmt.Errorf("two nodes with data run, but do not serve: %w", err)
	}
	r.longestRecovery = max(r.longestRecovery, time.Since(returned))
	r.log.Info("serving again", "after", time.Since(returned))
	if !d.emptyEarly {
		if err := victim.Launch(); err != nil {
			return err
		}
	}
	if err := r.awaitSeeded(victim); err != nil {
		return err
	}
	return r.awaitClients(load)
}

// destroyDuringAbsence returns the node that has lost its disk, once the absent one runs again.
func (r *diskLossRun) destroyDuringAbsence(load *workload.Load, d diskLoss) (*harness.Node, error) {
	active, absent, err := r.makeAbsent(load, d.absence)
	if err != nil {
		return nil, err
	}
	bringBack := absent.Launch
	if absent.Alive() {
		bringBack = absent.Resume
	}
	if d.absentFirst {
		if err := bringBack(); err != nil {
			return nil, err
		}
		r.pause(r.randomDuration(100 * time.Millisecond))
	}
	victim := active
	if d.ofStandby {
		victim = r.cluster.Running(active, absent)[0]
	}
	if err := r.destroy(victim, d); err != nil || d.absentFirst {
		return victim, err
	}
	r.pause(r.randomDuration(takeoverTime))
	return victim, bringBack()
}

// makeAbsent takes a node away, and returns the node that is then the active.
func (r *diskLossRun) makeAbsent(load *workload.Load, why absence) (active, absent *harness.Node, err error) {
	active, status, err := r.cluster.WaitActive(r.ctx, 0, recoveryLimit)
	if err != nil {
		return nil, nil, err
	}
	standbys := slices.DeleteFunc(r.cluster.Running(active), func(n *harness.Node) bool { return n.Witness })
	absent = pickOne(r.rnd, standbys)
	var actions []string
	switch why {
	case standbyRestart:
		actions = []string{"stop", "kill"}
	case standbyStall:
		actions = []string{"freeze"}
	case activeFailure:
		absent = active
		actions = []string{"stop", "kill", "freeze"}
	}
	if err := r.interrupt(absent, pickOne(r.rnd, actions)); err != nil {
		return nil, nil, err
	}
	if why == activeFailure {
		active, _, err = r.cluster.WaitActive(r.ctx, status.Epoch, recoveryLimit, absent)
		r.pause(r.randomDuration(300 * time.Millisecond))
		return active, absent, err
	}
	// Without writes that the absent node lacks, the round would prove nothing.
	since := time.Now()
	err = r.until(recoveryLimit, "writes without "+absent.Name, func() error { return load.Progress(r.routes[0], since) })
	r.pause(r.randomDuration(time.Second))
	return active, absent, err
}

func (r *diskLossRun) interrupt(n *harness.Node, action string) error {
	r.log.Info(action, "node", n.Name)
	if action == "kill" {
		r.row.Kills++
		return n.Kill()
	}
	r.row.Faults++
	if action == "freeze" {
		return n.Freeze()
	}
	return n.Stop()
}

// destroy kills a node and deletes its data. Its configuration is in the folder of replctl init.
func (r *diskLossRun) destroy(n *harness.Node, d diskLoss) error {
	r.log.Info("destroy", "node", n.Name, "round", r.row.Rounds, "kind", d, "absent_first", d.absentFirst, "empty_early", d.emptyEarly)
	r.kinds[d.String()]++
	r.row.Kills++
	r.row.Faults++
	if err := errors.Join(n.Kill(), os.RemoveAll(n.Dir)); err != nil || !d.emptyEarly {
		return err
	}
	r.earlyReturns++
	return n.Launch()
}

// awaitSeeded waits as the manual says, until all nodes vote. Otherwise the next round could
// leave only one node with data.
func (r *diskLossRun) awaitSeeded(n *harness.Node) error {
	if err := n.WaitReady(r.ctx); err != nil {
		return err
	}
	if _, err := n.Replctl(r.ctx, "wait", "--nodes", "--timeout", recoveryLimit.String()); err != nil {
		return err
	}
	return r.cluster.WaitHealthy(r.ctx)
}

func (r *diskLossRun) noteCounts() {
	for _, kind := range slices.Sorted(maps.Keys(r.kinds)) {
		r.note("rounds that destroyed %s: %d", kind, r.kinds[kind])
	}
	r.note("rounds in which the empty node started at once: %d", r.earlyReturns)
	r.note("longest time without an acknowledged write: %v; from the return of a second node with data until all clients wrote: %v",
		r.longestGap.Round(time.Millisecond), r.longestRecovery.Round(time.Millisecond))
}

// longestWriteGap returns the longest time between the replies to two acknowledged writes.
func longestWriteGap(txns []serial.Txn) (gap time.Duration) {
	var ends []time.Duration
	for _, t := range txns {
		if t.Outcome == serial.Committed && slices.ContainsFunc(t.Ops, serial.Op.Writes) {
			ends = append(ends, t.End)
		}
	}
	slices.Sort(ends)
	for i := 1; i < len(ends); i++ {
		gap = max(gap, ends[i]-ends[i-1])
	}
	return gap
}

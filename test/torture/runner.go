package torture

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/cluster/harness"
	"repld/test/support/proc"
	"repld/test/torture/history"
	"repld/wal"
)

// scenarioRun is the state of a running scenario. One goroutine drives it.
type scenarioRun struct {
	o            Options
	s            scenario
	dir          string
	row          *Row
	start        time.Time
	deadline     time.Time // end of its share of the budget
	hardDeadline time.Time // no round starts later, even if minimums are unmet
	rnd          *rand.Rand
	log          *slog.Logger
	ctx          context.Context

	wantKills, wantCuts int

	group   string // the group under test; "" for the default group
	fleet   *fleet
	bin     string // repld binary; default: Options.Repld
	env     map[string][]string
	load    *load
	loads   []*load // every load started; all are checked
	tenures history.Tenures
	active  *node
	cleanup []func() error // run in reverse order
}

// nextRound reports whether another round should run, and counts it.
func (p *scenarioRun) nextRound() bool {
	now := time.Now()
	switch {
	case p.ctx.Err() != nil:
		return false
	case p.o.Rounds > 0:
		if p.row.Rounds >= p.o.Rounds {
			return false
		}
	case p.row.Rounds > 0 && now.After(p.hardDeadline):
		return false
	case p.row.Rounds > 0 && now.After(p.deadline) && p.row.Kills >= p.wantKills && p.row.Cuts >= p.wantCuts:
		return false
	}
	p.row.Rounds++
	return true
}

// until polls ok until it returns nil. On timeout it returns the last error.
func (p *scenarioRun) until(limit time.Duration, what string, ok func() error) error {
	if err := harness.Until(p.ctx, limit, ok); err != nil {
		return fmt.Errorf("condition %q: %w", what, err)
	}
	return nil
}

// pause sleeps for d or until the scenario is canceled.
func (p *scenarioRun) pause(d time.Duration) {
	select {
	case <-p.ctx.Done():
	case <-time.After(d):
	}
}

// randomDuration returns a random duration below d.
func (p *scenarioRun) randomDuration(d time.Duration) time.Duration {
	return time.Duration(p.rnd.Int64N(int64(d)))
}

// startCluster creates and starts the nodes, waits until they are connected, and establishes the
// first active.
func (p *scenarioRun) startCluster(l fleetSpec) (err error) {
	if p.bin == "" {
		p.bin = p.o.Repld
	}
	if p.fleet, err = newFleet(p.dir, p.bin, l); err != nil {
		return err
	}
	for _, name := range l.nodes {
		if err := p.up(p.fleet.nodes[name]); err != nil {
			return err
		}
	}
	p.active = p.fleet.nodes[l.nodes[0]]
	if len(l.nodes) == 1 {
		return p.awaitWritable(p.active)
	}
	err = p.until(60*time.Second, "all nodes are connected", func() error {
		return harness.CheckConnected(p.ctx, p.fleet.members()...)
	})
	if err != nil {
		return err
	}
	if l.automatic {
		return p.awaitStable()
	}
	if err := p.promote(p.active); err != nil {
		return err
	}
	return p.awaitCaughtUp()
}

// up starts a node with its environment.
func (p *scenarioRun) up(n *node) error {
	n.Env = p.env[n.Name]
	return n.Launch()
}

// kill ends a node with SIGKILL and counts it.
func (p *scenarioRun) kill(n *node) {
	if n.Process().Kill() {
		p.row.Kills++
	}
}

// startMainLoad starts the load on the active.
func (p *scenarioRun) startMainLoad(reads bool) {
	p.load = p.startLoad(fmt.Sprint(len(p.loads)), clients, reads, p.active)
}

// awaitAcks waits until n more commands are acked.
func (p *scenarioRun) awaitAcks(n int) error {
	from := p.load.acked.Load()
	return p.until(60*time.Second, "writes are acknowledged", func() error {
		if got := p.load.acked.Load() - from; got < int64(n) {
			return fmt.Errorf("%d commands were acknowledged by %s, expected %d", got, p.load.target.Load().Name, n)
		}
		return nil
	})
}

// promote makes n the active. It retries, because nodes may still be starting and a fault may
// interrupt an attempt.
func (p *scenarioRun) promote(n *node) error { return p.promoteWith(n, admin.PromoteRequest{}) }

func (p *scenarioRun) promoteWith(n *node, req admin.PromoteRequest) error {
	began := time.Now()
	defer func() { p.log.Info("promotion", "node", n.Name, "took", time.Since(began)) }()
	err := p.until(90*time.Second, "promotion of "+n.Name, func() error {
		if !n.Alive() {
			return p.exitError(n)
		}
		ctx, cancel := context.WithTimeout(p.ctx, 30*time.Second)
		defer cancel()
		req.Reason = "torture"
		r, err := admin.Promote.Call(ctx, n.Admin(), req, nil)
		if err != nil && len(r.Reasons) > 0 {
			err = fmt.Errorf("%w: %s", err, strings.Join(r.Reasons, "; "))
		}
		return err
	})
	if err == nil {
		p.active = n
	}
	return err
}

// exitError returns the error for a node that exited unexpectedly.
func (p *scenarioRun) exitError(n *node) error {
	return fmt.Errorf("node %s: %w", n.Name, n.Process().Check())
}

// awaitWritable waits until a node takes a write.
func (p *scenarioRun) awaitWritable(n *node) error {
	return p.until(60*time.Second, n.Name+" accepts writes", func() error {
		if !n.Alive() {
			return p.exitError(n)
		}
		ctx, cancel := context.WithTimeout(p.ctx, 10*time.Second)
		defer cancel()
		return n.redis.Set(ctx, "torture:probe", n.Name, 0).Err()
	})
}

// awaitCaughtUp waits until every node follows the active, votes, and has applied what was
// committed when this began.
func (p *scenarioRun) awaitCaughtUp() error {
	var target admin.NodeStatus
	err := p.until(60*time.Second, "the active reports its status", func() (err error) {
		target, err = p.active.Status(p.ctx)
		return err
	})
	if err != nil {
		return err
	}
	if target.Role != admin.RoleActive {
		return fmt.Errorf("node %s is %s in epoch %d: %w", p.active.Name, target.Role, target.Epoch, errDeposed)
	}
	for _, n := range p.fleet.others(p.active.Name) {
		if err := p.awaitFollower(n, target); err != nil {
			return err
		}
	}
	return nil
}

// promoteAndSettle promotes next and waits until all nodes follow it. It retries if next is deposed
// by another candidate's interrupted attempt, whose persisted grant surfaces when a node returns.
func (p *scenarioRun) promoteAndSettle(next *node) error {
	for tries := 0; ; tries++ {
		if err := p.promote(next); err != nil {
			return err
		}
		p.load.move(next)
		err := p.awaitCaughtUp()
		if err == nil || !errors.Is(err, errDeposed) || tries == 5 {
			return err
		}
		p.log.Info("active was deposed by an epoch from an interrupted promotion; retrying", "node", next.Name, "error", err)
	}
}

// errDeposed means that the expected active has lost its role.
var errDeposed = errors.New("no longer the active")

func (p *scenarioRun) awaitFollower(n *node, target admin.NodeStatus) error {
	var deposed error
	err := p.until(90*time.Second, n.Name+" has caught up", func() error {
		if !n.Alive() {
			return p.exitError(n)
		}
		s, err := n.Status(p.ctx)
		if err != nil {
			return err
		}
		if s.Epoch > target.Epoch {
			if now, err := p.active.Status(p.ctx); err == nil && now.Role != admin.RoleActive {
				deposed = fmt.Errorf("%s is %s in epoch %d of %q: %w", p.active.Name, now.Role, now.Epoch, now.Holder, errDeposed)
				return nil
			}
		}
		if s.Role != admin.RoleStandby {
			return fmt.Errorf("node %s is %s in epoch %d, alarms %v", n.Name, s.Role, s.Epoch, s.Alarms)
		}
		return harness.CheckCaughtUp(s, target)
	})
	return errors.Join(err, deposed)
}

// epoch returns the highest epoch that a node knows.
func (p *scenarioRun) epoch(n *node) (wal.Epoch, error) {
	s, err := n.Status(p.ctx)
	return s.Epoch, err
}

// randomOther returns a random node other than but.
func (p *scenarioRun) randomOther(but *node) *node {
	others := p.fleet.others(but.Name)
	return others[p.rnd.IntN(len(others))]
}

// note adds a line to the report.
func (p *scenarioRun) note(format string, args ...any) {
	p.row.Notes = append(p.row.Notes, fmt.Sprintf(format, args...))
}

// count adds the loads' counters to the report.
func (p *scenarioRun) count() {
	for _, l := range p.loads {
		p.row.Acked += int(l.acked.Load())
		p.row.Unknown += l.ledger.Count(2)
		p.row.Refused += l.ledger.Count(1)
	}
}

// addCleanup registers a function to run at the end. Cleanups run in reverse order.
func (p *scenarioRun) addCleanup(fn func() error) { p.cleanup = append(p.cleanup, fn) }

// close stops everything. If the scenario failed, it adds each node's last log line to the report.
func (p *scenarioRun) close(passed bool) error {
	for _, l := range p.loads {
		l.cancel()
	}
	if !passed && p.fleet != nil {
		for _, name := range p.fleet.order {
			p.note("last log line of %s: %s", name, proc.LastLine(p.fleet.nodes[name].Log))
		}
	}
	errs := []error{p.fleet.close()}
	for _, l := range p.loads {
		l.stop()
	}
	for i := len(p.cleanup) - 1; i >= 0; i-- {
		errs = append(errs, p.cleanup[i]())
	}
	return errors.Join(errs...)
}

// dirSize returns the total size of the files under dir.
func dirSize(dir string) (total int64) {
	_ = filepath.WalkDir(dir, func(_ string, d os.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			if i, err := d.Info(); err == nil {
				total += i.Size()
			}
		}
		return nil
	})
	return total
}

// promoteRequest is a plain promotion.
var promoteRequest = admin.PromoteRequest{Reason: "torture"}

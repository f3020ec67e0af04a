//go:build e2e

package torture

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"repld/internal/testutil/cluster"
	"repld/internal/testutil/sharded"
	"repld/internal/torture/workload"
)

// shardedFaults are injected in this order, each into a random group.
var shardedFaults = []struct {
	name   string
	inject func(*shardedRun, *sharded.Group)
}{
	{"move of the active", (*shardedRun).moveActive},
	{"move and kill", func(r *shardedRun, g *sharded.Group) { r.moveWithFault(g, r.kill) }},
	{"pause", func(r *shardedRun, g *sharded.Group) { r.pause(g.Active()) }},
	{"kill", func(r *shardedRun, g *sharded.Group) { r.kill(g.Active()) }},
	{"move and pause", func(r *shardedRun, g *sharded.Group) { r.moveWithFault(g, r.pause) }},
	{"switchover", (*shardedRun).switchOver},
	{"move from a dead node", (*shardedRun).moveFromDeadNode},
}

// shardedRun checks the histories of clients that follow MOVED, on two groups and four nodes.
type shardedRun struct {
	*sharded.Cluster
	t         *testing.T
	rnd       *rand.Rand
	row       Row
	loads     []*shardedLoad // of the current round
	snapshots []workload.Snapshot
}

// shardedLoad is the workload of one group, whose keys share a hash tag.
type shardedLoad struct {
	*workload.Load
	group  string
	routes []workload.Route
}

func runSerialSharded(t *testing.T, bin string, budget time.Duration, seed uint64) {
	deadline := time.Now().Add(budget)
	t.Logf("REPLD_SEED=%d", seed)
	r := &shardedRun{t: t, rnd: rand.New(rand.NewPCG(seed, 0))}
	r.Cluster = sharded.Start(t, sharded.Spec{Shards: 2, Repld: filepath.Join(bin, "repld")})
	r.AddNode()
	for ; r.row.Rounds == 0 || time.Now().Before(deadline); r.row.Rounds++ {
		if r.runRound(); t.Failed() {
			return
		}
	}
	r.verifyData()
	t.Logf("rounds=%d checked=%d acked=%d jobs=%d refused=%d unknown=%d lost=%d", r.row.Rounds,
		r.row.Checked, r.row.Acked, r.row.Jobs, r.row.Refused, r.row.Unknown, r.row.Lost)
	if r.row.Acked == 0 || r.row.Jobs == 0 {
		t.Error("the run lacks writes or jobs")
	}
}

func (r *shardedRun) runRound() {
	fault, group := shardedFaults[r.row.Rounds%len(shardedFaults)], pickOne(r.rnd, r.Groups)
	r.t.Logf("round %d: %s, group %s", r.row.Rounds, fault.name, group.Name)
	r.loads = nil
	defer r.checkHistories() // also if the cluster does not recover
	for _, g := range r.Groups {
		l, route := &shardedLoad{group: g.Name}, r.newRoute("setup")
		l.Load = workload.New(workload.Options{
			Prefix: "{" + g.Key(fmt.Sprint("round", r.row.Rounds)) + "}:",
			Seed:   r.rnd.Uint64(), Pace: pipelinePace * serialPace,
		})
		r.retry(func() error { return l.Prepare(r.t.Context(), route) })
		r.loads = append(r.loads, l)
	}
	r.addClients()
	r.addClients()
	r.awaitClients()
	fault.inject(r, group)
	r.WaitHealthy()
	r.awaitClients()
}

// newRoute returns a route that starts at a random node of a random group.
func (r *shardedRun) newRoute(name string) workload.Route {
	user, seeds := r.User("app"), pickOne(r.rnd, r.Groups).Seeds()
	r.rnd.Shuffle(len(seeds), func(i, j int) { seeds[i], seeds[j] = seeds[j], seeds[i] })
	return workload.Route{Name: name, Cluster: &workload.Redirector{
		Seeds: seeds, User: user.Name, Password: user.Password, TLS: user.TLS,
	}}
}

func (r *shardedRun) addClients() {
	for _, l := range r.loads {
		route := r.newRoute(fmt.Sprint("cluster-", len(l.routes)))
		l.routes = append(l.routes, route)
		l.Start(r.t.Context(), route)
	}
}

// awaitClients waits until every client has completed a new step (R12).
func (r *shardedRun) awaitClients() {
	since := time.Now()
	for _, l := range r.loads {
		for _, route := range l.routes {
			r.retry(func() error { return l.Progress(route, since) })
		}
	}
}

// retry repeats an attempt until it succeeds, unless it finds lost or differing data.
func (r *shardedRun) retry(attempt func() error) {
	r.t.Helper()
	cluster.MustConverge(r.t, recoveryLimit, func() error {
		err := attempt()
		if errors.Is(err, workload.ErrLost) || isDifference(err) {
			r.t.Fatal(err)
		}
		return err
	})
}

func (r *shardedRun) checkHistories() {
	for _, l := range r.loads {
		l.Stop()
		route := r.newRoute("final")
		r.retry(func() error {
			snapshot, err := l.ReadFinal(r.t.Context(), route)
			if err == nil {
				r.snapshots = append(r.snapshots, snapshot)
			}
			return err
		})
		if err := checkSerialHistory(l.Load, l.group, r.Dir, &r.row); err != nil {
			r.t.Error(err)
		}
	}
}

// verifyData checks that no round destroyed the data of an earlier one, and that the copies agree.
func (r *shardedRun) verifyData() {
	route := r.newRoute("verify")
	for _, snapshot := range r.snapshots {
		r.retry(func() error { return snapshot.Verify(r.t.Context(), route) })
	}
	for _, g := range r.Groups {
		r.retry(func() error {
			_, err := g.Active().Replctl("verify", "--group", g.Name)
			return err
		})
	}
}

// randomDelay varies the start or the length of a fault.
func (r *shardedRun) randomDelay() {
	time.Sleep(time.Duration(r.rnd.Int64N(int64(2 * time.Second))))
}

func (r *shardedRun) kill(n *sharded.Node) {
	r.t.Logf("  kill %s", n.Name)
	n.Kill()
	r.randomDelay()
	n.Start()
}

// pause adds clients, which write to the next active while the others wait for the paused one.
func (r *shardedRun) pause(n *sharded.Node) {
	r.t.Logf("  pause %s", n.Name)
	n.Pause()
	r.randomDelay()
	r.addClients()
	r.randomDelay()
	n.Resume()
}

func (r *shardedRun) switchOver(g *sharded.Group) {
	active := g.Active()
	standbys := slices.DeleteFunc(g.Members(), func(n *sharded.Node) bool { return n == active })
	g.Switchover(pickOne(r.rnd, standbys))
}

func (r *shardedRun) moveActive(g *sharded.Group) {
	g.Move(g.Active(), r.RunningNode(g.Members()...))
}

func (r *shardedRun) moveFromDeadNode(g *sharded.Group) {
	from, to := pickOne(r.rnd, g.Members()), r.RunningNode(g.Members()...)
	r.t.Logf("  kill %s and move to %s", from.Name, to.Name)
	from.Kill()
	g.Active()
	g.Move(from, to)
	from.Start()
}

// moveWithFault requires a move to continue over a fault of its source, its target or the active.
func (r *shardedRun) moveWithFault(g *sharded.Group, fault func(*sharded.Node)) {
	active, members := g.Active(), g.Members()
	from, to := pickOne(r.rnd, append(members, active)), r.RunningNode(members...)
	victim := pickOne(r.rnd, []*sharded.Node{from, to, active})
	r.t.Logf("  move from %s to %s; the active is %s", from.Name, to.Name, active.Name)
	result := g.StartMove(from, to, r.RunningNode(victim))
	r.randomDelay()
	fault(victim)
	if err := <-result; err != nil {
		r.t.Fatal(err)
	}
	r.WaitHealthy()
	g.Move(from, to) // deletes the source's copy if the source was unreachable
}

//go:build e2e

package torture

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
	"repld/test/support/sharded"
	"repld/test/torture/serial"
	"repld/test/torture/workload"
	"repld/wal"
)

// initTopology is a cluster as replctl init writes it, with TLS, client certificates, restricted
// users and forwarding.
type initTopology struct {
	spec   sharded.Spec
	faults []initFault // injected in this order, each into a random group
	// addClients starts clients of a load. It is called when a round begins, and in a pause.
	addClients func(*initRun, *groupLoad)
	fleetSize  int // further clients, which stay for all rounds
	minRounds  int // run even if the time is up
}

type initFault struct {
	name   string
	inject func(*initRun, *sharded.Group)
}

// oneGroup is the default of replctl init, on three nodes, and client.forward_listen.
var oneGroup = initTopology{
	spec:       sharded.Spec{ForwardListener: true},
	addClients: (*initRun).addClientsOfEachKind,
	faults: []initFault{
		{"kill", func(r *initRun, g *sharded.Group) { r.kill(g.Active()) }},
		{"switchover", (*initRun).switchOver},
		{"pause of a standby", func(r *initRun, g *sharded.Group) { r.pause(r.standby(g)) }},
		{"restart", func(r *initRun, g *sharded.Group) { g.Active().Restart() }},
		{"pause", func(r *initRun, g *sharded.Group) { r.pause(g.Active()) }},
		{"kill of a standby", func(r *initRun, g *sharded.Group) { r.kill(r.standby(g)) }},
	},
}

// initRun checks the histories of the clients of an initTopology.
type initRun struct {
	*sharded.Cluster
	initTopology
	t          *testing.T
	departures int // workers that left while they waited
	staleReads int // that replicas have answered
	rnd        *rand.Rand
	row        Row
	loads      []*groupLoad // of the current round
	snapshots  []workload.Snapshot
}

// groupLoad is the workload of one group, whose keys share a hash tag.
type groupLoad struct {
	*workload.Load
	group  string
	routes []workload.Route
	// replicas are the routes of the read-only clients, which reach the group only through a
	// member.
	replicas map[*sharded.Node]workload.Route
	// planned is the epoch in which a planned change of the group began, or 0.
	planned wal.Epoch
}

func runSerialInit(t *testing.T, topology initTopology, bin string, budget time.Duration, seed uint64) {
	deadline := time.Now().Add(budget)
	seed = cmp.Or(seed, rand.Uint64())
	t.Log("replay:", replayCommand(t, seed))
	r := &initRun{initTopology: topology, t: t, rnd: rand.New(rand.NewPCG(seed, 0))}
	if i := slices.IndexFunc(r.faults, func(f initFault) bool { return f.name == os.Getenv("REPLD_SERIAL_FAULT") }); i > 0 {
		r.faults = slices.Concat(r.faults[i:], r.faults[:i])
	}
	r.spec.Repld = filepath.Join(bin, "repld")
	r.spec.ForwardListener = r.spec.ForwardListener && hasSetting(t, r.spec.Repld, "client.forward_listen")
	t.Logf("%+v", r.spec)
	r.Cluster = sharded.Start(t, r.spec)
	if r.spec.Shards > 0 {
		r.AddNode()
	}
	others := r.startFleet()
	for ; r.row.Rounds < max(r.minRounds, 1) || time.Now().Before(deadline); r.row.Rounds++ {
		if r.runRound(); t.Failed() {
			return
		}
		if others != nil {
			cluster.Must(t, others.AwaitServed(t.Context()))
		}
	}
	if others != nil {
		verifyClientFleet(t, others)
	}
	r.verifyData()
	if r.spec.Archive {
		r.restoreShards()
		r.verifyData()
	}
	t.Logf("rounds=%d checked=%d acked=%d jobs=%d departures=%d replica-reads=%d refused=%d unknown=%d lost=%d", r.row.Rounds,
		r.row.Checked, r.row.Acked, r.row.Jobs, r.departures, r.staleReads, r.row.Refused, r.row.Unknown, r.row.Lost)
	if r.row.Acked == 0 || r.row.Jobs == 0 || r.departures == 0 || r.spec.Shards > 0 && r.staleReads == 0 {
		t.Error("the run lacks writes, jobs, workers that left or replica reads")
	}
}

// hasSetting reports whether a binary knows a setting. That of REPLD_SERIAL_BIN may be older.
func hasSetting(t *testing.T, repld, name string) bool {
	if os.Getenv("REPLD_SERIAL_BIN") == "" {
		return true
	}
	flags, err := exec.Command(repld, "flags").Output()
	cluster.Must(t, err)
	return strings.Contains(string(flags), "--"+strings.NewReplacer(".", "-", "_", "-").Replace(name))
}

func (r *initRun) runRound() {
	fault, group := r.faults[r.row.Rounds%len(r.faults)], pickOne(r.rnd, r.Groups)
	r.t.Logf("round %d: %s, group %s", r.row.Rounds, fault.name, group.Name)
	r.loads = nil
	defer r.checkHistories() // also if the cluster does not recover
	for _, g := range r.Groups {
		l, route := &groupLoad{group: g.Name}, r.newRoute("setup", "app")
		l.Load = workload.New(workload.Options{
			Prefix: "{" + g.Key(fmt.Sprint("round", r.row.Rounds)) + "}:",
			Seed:   r.rnd.Uint64(), Pace: pipelinePace * serialPace,
		})
		r.retry(func() error { return l.Prepare(r.t.Context(), route) })
		r.loads = append(r.loads, l)
	}
	r.addClientsToAll()
	r.awaitClients()
	fault.inject(r, group)
	r.WaitHealthy()
	r.awaitClients()
}

// login returns a route with the credentials of a user, and no address.
func (r *initRun) login(name, user string) workload.Route {
	u := r.User(user)
	return workload.Route{Name: name, User: u.Name, Password: u.Password, TLS: u.TLS, Dial: r.Dial}
}

// newRoute returns a route that finds the active over TLS: through Sentinel or, in cluster mode,
// from a random node of a random group.
func (r *initRun) newRoute(name, user string) workload.Route {
	route := r.login(name, user)
	if r.spec.Shards == 0 {
		route.Master = harness.ClusterName
		for _, n := range r.Nodes {
			route.Sentinels = append(route.Sentinels, n.SentinelAddr)
		}
		return route
	}
	seeds := pickOne(r.rnd, r.Groups).Seeds()
	r.rnd.Shuffle(len(seeds), func(i, j int) { seeds[i], seeds[j] = seeds[j], seeds[i] })
	route.Cluster = &workload.Redirector{Seeds: seeds}
	return route
}

func (r *initRun) addClientsToAll() {
	for _, l := range r.loads {
		r.addClients(r, l)
	}
}

// addWriters starts clients for transactions and jobs on a route, and workers that come and go.
func (r *initRun) addWriters(l *groupLoad, route workload.Route) {
	l.routes = append(l.routes, route)
	l.Start(r.t.Context(), route)
	l.StartDepartures(r.t.Context(), route)
}

// addClientsOfEachKind adds a route through Sentinel. The first call also adds one through each
// listener that forwards, and the read-only user on one of those.
func (r *initRun) addClientsOfEachKind(l *groupLoad) {
	first := len(l.routes) == 0
	r.addWriters(l, r.newRoute(fmt.Sprint("sentinel-", len(l.routes)), "app"))
	if !first {
		return
	}
	for _, route := range r.forwardingRoutes("app") {
		r.addWriters(l, route)
	}
	reader := pickOne(r.rnd, r.forwardingRoutes("report"))
	l.routes = append(l.routes, reader)
	l.StartReader(r.t.Context(), reader)
}

func (r *initRun) forwardingRoutes(user string) (routes []workload.Route) {
	for _, n := range r.Nodes {
		if n.Witness {
			continue
		}
		socket := r.login(user+"@socket-"+n.Name, user)
		socket.Socket = n.Socket
		routes = append(routes, socket)
		if n.ForwardAddr != "" {
			port := r.login(user+"@forward-"+n.Name, user)
			port.Addr = n.ForwardAddr
			routes = append(routes, port)
		}
	}
	return routes
}

// awaitClients waits until every client has completed a new step (R12).
func (r *initRun) awaitClients() {
	since := time.Now()
	for _, l := range r.loads {
		for _, route := range l.routes {
			r.retry(func() error { return l.Progress(route, since) })
		}
		for n, route := range l.replicas {
			if slices.Contains(r.group(l).Members(), n) {
				r.retry(func() error { return l.Progress(route, since) })
			}
		}
	}
}

func (r *initRun) group(l *groupLoad) *sharded.Group {
	return r.Groups[slices.IndexFunc(r.Groups, func(g *sharded.Group) bool { return g.Name == l.group })]
}

// retry repeats an attempt until it succeeds, unless it finds lost or differing data.
func (r *initRun) retry(attempt func() error) {
	r.t.Helper()
	cluster.Until(r.t, recoveryLimit, func() error {
		err := attempt()
		if errors.Is(err, workload.ErrLost) || isDifference(err) {
			r.t.Fatal(err)
		}
		return err
	})
}

func (r *initRun) checkHistories() {
	for _, l := range r.loads {
		l.Stop()
		route := r.newRoute("final", "app")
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
		history, _ := l.History() // its error was just reported
		for _, txn := range history {
			if txn.Abandoned {
				r.departures++
			}
			if txn.Stale && txn.Outcome == serial.Committed {
				r.staleReads++
			}
		}
		r.checkPlannedChange(l, history)
	}
}

// verifyData checks that no round destroyed the data of an earlier one, and that the copies agree.
func (r *initRun) verifyData() {
	route := r.newRoute("verify", "report")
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
func (r *initRun) randomDelay() {
	time.Sleep(time.Duration(r.rnd.Int64N(int64(2 * time.Second))))
}

func (r *initRun) kill(n *sharded.Node) {
	r.t.Logf("  kill %s", n.Name)
	n.Kill()
	r.randomDelay()
	n.Start()
}

// pause adds clients, which write to the next active while the others wait for the paused one.
func (r *initRun) pause(n *sharded.Node) {
	r.t.Logf("  pause %s", n.Name)
	n.Pause()
	r.randomDelay()
	r.addClientsToAll()
	r.randomDelay()
	n.Resume()
}

// standby returns a random standby of a group.
func (r *initRun) standby(g *sharded.Group) *sharded.Node {
	active := g.Active()
	return pickOne(r.rnd, slices.DeleteFunc(g.Members(), func(n *sharded.Node) bool { return n == active }))
}

func (r *initRun) switchOver(g *sharded.Group) { g.Switchover(r.standby(g)) }

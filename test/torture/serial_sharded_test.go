//go:build e2e

package torture

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"repld/internal/kv"
	"repld/internal/operate/admin"
	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
	"repld/test/support/netns"
	"repld/test/support/sharded"
	"repld/test/torture/serial"
	"repld/test/torture/workload"
)

// twoShards is cluster mode with an archive on four machines, with clients that follow MOVED.
var twoShards = initTopology{
	spec:       sharded.Spec{Shards: 2, Archive: true, Network: harness.Namespaces},
	addClients: (*initRun).addClusterClients,
	faults: []initFault{
		{"move of the active", (*initRun).moveActive},
		{"partition", func(r *initRun, g *sharded.Group) { r.partition(g.Active()) }},
		{"new disk", func(r *initRun, g *sharded.Group) { r.replaceDisk(pickOne(r.rnd, g.Members())) }},
		{"move and kill", func(r *initRun, g *sharded.Group) { r.moveWithFault(g, r.kill) }},
		{"pause", func(r *initRun, g *sharded.Group) { r.pause(g.Active()) }},
		{"kill", func(r *initRun, g *sharded.Group) { r.kill(g.Active()) }},
		{"move and partition", func(r *initRun, g *sharded.Group) { r.moveWithFault(g, r.partition) }},
		{"partition of a standby", func(r *initRun, g *sharded.Group) { r.partition(r.standby(g)) }},
		{"move and pause", func(r *initRun, g *sharded.Group) { r.moveWithFault(g, r.pause) }},
		{"switchover", func(r *initRun, g *sharded.Group) { r.beginPlannedChange(g); r.switchOver(g) }},
		{"new disk of the active", func(r *initRun, g *sharded.Group) { r.replaceDisk(g.Active()) }},
		{"move from a dead node", (*initRun).moveFromDeadNode},
	},
}

// addClusterClients adds a route. The first call adds two, workers that are mostly blocked, and a
// replica reader on each node.
func (r *initRun) addClusterClients(l *groupLoad) {
	first := len(l.routes) == 0
	for want := max(2, len(l.routes)+1); len(l.routes) < want; {
		r.addWriters(l, r.newRoute(fmt.Sprint("cluster-", len(l.routes)), "app"))
	}
	if !first {
		return
	}
	l.StartWorkers(r.t.Context(), l.routes[0])
	l.replicas = map[*sharded.Node]workload.Route{}
	for _, n := range r.Nodes {
		route := r.login("replica-"+n.Name, "report")
		route.Cluster = &workload.Redirector{Seeds: []string{r.group(l).Addr(n)}, ReadOnly: true}
		l.replicas[n] = route
		l.StartReplicaReader(r.t.Context(), route)
	}
}

func (r *initRun) moveActive(g *sharded.Group) {
	r.beginPlannedChange(g)
	g.Move(g.Active(), r.RunningNode(g.Members()...))
}

func (r *initRun) moveFromDeadNode(g *sharded.Group) {
	from, to := pickOne(r.rnd, g.Members()), r.RunningNode(g.Members()...)
	r.t.Logf("  kill %s and move to %s", from.Name, to.Name)
	from.Kill()
	g.Active()
	g.Move(from, to)
	from.Start()
}

// moveWithFault requires a move to continue over a fault of its source, its target or the active.
func (r *initRun) moveWithFault(g *sharded.Group, fault func(*sharded.Node)) {
	active, members := g.Active(), g.Members()
	from, to := pickOne(r.rnd, append(members, active)), r.RunningNode(members...)
	victim := pickOne(r.rnd, []*sharded.Node{from, to, active})
	r.t.Logf("  move from %s to %s; the active is %s", from.Name, to.Name, active.Name)
	// A machine that belongs to no group has no right to move one.
	stays := slices.IndexFunc(members, func(n *sharded.Node) bool { return n != from && n != victim })
	result := g.StartMove(from, to, members[stays])
	r.randomDelay()
	fault(victim)
	if err := <-result; err != nil {
		r.t.Fatal(err)
	}
	r.WaitHealthy()
	g.Move(from, to) // deletes the source's copy if the source was unreachable
}

// partition drops the packets between a node and one or all of the others, in one direction or in
// both. Clients still reach every node, and new ones arrive meanwhile.
func (r *initRun) partition(n *sharded.Node) {
	others := slices.DeleteFunc(slices.Clone(r.Nodes), func(other *sharded.Node) bool { return other == n })
	if r.rnd.IntN(4) == 0 {
		others = []*sharded.Node{pickOne(r.rnd, others)}
	}
	directions := pickOne(r.rnd, []string{"out", "in", "in and out", "in and out"})
	r.t.Logf("  partition %s from %d nodes: %s", n.Name, len(others), directions)
	each := func(change func(from, to *netns.Host) error) {
		for _, other := range others {
			if strings.HasSuffix(directions, "out") {
				cluster.Must(r.t, change(n.Machine, other.Machine))
			}
			if strings.HasPrefix(directions, "in") {
				cluster.Must(r.t, change(other.Machine, n.Machine))
			}
		}
	}
	each((*netns.Host).Block)
	r.randomDelay()
	r.addClientsToAll()
	time.Sleep(time.Second) // mostly enough for a failover
	r.randomDelay()
	each((*netns.Host).Unblock)
}

// replaceDisk starts a node with an empty data directory. It must be the only fault, so every group
// has all its copies before and afterwards.
func (r *initRun) replaceDisk(n *sharded.Node) {
	r.awaitAllCopies()
	r.t.Logf("  replace the disk of %s", n.Name)
	n.Kill()
	n.Wipe()
	r.randomDelay()
	n.Start()
	r.awaitAllCopies()
}

// awaitAllCopies waits until each standby of each group could take over.
func (r *initRun) awaitAllCopies() {
	for _, g := range r.Groups {
		r.retry(func() error {
			status, err := r.Contact(g.Group).CheckHealth(r.t.Context())
			if err != nil {
				return err
			}
			incomplete := func(n admin.NodeStatus) bool { return !n.Voter || n.Token == nil || !n.Token.Started }
			if len(status.Nodes) != 3 || len(status.TakeOver.Successors) != 2 || slices.ContainsFunc(status.Nodes, incomplete) {
				return fmt.Errorf("group %s: only %v could take over: %v", g.Name, status.TakeOver.Successors, status.Alarms)
			}
			return nil
		})
	}
}

func (r *initRun) epochs(g *sharded.Group) (all []admin.Epoch) {
	r.retry(func() (err error) {
		all, err = admin.EpochHistory.Call(r.t.Context(), g.Active().ForGroup(g.Name).Admin(), admin.Scope{})
		return err
	})
	return all
}

// beginPlannedChange announces that the round has no failure.
func (r *initRun) beginPlannedChange(g *sharded.Group) {
	all := r.epochs(g)
	r.loads[slices.Index(r.Groups, g)].planned = all[len(all)-1].Epoch
}

// checkPlannedChange requires that a planned change loses no job, although it closes the
// connections of blocked workers (R25). A busy machine may have caused a failover, which can.
func (r *initRun) checkPlannedChange(l *groupLoad, history []serial.Txn) {
	failover := func(e admin.Epoch) bool { return e.Epoch > l.planned && !strings.Contains(e.Reason, "switchover") }
	if l.planned == 0 || r.t.Failed() || slices.ContainsFunc(r.epochs(r.group(l)), failover) {
		return
	}
	history = slices.Clone(history)
	for i, txn := range history {
		if txn.Outcome == serial.Unknown && !txn.Abandoned && txn.Ops[0].Verb == serial.Pop {
			history[i].Outcome = serial.Refused
		}
	}
	if anomalies := serial.Check(history); len(anomalies) > 0 {
		r.t.Errorf("a planned change of %s has taken a job for a worker without a reply: %v", l.group, anomalies[0])
	}
}

// restoreShards replaces each group with what its archive holds up to the group's last record, and
// compares the digests (R26).
func (r *initRun) restoreShards() {
	for _, g := range r.Groups {
		active := g.Active()
		var live admin.NodeDigest
		r.retry(func() error {
			result, err := admin.Verify.Call(r.t.Context(), active.ForGroup(g.Name).Admin(), admin.VerifyRequest{}, nil)
			if err == nil && !result.OK {
				return fmt.Errorf("the copies were not compared: %+v", result)
			} else if err == nil {
				live = result.Nodes[0]
			}
			return err
		})
		r.retry(func() error {
			status, err := r.Contact(g.Group).CheckHealth(r.t.Context())
			complete := func(n admin.NodeStatus) bool {
				return n.Archive.Archives && n.Archive.Gap == 0 && n.Archive.Archived.LSN >= live.Position.LSN
			}
			if err == nil && !slices.ContainsFunc(status.Nodes, complete) {
				err = fmt.Errorf("the archive of %s does not reach %s: %v", g.Name, live.Position, status.Alarms)
			}
			return err
		})
		out, err := active.Replctl("restore", "--in-place", "--force", "--group", g.Name,
			"--to-lsn", fmt.Sprint(live.Position.LSN), "--config", active.ConfigFile, "-o", "json")
		cluster.Must(r.t, err)
		var restored struct {
			Digest kv.Digest
			Keys   int
		}
		cluster.Must(r.t, json.Unmarshal([]byte(out[strings.Index(out, "{\n"):]), &restored))
		if restored.Digest.Hash != live.Digest {
			r.t.Fatalf("group %s had digest %s at %s, but its archive gives %s", g.Name, live.Digest, live.Position, restored.Digest.Hash)
		}
		r.t.Logf("group %s: restored %d keys up to %s, with the same digest", g.Name, restored.Keys, live.Position)
	}
	r.WaitHealthy()
}

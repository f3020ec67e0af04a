package main

import (
	"context"
	"errors"
	"maps"
	"path/filepath"
	"slices"

	"repld/internal/operate/admin"
	"repld/test/support/cluster/harness"
	"repld/test/support/proc"
)

// repldNode is a node of the harness, as a server under test.
type repldNode struct {
	*harness.Node
	server *process
}

// declare assigns the paths and addresses of a cluster in dir.
func (r *deployment) declare(bin, dir string, network harness.Network, nodes []harness.NodeSpec) (err error) {
	r.cluster, err = harness.New(harness.Spec{Nodes: nodes, Repld: filepath.Join(bin, "repld"), Dir: dir, Network: network})
	return err
}

// addRepld writes the configuration of a declared node, and launches it. Every node gets the
// settings in common, and a data node also those in data.
func (r *deployment) addRepld(n *harness.Node, common, data harness.Settings) (*repldNode, error) {
	layers := []harness.Settings{{"cluster": "bench", "insecure": true, "log.level": "warn"}, common}
	if len(r.cluster.Nodes) > 1 {
		layers = append(layers, harness.Peers(r.cluster.Nodes...))
	}
	if !n.Witness {
		layers = append(layers, data)
	}
	if err := n.WriteConfig(layers...); err != nil {
		return nil, err
	}
	node := &repldNode{n, newProcess("repld "+n.Name, func() (*proc.Process, error) {
		err := n.Launch()
		return n.Process(), err
	})}
	if !n.Witness {
		r.nodes = append(r.nodes, node)
	}
	return node, r.launch(node.server)
}

// launchRepld declares a cluster on this machine, and calls [deployment.addRepld] for each node.
func (r *deployment) launchRepld(o options, dir string, nodes []harness.NodeSpec, common, data harness.Settings) error {
	if err := r.declare(o.bin, dir, harness.Loopback, nodes); err != nil {
		return err
	}
	if slices.Equal(nodes, pairAndWitness()) { // under block, its standby could not take over
		data = maps.Clone(data)
		data["sync.policy"] = "shrink"
	}
	for _, n := range r.cluster.Nodes {
		n.Log = filepath.Join(o.dir, n.Name+".log") // dir is removed after each round
		if _, err := r.addRepld(n, common, data); err != nil {
			return err
		}
	}
	return nil
}

// dataNodes declares count data nodes, named a, b, c and so on.
func dataNodes(count int) (nodes []harness.NodeSpec) {
	for i := range count {
		nodes = append(nodes, harness.NodeSpec{Name: string(rune('a' + i))})
	}
	return nodes
}

// pairAndWitness declares two data nodes and a witness.
func pairAndWitness() []harness.NodeSpec { return append(dataNodes(2), harness.Witness("w")) }

// pairUsage describes the flag -pair.
const pairUsage = "run two data nodes and a witness, with sync.policy shrink, where a benchmark has a user's three data nodes"

// userNodes declares the nodes of a benchmark that stands for a user's cluster.
func (o options) userNodes() []harness.NodeSpec {
	if o.pair {
		return pairAndWitness()
	}
	return dataNodes(3)
}

// userCluster returns those nodes as a cluster of replctl init in dir. The harness gives a pair
// --allow-one-copy.
func (o options) userCluster(dir string, init harness.Init) harness.Spec {
	return harness.Spec{Nodes: o.userNodes(), Repld: filepath.Join(o.bin, "repld"), Dir: dir, Init: init}
}

func startRepld(ctx context.Context, o options, dir string) (*deployment, error) {
	return startRepldWith(ctx, o, dir, dataNodes(1), nil)
}

func startRepldPair(ctx context.Context, o options, dir string) (*deployment, error) {
	return startRepldWith(ctx, o, dir, dataNodes(2), nil)
}

// startOther is like startRepldPair, but uses the build given by -other.
func startOther(ctx context.Context, o options, dir string) (*deployment, error) {
	if o.bin = o.other; o.bin == "" {
		return nil, errors.New("-other names the folder of the other build")
	}
	return startRepldPair(ctx, o, dir)
}

func startRepldThree(ctx context.Context, o options, dir string) (*deployment, error) {
	return startRepldWith(ctx, o, dir, dataNodes(3), nil)
}

// startRepldWitness starts an active, a standby and a witness, to measure the overhead of the
// witness.
func startRepldWitness(ctx context.Context, o options, dir string) (*deployment, error) {
	return startRepldWith(ctx, o, dir, pairAndWitness(), nil)
}

// startRepldWith starts the nodes, and waits until the first is active and the other data nodes are
// in sync. One standby, if there is any, must acknowledge each write.
func startRepldWith(
	ctx context.Context, o options, dir string, nodes []harness.NodeSpec, settings harness.Settings,
) (*deployment, error) {
	run, data := &deployment{}, harness.Settings{}
	if len(nodes) > 1 {
		data["sync.k"] = 1
	}
	if err := run.launchRepld(o, dir, nodes, settings, data); err != nil {
		return run, err
	}
	run.socket = run.nodes[0].Socket
	if len(nodes) > 1 {
		if err := run.promoteFirst(ctx); err != nil {
			return run, err
		}
	}
	return run, poll(ctx, run, writable(run.socket))
}

func (r *deployment) promoteFirst(ctx context.Context) error {
	// A new cluster rejects the promotion until all nodes have connected.
	err := r.until(ctx, func(ctx context.Context) error {
		if err := harness.CheckConnected(ctx, r.cluster.Nodes...); err != nil {
			return err
		}
		_, err := admin.Promote.Call(ctx, r.nodes[0].Admin(), admin.PromoteRequest{Reason: "benchmark"}, nil)
		return err
	})
	for _, n := range r.nodes[1:] {
		if err == nil {
			err = n.waitInSync(ctx, r)
		}
	}
	return err
}

// waitInSync waits until the node is a streaming standby whose acks count.
func (n *repldNode) waitInSync(ctx context.Context, r *deployment) error {
	return n.wait(ctx, r, func(s admin.NodeStatus) bool {
		return s.Role == admin.RoleStandby && s.Link == "stream" && s.Voter
	})
}

func (n *repldNode) wait(ctx context.Context, r *deployment, ok func(admin.NodeStatus) bool) error {
	return poll(ctx, r, func(ctx context.Context) bool {
		st, err := n.Status(ctx)
		return err == nil && ok(st)
	})
}

// writable returns a check that the node accepts a write. A node reports the active role slightly
// before it does.
func writable(socket string) func(context.Context) bool {
	return func(context.Context) bool {
		text, err := sendInline(socket, "SET bench:ready 1")
		return err == nil && text == "+OK\r\n"
	}
}

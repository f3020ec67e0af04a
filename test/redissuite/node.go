package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"repld/test/support/cluster/harness"
	"repld/test/support/freeport"
)

// startTimeout is how long a node may take until it answers.
const startTimeout = 20 * time.Second

// testNode is a single node whose files are temporary, and in memory.
type testNode struct {
	*harness.Node
	cluster *harness.Cluster
	port    int
}

func startNode(ctx context.Context, o options, sources, unit string) (*testNode, error) {
	dir, err := os.MkdirTemp(o.memory, "repld-suite")
	if err != nil {
		return nil, err
	}
	c, err := harness.New(harness.Spec{Nodes: harness.Hot("a"), Repld: filepath.Join(o.bin, "repld"), Dir: dir})
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	n := &testNode{Node: c.Nodes[0], cluster: c}
	if err := n.start(ctx, sources, unit); err != nil {
		return nil, fmt.Errorf("the node does not answer: %w\n%s", err, n.stop())
	}
	return n, nil
}

func (n *testNode) start(ctx context.Context, sources, unit string) (err error) {
	if n.port, err = freeport.Range(1); err != nil {
		return err
	}
	n.TCP = fmt.Sprint("127.0.0.1:", n.port)
	settings := harness.Settings{"cluster": "suite", "client.redis_version": version, "state.cache": "64MiB", "client.replicated_users": true}
	if unit == aclUnit {
		if err := installACLAdapter(sources); err != nil {
			return err
		}
	}
	if err := n.WriteConfig(settings); err != nil {
		return err
	}
	if err := n.Launch(); err != nil {
		return err
	}
	return harness.Until(ctx, startTimeout, func() error {
		conn, err := net.Dial("tcp", n.TCP)
		if err != nil {
			return errors.Join(err, n.Process().Check())
		}
		return conn.Close()
	})
}

// stop stops the node, removes its files, and returns its log.
func (n *testNode) stop() (log string) {
	_ = n.Stop() // if it has already exited, its log says why
	text, _ := os.ReadFile(n.Log)
	_ = errors.Join(n.cluster.Close(), os.RemoveAll(n.cluster.Dir))
	return string(text)
}

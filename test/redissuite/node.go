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

// testNode is a running node.
type testNode struct {
	port, pid int
	dir       string
	stop      func() (log string)
}

// startNode starts a single node with temporary data in memory.
func startNode(ctx context.Context, o options, sources, unit string) (*testNode, error) {
	dir, err := os.MkdirTemp(o.memory, "repld-suite")
	if err != nil {
		return nil, err
	}
	c, err := harness.New(harness.Spec{Nodes: harness.Hot("a"), Repld: filepath.Join(o.bin, "repld"), Dir: dir})
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	n := c.Nodes[0]
	n.Log = filepath.Join(dir, "log") // acl.tcl reads it
	stop := func() string {
		_ = n.Stop() // if it has already exited, its log says why
		text, _ := os.ReadFile(n.Log)
		_ = errors.Join(c.Close(), os.RemoveAll(dir))
		return string(text)
	}
	port, err := freePort()
	if err == nil {
		n.TCP = fmt.Sprint("127.0.0.1:", port)
		err = configureAndStart(ctx, n, dir, sources, unit)
	}
	if err != nil {
		return nil, fmt.Errorf("the node does not answer: %w\n%s", err, stop())
	}
	return &testNode{port, n.Process().PID(), dir, stop}, nil
}

func configureAndStart(ctx context.Context, n *harness.Node, dir, sources, unit string) error {
	users := ""
	if unit == aclUnit {
		users = ", acl_file: users.acl"
		if err := prepareACL(sources, dir); err != nil {
			return err
		}
	}
	text := fmt.Sprintf("cluster: suite\nnode: a\ndata: %s/data\nclient: {tcp: %q, redis_version: %s%s}\nstate: {cache: 64MiB}\n", dir, n.TCP, version, users)
	if err := n.WriteConfig(text); err != nil {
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

func freePort() (int, error) { return freeport.Range(1) }

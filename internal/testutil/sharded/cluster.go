package sharded

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"repld/internal/testutil/cluster"
	"repld/internal/testutil/freeport"
	"repld/internal/testutil/testenv"
)

// Limit is how long the cluster may take to recover, or to move a group.
const Limit = 2 * time.Minute

const clusterName = "shop"

// Spec declares a cluster of the three data nodes a, b and c.
type Spec struct {
	Shards  int           // as for replctl init; 0 turns cluster mode off, for comparisons
	Suspect time.Duration // heartbeat.suspect; 0 = default
	Bin     string        // folder with repld and replctl; "" = those of cluster.Binary
}

// Cluster is a running cluster. It ends with the test, and its files are kept if the test fails.
type Cluster struct {
	Dir    string
	Nodes  []*Node
	Groups []*Group

	t    testing.TB
	spec Spec
}

// Start starts a cluster and waits until it is healthy.
func Start(t testing.TB, spec Spec) *Cluster {
	t.Helper()
	if spec.Bin == "" {
		spec.Bin = filepath.Dir(cluster.Binary(t, "repld"))
	}
	port, err := freeport.Range(2 + max(spec.Shards, 1))
	if err != nil {
		testenv.SetupFailed(t, "%v", err)
	}
	c := &Cluster{t: t, spec: spec}
	c.Dir, err = os.MkdirTemp("", "sharded") // t.TempDir can be too long for a socket's path
	c.must(err)
	t.Cleanup(c.close)
	c.declareGroups(port + 2)
	args := []string{
		"--shards", strconv.Itoa(spec.Shards), "--port", strconv.Itoa(port),
		"--sentinel-port", strconv.Itoa(port + 1), "--client-port", strconv.Itoa(port + 2),
	}
	for range 3 {
		args = append(args, c.declareNode().initArgument())
	}
	c.runInit(args...)
	for _, n := range c.Nodes {
		n.adaptConfig()
		n.Start()
	}
	c.WaitHealthy()
	return c
}

// AddNode starts one more data node, which runs no group yet.
func (c *Cluster) AddNode() *Node {
	c.t.Helper()
	n := c.declareNode()
	c.runInit("--add", n.initArgument())
	n.adaptConfig()
	n.Start()
	c.WaitHealthy()
	return n
}

// RunningNode returns the first running node that is not among the given ones.
func (c *Cluster) RunningNode(except ...*Node) *Node {
	c.t.Helper()
	for _, n := range c.Nodes {
		if n.cmd != nil && !slices.Contains(except, n) {
			return n
		}
	}
	c.t.Fatal("no other node is running")
	return nil
}

// WaitHealthy waits until every group serves its slots, reaches its members and could fail over,
// and all nodes reach each other. All nodes must be running.
func (c *Cluster) WaitHealthy() {
	c.t.Helper()
	for _, n := range c.Nodes {
		c.until(n.checkPlacement)
	}
	for _, g := range c.Groups {
		c.until(g.checkHealth)
	}
}

// until repeats a request to the cluster until it succeeds, slowly enough not to load the nodes.
func (c *Cluster) until(try func(context.Context) error) {
	c.t.Helper()
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	cluster.Until(c.t, Limit, func() error {
		ctx, cancel := context.WithTimeout(c.t.Context(), 10*time.Second)
		defer cancel()
		err := try(ctx)
		if err != nil {
			<-tick.C
		}
		return err
	})
}

func (c *Cluster) runInit(args ...string) {
	c.t.Helper()
	_, err := c.replctl(append([]string{"init", clusterName, "--dir", c.initFile()}, args...)...)
	c.must(err)
}

// initFile returns a path in the folder that replctl init writes.
func (c *Cluster) initFile(elem ...string) string {
	return filepath.Join(c.Dir, clusterName, filepath.Join(elem...))
}

func (c *Cluster) replctl(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(c.t.Context(), Limit)
	defer cancel()
	out, err := exec.CommandContext(ctx, filepath.Join(c.spec.Bin, "replctl"), args...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("replctl %s: %w\n%s", strings.Join(args, " "), cmp.Or(ctx.Err(), err), out)
	}
	return string(out), err
}

func (c *Cluster) readFile(path string) string {
	c.t.Helper()
	text, err := os.ReadFile(path)
	c.must(err)
	return string(text)
}

func (c *Cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *Cluster) close() {
	for _, n := range c.Nodes {
		if n.cmd != nil {
			n.Kill()
		}
		n.admin.Close()
	}
	if c.t.Failed() {
		testenv.Notef(c.t, "the logs and data of the nodes are in %s", c.Dir)
		return
	}
	c.must(os.RemoveAll(c.Dir))
}

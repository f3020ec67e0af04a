package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/failover"
	"repld/internal/operate/certs"
	"repld/test/support/cluster/harness"
	"repld/wal"
)

// node is one repld process and its paths.
type node struct{ *harness.Node }

// cluster is the three nodes.
type cluster struct {
	*harness.Cluster
	bin   string
	delay time.Duration // apply delay of c
	nodes map[string]*node
}

var names = []string{"a", "b", "c"}

// applyDelay is the default apply delay of c.
const applyDelay = 3 * time.Second

// newCluster writes the configurations of three nodes. Node c applies writes after the given delay.
func newCluster(bin, dir string, delay time.Duration) (*cluster, error) {
	bin, err := filepath.Abs(bin)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	all, err := harness.New(harness.Spec{Nodes: harness.Hot(names...), Repld: filepath.Join(bin, "repld"), Dir: dir})
	if err != nil {
		return nil, err
	}
	c := &cluster{Cluster: all, bin: bin, delay: delay, nodes: map[string]*node{}}
	for _, n := range all.Nodes {
		c.nodes[n.Name] = &node{n}
	}
	if err := c.writeConfigs(); err != nil {
		return nil, errors.Join(err, all.Close())
	}
	return c, nil
}

func (c *cluster) writeConfigs() error {
	var peers strings.Builder
	for _, n := range c.Nodes {
		fmt.Fprintf(&peers, "  - {name: %s, addr: %q, client: %q}\n", n.Name, n.Addr, n.Socket)
	}
	tls := filepath.Join(c.Dir, "tls")
	if _, err := certs.InitCA(certs.Request{Dir: tls, Cluster: "demo"}); err != nil {
		return err
	}
	for _, n := range c.Nodes {
		mode := "mode: hot"
		if n.Name == "c" {
			mode = "mode: lagged\napply_delay: " + c.delay.String()
		}
		if _, err := certs.Issue(certs.Request{Dir: tls, Node: n.Name}); err != nil {
			return err
		}
		if err := n.WriteConfig(fmt.Sprintf(config, n.Name, n.Dir, mode, &peers, n.Socket, n.AdminSocket())); err != nil {
			return err
		}
	}
	return nil
}

const config = `cluster: demo
node: %s
data: %s
%s
peers:
%stls: {ca: tls/ca.crt, cert: tls/%[1]s.crt, key: tls/%[1]s.key}
sync: {k: 1}
client: {socket: %[5]s}
admin: {socket: %[6]s}
`

func (c *cluster) showLogs() {
	for _, name := range names {
		text, err := os.ReadFile(c.nodes[name].Log)
		if err != nil {
			continue
		}
		lines := strings.Split(strings.TrimSpace(string(text)), "\n")
		if len(lines) > 15 {
			lines = lines[len(lines)-15:]
		}
		fmt.Fprintf(os.Stderr, "--- last lines of %s\n%s\n", c.nodes[name].Log, strings.Join(lines, "\n"))
	}
}

// replctl runs the real binary and returns what it printed.
func (c *cluster) replctl(ctx context.Context, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, filepath.Join(c.bin, "replctl"), args...)
	var out, both bytes.Buffer
	cmd.Stdout = &out
	cmd.Stderr = &both
	err := cmd.Run()
	if err != nil {
		return out.String(), fmt.Errorf("replctl %s: %w\n%s%s", strings.Join(args, " "), err, both.String(), out.String())
	}
	return out.String(), nil
}

// epochOnDisk reads the epoch of a stopped node. It opens a copy of the epoch file, because opening
// the original could repair it.
func (n *node) epochOnDisk() (wal.Epoch, error) {
	text, err := os.ReadFile(filepath.Join(n.Dir, "groups", "default", "epoch"))
	if err != nil {
		return 0, err
	}
	mem := vfs.NewMem()
	f, err := mem.Create("epoch", vfs.WriteCategoryUnspecified)
	if err != nil {
		return 0, err
	}
	if _, err := f.Write(text); err != nil {
		return 0, err
	}
	if err := f.Close(); err != nil {
		return 0, err
	}
	slots, _, err := failover.OpenSlots(failover.StateFileOptions{FS: mem, Dir: "/"})
	if err != nil {
		return 0, err
	}
	defer slots.Close()
	return slots.State().Epoch(), nil
}

// waitFor polls until ok returns true. what describes the condition in the timeout error.
func waitFor(ctx context.Context, limit time.Duration, what string, ok func(ctx context.Context) (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	err := harness.Until(ctx, limit, func() error {
		good, err := ok(ctx)
		if good {
			return nil
		}
		return cmp.Or(err, errors.New("not yet"))
	})
	if err != nil {
		return fmt.Errorf("timed out waiting for this: %s: %w", what, err)
	}
	return nil
}

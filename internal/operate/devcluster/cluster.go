// Package devcluster runs the cluster of repld dev: three repld processes on the loopback
// interface, with automatic failover and forwarding, and without passwords or TLS.
//
//	DIR/NODE/        data directory and sockets of a node
//	DIR/NODE.log     its log messages
//	DIR/active.pid   process id of the active, while there is one
//	DIR/new          exists until the first start is complete
package devcluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"repld/internal/base/sleep"
	"repld/internal/operate/admin"
)

// Options configure the cluster. All fields are required.
type Options struct {
	Program string    // path of repld
	Dir     string    // created if it is missing; its data is reused
	Port    int       // port for clients; the nodes use the ExtraPorts after it
	Out     io.Writer // receives the instructions and one line per event
	// SetUp is called for a new cluster, with the address of its active, before it admits clients.
	SetUp func(ctx context.Context, addr string) error
}

const (
	clusterName  = "dev"
	pollInterval = 100 * time.Millisecond
	startTimeout = 2 * time.Minute
)

type cluster struct {
	o      Options
	nodes  []*node
	active atomic.Pointer[node] // the last known active; nil until the cluster is ready
	outMu  sync.Mutex           // guards o.Out
}

// Run runs the cluster until ctx ends or a node fails. It returns once all nodes have exited.
func Run(ctx context.Context, o Options) error {
	l, err := net.Listen("tcp", loopback(o.Port))
	if err != nil {
		return fmt.Errorf("%w; choose another port with --port", err)
	}
	defer func() { _ = l.Close() }()
	lock, err := lockDir(o.Dir)
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }()

	c := &cluster{o: o, nodes: newNodes(o)}
	c.printf("Starting three nodes in %s ...\n", o.Dir)
	if err := c.markIfNew(); err != nil {
		return err
	}
	g, running := errgroup.WithContext(ctx)
	for _, n := range c.nodes {
		g.Go(func() error { return c.supervise(running, n) })
	}
	g.Go(func() error {
		first, err := c.awaitReady(running)
		if err == nil {
			err = c.setUpIfNew(running)
		}
		if err != nil {
			return err
		}
		c.printInstructions()
		g.Go(func() error { return c.serveClients(running, l) })
		return c.followActive(running, first)
	})
	if err = g.Wait(); ctx.Err() != nil {
		c.printf("Stopped. The data stays in %s; delete it to start empty.\n", o.Dir)
		err = nil
	}
	return errors.Join(err, os.RemoveAll(c.pidFile()))
}

// lockDir creates dir and excludes a second cluster from it.
func lockDir(dir string) (io.Closer, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		_ = f.Close()
		return nil, fmt.Errorf("lock %s: %w; stop the other repld dev, or use --data DIR", dir, err)
	}
	return f, nil
}

// awaitReady waits until the cluster would survive the loss of its active, and returns the status
// of that node.
func (c *cluster) awaitReady(ctx context.Context) (admin.NodeStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for sleep.For(ctx, pollInterval) == nil {
		n, own := c.findActive(ctx)
		if n == nil {
			continue
		}
		s, err := n.admin.Status(ctx, false)
		if err == nil && len(admin.ValueOrZero(s.TakeOver).Successors) == len(c.nodes)-1 {
			return own, c.setActive(n, own.PID)
		}
	}
	return admin.NodeStatus{}, fmt.Errorf("the cluster is not ready after %v; see the logs in %s",
		startTimeout, c.o.Dir)
}

// findActive returns the active of the highest epoch, or nil.
func (c *cluster) findActive(ctx context.Context) (active *node, status admin.NodeStatus) {
	for _, n := range c.nodes {
		if s := n.status(ctx); s.Role == admin.RoleActive && s.Epoch > status.Epoch {
			active, status = n, s
		}
	}
	return active, status
}

// followActive reports each new active until ctx ends.
func (c *cluster) followActive(ctx context.Context, last admin.NodeStatus) error {
	for sleep.For(ctx, pollInterval) == nil {
		n, s := c.findActive(ctx)
		if s.Epoch <= last.Epoch {
			continue
		}
		if err := c.setActive(n, s.PID); err != nil {
			return err
		}
		last = s
		c.printf("%s is the active in epoch %d\n", n.name, s.Epoch)
	}
	return nil
}

func (c *cluster) setActive(n *node, pid int) error {
	c.active.Store(n)
	return os.WriteFile(c.pidFile(), []byte(strconv.Itoa(pid)+"\n"), 0o600)
}

func (c *cluster) pidFile() string { return filepath.Join(c.o.Dir, "active.pid") }

func (c *cluster) printInstructions() {
	standby := c.standbysFirst()[0] // its addresses still work after the suggested kill
	c.printf(`The cluster is ready, and %s is the active. It has no password: use it only for development.

  Connect          redis-cli -p %d
  Sentinel         %s (master name %s)
  Status page      http://%s/
  Status           replctl --socket %s status
  Kill the active  kill -9 $(cat %s)
  Stop             Ctrl-C

`, c.active.Load().name, c.o.Port,
		c.list(func(n *node) string { return n.sentinelAddr }), clusterName,
		standby.httpAddr, standby.adminSocket(), c.pidFile())
}

func (c *cluster) printf(format string, args ...any) {
	c.outMu.Lock()
	defer c.outMu.Unlock()
	_, _ = fmt.Fprintf(c.o.Out, format, args...)
}

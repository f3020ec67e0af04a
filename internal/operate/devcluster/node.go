package devcluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"repld/internal/base/platform"
	"repld/internal/base/sleep"
	"repld/internal/operate/admin"
)

// ExtraPorts is the number of ports after Options.Port that the nodes use.
const ExtraPorts = 12

const (
	restartDelay  = 5 * time.Second // long enough to see the failure on the status page
	stopTimeout   = 10 * time.Second
	statusTimeout = time.Second
)

type node struct {
	name, dir                                    string
	httpAddr, clientAddr, sentinelAddr, peerAddr string
	admin                                        *admin.Client
	// client.forward_listen of the latest process; nil before the first. Only the relay needs it.
	forwardAddr atomic.Pointer[net.TCPAddr]
}

func newNodes(o Options) (nodes []*node) {
	for i, name := range []string{"a", "b", "c"} {
		port := o.Port + 1 + i
		n := &node{
			name: name, dir: filepath.Join(o.Dir, name),
			httpAddr: loopback(port), clientAddr: loopback(port + 3),
			sentinelAddr: loopback(port + 6), peerAddr: loopback(port + 9),
		}
		n.admin = admin.NewClient(n.adminSocket())
		nodes = append(nodes, n)
	}
	return nodes
}

func loopback(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }

// freeAddr returns a loopback address that is not in use.
func freeAddr() (*net.TCPAddr, error) {
	l, err := net.Listen("tcp", loopback(0))
	if err != nil {
		return nil, err
	}
	return l.Addr().(*net.TCPAddr), l.Close()
}

func (n *node) adminSocket() string { return filepath.Join(n.dir, "admin.sock") }
func (n *node) logFile() string     { return n.dir + ".log" }

// status returns the node's own status, or the zero value if it does not answer.
func (n *node) status(ctx context.Context) admin.NodeStatus {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	s, err := n.admin.Status(ctx, true)
	if err != nil || len(s.Nodes) == 0 {
		return admin.NodeStatus{}
	}
	return s.Nodes[0]
}

// lastLogLine returns the line in which a failed node gives the reason.
func (n *node) lastLogLine() string {
	log, _ := os.ReadFile(n.logFile())
	text := strings.TrimSpace(string(log))
	return text[strings.LastIndexByte(text, '\n')+1:]
}

// list joins one value per node with commas.
func (c *cluster) list(value func(*node) string) string {
	var all []string
	for _, n := range c.nodes {
		all = append(all, value(n))
	}
	return strings.Join(all, ",")
}

// supervise runs n until ctx ends. It restarts a node that was stopped or killed, and returns an
// error if the node fails unexpectedly.
func (c *cluster) supervise(ctx context.Context, n *node) error {
	defer n.admin.Close()
	for {
		err := c.runProcess(ctx, n)
		if ctx.Err() != nil {
			return nil
		}
		if exit, ok := errors.AsType[*exec.ExitError](err); err != nil && (!ok || exit.Exited()) {
			return fmt.Errorf("node %s: %w; %s ends with:\n%s", n.name, err, n.logFile(), n.lastLogLine())
		}
		if c.active.Load() == n {
			_ = os.Remove(c.pidFile()) // another process may get the id
		}
		c.printf("%s has stopped and restarts in %v\n", n.name, restartDelay)
		if sleep.For(ctx, restartDelay) != nil {
			return nil
		}
		c.printf("%s is restarting\n", n.name)
	}
}

func (c *cluster) runProcess(ctx context.Context, n *node) error {
	log, err := os.OpenFile(n.logFile(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }()
	forward, err := freeAddr()
	if err != nil {
		return err
	}
	n.forwardAddr.Store(forward)
	cmd := exec.CommandContext(ctx, c.o.Program,
		"--cluster", clusterName, "--node", n.name, "--data", n.dir,
		"--peers", c.list(func(p *node) string { return p.name + "=" + p.peerAddr }), "--insecure",
		"--failover-mode", "automatic", "--client-forward", "on", "--client-tcp", n.clientAddr,
		"--client-replicated-users",
		"--client-forward-listen", forward.String(), "--sentinel-listen", n.sentinelAddr, "--admin-http", n.httpAddr)
	// The environment may name the configuration, sockets or archive of a real cluster.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool {
		return strings.HasPrefix(v, "REPLD_")
	})
	cmd.Stdout, cmd.Stderr = log, log
	// In its own process group, a node does not get Ctrl-C as a second signal.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	platform.SignalOnParentExit(cmd.SysProcAttr, syscall.SIGKILL)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = stopTimeout
	runtime.LockOSThread() // for SignalOnParentExit, the parent is this thread
	defer runtime.UnlockOSThread()
	return cmd.Run()
}

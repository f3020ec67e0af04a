package harness

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/netns"
	"repld/test/support/proc"
)

const (
	startLimit    = 20 * time.Second
	stopLimit     = time.Minute
	statusTimeout = 5 * time.Second
)

// Node is one node of a cluster. A caller that writes the configuration may change the paths and
// addresses before it does.
type Node struct {
	Name    string
	Witness bool
	Joined  bool        // added by [Cluster.Add]; the cluster supplies its failover settings
	Machine *netns.Host // nil unless the network is Namespaces

	Dir        string // data
	ConfigFile string
	Log        string
	Socket     string // clients

	Host         string // IP address
	Addr         string // peers
	TCP          string // clients; "" for none
	ForwardAddr  string // client.forward_listen; "" for none
	SentinelAddr string // "" for none

	Repld   string   // the binary for the next start
	Env     []string // additional environment for the next start
	Wrapper []string // a command that the next start runs with that of repld as further arguments
	Group   string   // the group that admin requests address; "" for the default

	cluster  *Cluster
	instance *instance
}

// instance is the part of a node that the copies made by [Node.ForGroup] share.
type instance struct {
	adminSocket string
	admin       *admin.Client
	process     atomic.Pointer[proc.Process] // of the last start
}

func newInstance(adminSocket string) *instance {
	return &instance{adminSocket: adminSocket, admin: admin.NewClient(adminSocket)}
}

// ForGroup returns a copy of n that has the same process, and whose admin requests address a group.
func (n *Node) ForGroup(group string) *Node {
	view := *n
	view.Group = group
	return &view
}

func (n *Node) hostPort(port int) string { return net.JoinHostPort(n.Host, strconv.Itoa(port)) }

// describe adds the node and the action to an error. It returns nil for nil.
func (n *Node) describe(action string, err error) error {
	if err != nil {
		err = fmt.Errorf("%s of node %s: %w", action, n.Name, err)
	}
	return err
}

// Command returns a command that runs on the node's machine.
func (n *Node) Command(program string, args ...string) *exec.Cmd {
	if n.Machine != nil {
		return n.Machine.Command(program, args...)
	}
	return exec.Command(program, args...)
}

// Launch starts the process, and does not wait until it answers.
func (n *Node) Launch() error {
	if n.Alive() {
		return fmt.Errorf("node %s is already running", n.Name)
	}
	args := slices.Concat(n.Wrapper, []string{n.Repld, "--config", n.ConfigFile})
	cmd := n.Command(args[0], args[1:]...)
	cmd.Env = append(os.Environ(), n.Env...)
	p, err := proc.Start(cmd, n.Log)
	if err == nil {
		n.instance.process.Store(p)
	}
	return n.describe("start", err)
}

// Start starts the process and waits until its admin API answers.
func (n *Node) Start(ctx context.Context) error {
	if err := n.Launch(); err != nil {
		return err
	}
	return n.WaitReady(ctx)
}

// WaitReady waits until the admin API answers. It fails at once if the process exits.
func (n *Node) WaitReady(ctx context.Context) error {
	return n.describe("start", Until(ctx, startLimit, func() error {
		if p := n.Process(); p != nil && !p.Alive() {
			return p.Check()
		}
		if len(n.cluster.Groups) > 1 { // the node may run none of them
			_, err := n.placement(ctx)
			return err
		}
		_, err := n.Status(ctx)
		return err
	}))
}

// Process returns the process of the last start, or nil before the first.
func (n *Node) Process() *proc.Process { return n.instance.process.Load() }

// Alive reports whether the process runs. A frozen process does.
func (n *Node) Alive() bool { return n.Process().Alive() }

// Stop ends the process with SIGTERM, and requires exit code 0.
func (n *Node) Stop() error { return n.describe("stop", n.Process().Stop(syscall.SIGTERM, stopLimit)) }

// Kill ends the process with SIGKILL. It is an error if the process had exited before.
func (n *Node) Kill() error {
	if n.Process().Kill() {
		return nil
	}
	return n.describe("kill", n.Process().Check())
}

// Restart stops the node gracefully and starts it again.
func (n *Node) Restart(ctx context.Context) error {
	if err := n.Stop(); err != nil {
		return err
	}
	return n.Start(ctx)
}

// Freeze stops the process with SIGSTOP until [Node.Resume].
func (n *Node) Freeze() error { return n.describe("freeze", n.Process().Freeze()) }

// Resume continues a frozen process.
func (n *Node) Resume() error { return n.describe("resume", n.Process().Resume()) }

// AdminSocket returns the path of the admin API's socket.
func (n *Node) AdminSocket() string { return n.instance.adminSocket }

// Admin returns a client of the admin API. [Cluster.Close] closes it.
func (n *Node) Admin() *admin.Client {
	if n.Group == "" {
		return n.instance.admin
	}
	return n.instance.admin.ForGroup(n.Group)
}

// Status returns the node's own status.
func (n *Node) Status(ctx context.Context) (admin.NodeStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	status, err := n.Admin().Status(ctx, true)
	if err != nil {
		return admin.NodeStatus{}, err
	}
	if len(status.Nodes) != 1 {
		return admin.NodeStatus{}, fmt.Errorf("local status has %d rows", len(status.Nodes))
	}
	return status.Nodes[0], nil
}

// Replctl runs a command against this node, and returns its output.
func (n *Node) Replctl(ctx context.Context, args ...string) (string, error) {
	return n.cluster.Replctl(ctx, append([]string{"--socket", n.AdminSocket()}, args...)...)
}

// Replctl runs a command, and returns its output. The error of a failed command wraps an
// [exec.ExitError].
func (c *Cluster) Replctl(ctx context.Context, args ...string) (string, error) {
	replctl := filepath.Join(filepath.Dir(c.spec.Repld), "replctl")
	out, err := exec.CommandContext(ctx, replctl, args...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("replctl %s: %w\n%s", strings.Join(args, " "), cmp.Or(ctx.Err(), err), out)
	}
	return string(out), err
}

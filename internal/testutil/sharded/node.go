package sharded

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"repld/internal/operate/admin"
	"repld/internal/testutil/frozen"
)

// Node is one repld process.
type Node struct {
	Name, Host string
	Dir        string // holds its sockets, log and data

	c     *Cluster
	admin *admin.Client
	cmd   *exec.Cmd // nil while it is stopped
}

func (c *Cluster) declareNode() *Node {
	i := len(c.Nodes)
	n := &Node{c: c, Name: string(rune('a' + i)), Host: fmt.Sprint("127.0.0.", 2+i)}
	n.Dir = filepath.Join(c.Dir, n.Name)
	n.admin = admin.NewClient(n.adminSocket())
	c.must(os.Mkdir(n.Dir, 0o700))
	c.Nodes = append(c.Nodes, n)
	return n
}

func (n *Node) initArgument() string { return n.Name + "=" + n.Host }
func (n *Node) adminSocket() string  { return filepath.Join(n.Dir, "admin.sock") }
func (n *Node) configFile() string   { return n.c.initFile(n.Name, "repld.yml") }

// adaptConfig lets the node share a machine with others, and fail over many times a minute.
func (n *Node) adaptConfig() {
	text := strings.NewReplacer(
		"/var/lib/repld", filepath.Join(n.Dir, "data"),
		"/run/repld", n.Dir,
		"127.0.0.1:7680", "",
		"mode: automatic", "mode: automatic, backoff: 0s",
	).Replace(n.c.readFile(n.configFile()))
	if _, isTest := n.c.t.(*testing.T); isTest { // tests also share a busy disk
		text += "disk: {reserve: 0}\nwal: {segment_size: 4MiB}\nlimits: {stall: 30s}\n"
	}
	if suspect := n.c.spec.Suspect; suspect > 0 && strings.Contains(text, "\npeers:") {
		text += fmt.Sprintf("heartbeat: {suspect: %s}\n", suspect)
	}
	n.c.must(os.WriteFile(n.configFile(), []byte(text), 0o600))
}

// Start starts the process. It does not wait until the node is ready.
func (n *Node) Start() {
	n.c.t.Helper()
	log, err := os.OpenFile(filepath.Join(n.Dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	n.c.must(err)
	defer func() { _ = log.Close() }()
	cmd := exec.Command(filepath.Join(n.c.spec.Bin, "repld"), "--config", n.configFile())
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	n.c.must(cmd.Start())
	n.cmd = cmd
}

// Kill ends the process with SIGKILL. The test fails if the process had exited unexpectedly.
func (n *Node) Kill() {
	n.c.t.Helper()
	_ = n.cmd.Process.Kill()
	if err := n.cmd.Wait(); n.cmd.ProcessState.Exited() {
		n.c.t.Errorf("node %s exited unexpectedly: %v", n.Name, err)
	}
	n.cmd = nil
}

// Pause stops the process until Resume.
func (n *Node) Pause() {
	n.c.must(n.cmd.Process.Signal(syscall.SIGSTOP))
	n.c.must(frozen.Wait(n.PID(), Limit))
}

// Resume continues a paused process.
func (n *Node) Resume() { n.c.must(n.cmd.Process.Signal(syscall.SIGCONT)) }

// PID returns the ID of the running process.
func (n *Node) PID() int { return n.cmd.Process.Pid }

// Replctl runs a command on this node and returns its output. Any goroutine may call it.
func (n *Node) Replctl(args ...string) (string, error) {
	return n.c.replctl(append([]string{"--socket", n.adminSocket()}, args...)...)
}

// checkPlacement returns nil if this node sees all groups serving and all nodes online.
func (n *Node) checkPlacement(ctx context.Context) error {
	if len(n.c.Groups) == 1 {
		return nil
	}
	p, err := n.admin.Placement(ctx)
	if err != nil {
		return err
	}
	for _, g := range p.Groups {
		if !g.Open || g.State != admin.SlotsServing {
			return fmt.Errorf("node %s reports a group that does not serve: %+v", n.Name, g)
		}
	}
	for _, other := range n.c.Nodes {
		if seen, _ := p.FindNode(other.Name); !seen.Online {
			return fmt.Errorf("node %s does not reach %s: %s", n.Name, other.Name, seen.Error)
		}
	}
	return nil
}

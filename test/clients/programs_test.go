//go:build e2e

package clients

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
	"repld/test/support/testenv"
)

// interpreter is Debian's Python, which has Debian's packages.
const interpreter = "/usr/bin/python3"

// programs are built once for all tests: the JavaScript clients pinned in js/package-lock.json, and
// the Go program in tools/bench/clients. The latter is a separate module, so that repld does not
// depend on its client libraries.
var programs struct {
	dir        string // set by TestMain
	js, golang buildOnce
}

type buildOnce struct {
	sync.Once
	err error
}

// reportMissing reports a client that is not installed in a subtest, so that the other clients
// still run.
func reportMissing(t *testing.T, format string, args ...any) {
	t.Helper()
	t.Run("missing client", func(t *testing.T) { testenv.Missing(t, "clients", format, args...) })
}

// installed reports whether a command succeeds. If it does not, the client is skipped.
func installed(t *testing.T, program string, args ...string) bool {
	t.Helper()
	err := runQuietly(exec.Command(program, args...))
	if err != nil {
		reportMissing(t, "%v", err)
	}
	return err == nil
}

// npm returns the command line for a program in js/, or nil if npm is missing.
func npm(t *testing.T, file string, args ...string) []string {
	t.Helper()
	dir, js := filepath.Join(programs.dir, "js"), &programs.js
	js.Do(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
		defer cancel()
		cmd := exec.CommandContext(ctx, "npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund", "--prefer-offline")
		cmd.Dir = dir
		if js.err = os.CopyFS(dir, os.DirFS("js")); js.err == nil {
			js.err = runQuietly(cmd)
		}
	})
	if js.err != nil {
		reportMissing(t, "clients in JavaScript: %v", js.err)
		return nil
	}
	return append([]string{"node", filepath.Join(dir, file)}, args...)
}

// golang returns the command line of the Go program for a library, or nil if its modules are
// missing.
func golang(t *testing.T, library string) []string {
	t.Helper()
	path, program := filepath.Join(programs.dir, "clients"), &programs.golang
	program.Do(func() {
		program.err = runQuietly(exec.Command("go", "build", "-C", "../../tools/bench", "-o", path, "./clients"))
	})
	if program.err != nil {
		reportMissing(t, "clients in Go: %v", program.err)
		return nil
	}
	return []string{path, library}
}

// runQuietly runs a command whose output matters only if it fails.
func runQuietly(cmd *exec.Cmd) error {
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%v: %w\n%s", cmd.Args, err, out)
	}
	return nil
}

// startProgram starts a client, passes its stdout to read and saves its stderr in dir. The stop
// function closes stdin, sends SIGTERM and waits for the exit.
func startProgram(t *testing.T, dir, name string, argv []string, read func(io.Reader)) (in io.Writer, stop func()) {
	t.Helper()
	notes, err := os.Create(filepath.Join(dir, name+".txt"))
	if err != nil {
		t.Fatal(err)
	}
	defer notes.Close()
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Stderr = notes
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	pipe, err := cmd.StdinPipe()
	out, err2 := cmd.StdoutPipe()
	if err := errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		read(out)
	}()
	stop = sync.OnceFunc(func() {
		_ = pipe.Close()
		_ = cmd.Process.Signal(syscall.SIGTERM) // an error means that it has ended
		late := time.AfterFunc(20*time.Second, func() { _ = cmd.Process.Kill() })
		defer late.Stop()
		<-done
		_ = cmd.Wait() // only the program's output is checked
	})
	t.Cleanup(stop)
	return pipe, stop
}

// setCredentials makes the programs that are started from now on log in as a user.
func setCredentials(t *testing.T, user harness.User) {
	t.Setenv("REDIS_USERNAME", user.Name)
	t.Setenv("REDIS_PASSWORD", user.Password)
	t.Setenv("REDIS_CA", user.CA)
	t.Setenv("REDIS_CERT", user.Cert)
	t.Setenv("REDIS_KEY", user.Key)
}

// startForwardingCluster starts a cluster with automatic failover. Applications can use the socket
// of home whether that node is a standby or the active.
func startForwardingCluster(t *testing.T) (c *cluster.Cluster, home *cluster.Node) {
	t.Helper()
	c = cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a", "b", "c"), K: 1, Automatic: true, Forward: true, Failover: "  backoff: 0s\n"})
	active, _ := c.WaitActive(0, limit)
	return c, c.Others(active.Name)[0]
}

// overFailovers calls progress at the start, after each SIGKILL of the active and after each
// switchover. It never kills home, the node that applications connect to, which may be nil.
func overFailovers(t *testing.T, c *cluster.Cluster, home *cluster.Node, progress func(after string)) {
	t.Helper()
	progress("the start")
	for range rounds() {
		dead, s := c.WaitActive(0, limit)
		if dead == home {
			switchover(t, home, c.Others(home.Name)[0])
			dead, s = c.WaitActive(s.Epoch, limit)
		}
		for _, n := range c.Others(dead.Name) {
			n.WaitCaughtUp(dead, limit)
		}
		dead.Kill()
		active, _ := c.WaitActive(s.Epoch, limit, dead.Name)
		progress("a kill of the active")
		dead.Start()
		dead.WaitCaughtUp(active, limit)
		switchover(t, active, dead)
		progress("a switchover")
	}
}

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"repld/internal/testutil/freeport"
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
	port, err := freePort()
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	addr := fmt.Sprintf("127.0.0.1:%d", port)
	config := filepath.Join(dir, "repld.yml")
	users := ""
	if unit == aclUnit {
		users = ", acl_file: users.acl"
		if err := prepareACL(sources, dir); err != nil {
			return nil, errors.Join(err, os.RemoveAll(dir))
		}
	}
	text := fmt.Sprintf("cluster: suite\nnode: a\ndata: %s/data\nclient: {tcp: %q, redis_version: %s%s}\nstate: {cache: 64MiB}\n", dir, addr, version, users)
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	logFile, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	node := exec.CommandContext(ctx, filepath.Join(o.bin, "repld"), "--config", config)
	node.Stdout, node.Stderr = logFile, logFile
	node.Cancel = func() error { return node.Process.Signal(syscall.SIGTERM) }
	node.WaitDelay = startTimeout
	stop := func() string {
		if node.Process != nil {
			_ = node.Process.Signal(syscall.SIGTERM) // if it has already exited, its log says why
			_ = node.Wait()
		}
		text, _ := os.ReadFile(logFile.Name())
		_ = errors.Join(logFile.Close(), os.RemoveAll(dir))
		return string(text)
	}
	if err := node.Start(); err != nil {
		stop()
		return nil, err
	}
	for deadline := time.Now().Add(startTimeout); ; time.Sleep(50 * time.Millisecond) {
		c, err := net.Dial("tcp", addr)
		if err == nil {
			return &testNode{port, node.Process.Pid, dir, stop}, c.Close()
		}
		if time.Now().After(deadline) || ctx.Err() != nil {
			return nil, fmt.Errorf("the node does not answer: %w\n%s", err, stop())
		}
	}
}

func freePort() (int, error) {
	l, err := freeport.Listen()
	if err != nil {
		return 0, err
	}
	return l.Addr().(*net.TCPAddr).Port, l.Close()
}

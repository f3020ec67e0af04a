// Package proctest is the interface of tests to package proc: an error fails the test, and the
// process ends with it.
package proctest

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"repld/test/support/proc"
	"repld/test/support/proc/redisproc"
	"repld/test/support/testenv"
)

const (
	startLimit = time.Minute
	// shownLogBytes is how much of the end of a log a failed test prints.
	shownLogBytes = 20_000
)

// Start runs cmd until the test ends, and then kills it. If the test has failed, the end of the
// process's output is printed.
func Start(t testing.TB, cmd *exec.Cmd) *proc.Process {
	t.Helper()
	p, err := proc.Start(cmd, filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		p.Kill()
		if !t.Failed() {
			return
		}
		log := p.Output()
		if log != "" {
			testenv.Notef(t, "output of %s:\n%s", cmd, log[max(0, len(log)-shownLogBytes):])
		}
		// A timeout that a crash has caused must not be retried.
		if line := testenv.Crash.FindString(log); line != "" {
			t.Errorf("%s: %s", cmd, line)
		}
	})
	return p
}

// Redis starts a redis-server binary of any version, without persistence and without a TCP port
// unless the options give one. It returns the path of its socket once that accepts connections.
func Redis(t testing.TB, program string, options ...string) (socket string) {
	t.Helper()
	dir, err := os.MkdirTemp("", "redis") // t.TempDir may be too long for a socket's path
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	socket = filepath.Join(dir, "redis.sock")
	RedisServer(t, program, redisproc.Server{Dir: dir, Socket: socket, Options: options})
	return socket
}

// RedisServer starts a redis-server binary, and waits until it accepts connections.
func RedisServer(t testing.TB, program string, s redisproc.Server) *proc.Process {
	t.Helper()
	network, addr := "unix", s.Socket
	if addr == "" {
		network, addr = "tcp", s.Addr
	}
	p := Start(t, exec.Command(program, s.Args()...))
	for deadline := time.Now().Add(startLimit); ; {
		conn, err := net.Dial(network, addr)
		if err == nil {
			_ = conn.Close()
			return p
		}
		if p.Wait(time.Millisecond) == nil || time.Now().After(deadline) {
			testenv.SetupFailed(t, "%s does not answer: %v", program, err)
		}
	}
}

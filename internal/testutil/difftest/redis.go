package difftest

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"repld/internal/testutil/testenv"
)

// RedisVersion is the version that a server must emulate to be compared with Redis.
const RedisVersion = "7.0.15"

// Dial opens a connection to a server.
type Dial func() (net.Conn, error)

// Redis starts a redis-server without persistence on a unix socket for the duration of the test. If
// the program is missing, the test fails when CI is set and is skipped otherwise.
func Redis(t testing.TB) Dial {
	t.Helper()
	program, err := exec.LookPath("redis-server")
	if err != nil {
		testenv.Missing(t, "redis-server", "apt-get install redis-server (7.0)")
	}
	return Start(t, program)
}

// Start is like Redis, but runs the given redis-server binary, which may be of any version.
func Start(t testing.TB, program string, options ...string) Dial {
	t.Helper()
	dir, err := os.MkdirTemp("", "difftest") // t.TempDir may be too long for a socket's path
	if err != nil {
		t.Fatal(err)
	}
	socket := filepath.Join(dir, "redis.sock")
	cmd := exec.Command(program, "--port", "0", "--unixsocket", socket, "--save", "", "--dir", dir)
	cmd.Args = append(cmd.Args, options...)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // it holds nothing worth keeping
		_ = cmd.Wait()
		_ = os.RemoveAll(dir)
	})
	dial := func() (net.Conn, error) { return net.DialTimeout("unix", socket, time.Second) }
	if err := waitFor(dial); err != nil {
		testenv.SetupFailed(t, "redis-server does not answer: %v", err)
	}
	return dial
}

func waitFor(dial Dial) error {
	deadline := time.Now().Add(10 * time.Second)
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for {
		conn, err := dial()
		if err == nil {
			return conn.Close()
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("after 10 s: %w", err)
		}
		<-tick.C
	}
}

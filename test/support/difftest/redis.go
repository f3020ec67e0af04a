package difftest

import (
	"fmt"
	"net"
	"os/exec"
	"strconv"
	"testing"
	"time"

	"repld/test/support/freeport"
	"repld/test/support/proc/proctest"
	"repld/test/support/testenv"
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

// RedisCluster is like Redis, but starts a Redis Cluster of one node that owns all slots.
func RedisCluster(t testing.TB) Dial {
	t.Helper()
	bus, err := freeport.Range(1)
	if err != nil {
		testenv.SetupFailed(t, "%v", err)
	}
	dial := Start(t, testenv.Program(t, "redis-server"), "--cluster-enabled", "yes", "--bind", "127.0.0.1",
		"--cluster-port", strconv.Itoa(bus), "--cluster-announce-ip", "a", "--cluster-announce-port", "7000")
	c, err := open(dial)
	if err != nil {
		t.Fatal(err)
	}
	defer c.close()
	if _, err := c.ask("cluster", "addslotsrange", "0", "16383"); err != nil {
		t.Fatal(err)
	}
	if err := await(func() (bool, error) {
		r, err := c.ask("get", "a")
		return r.Kind != '-', err
	}); err != nil {
		testenv.SetupFailed(t, "redis-server does not serve its slots: %v", err)
	}
	return dial
}

// Start is like Redis, but runs the given redis-server binary, which may be of any version.
func Start(t testing.TB, program string, options ...string) Dial {
	t.Helper()
	socket := proctest.Redis(t, program, options...)
	return func() (net.Conn, error) { return net.DialTimeout("unix", socket, time.Second) }
}

// await polls until ok returns true or an error, for at most replyTimeout.
func await(ok func() (bool, error)) error {
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(replyTimeout); time.Now().Before(deadline); <-tick.C {
		if done, err := ok(); done || err != nil {
			return err
		}
	}
	return fmt.Errorf("not within %s", replyTimeout)
}

//go:build e2e

package clients

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9"

	"repld/internal/operate/devcluster"
	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
	"repld/test/support/freeport"
	"repld/test/support/proc"
	"repld/test/support/testenv"
)

// valkey-glide has no Sentinel support, connects only to a node that calls itself a master, and
// loads its scripts with SCRIPT LOAD.

// TestGlideOnDevCluster runs valkey-glide on the port of repld dev, over a kill of the active.
func TestGlideOnDevCluster(t *testing.T) {
	program := npm(t, "glide.cjs")
	if program == nil {
		return
	}
	dev := startDevCluster(t)
	reader := redis.NewClient(&redis.Options{Addr: dev.addr, ReadTimeout: limit})
	defer reader.Close()
	checkGlide(t, program, dev.dir, dev.addr, reader, func(progress func(after string)) {
		progress("the start")
		killed := dev.activePID(t, 0)
		cluster.Must(t, syscall.Kill(killed, syscall.SIGKILL))
		dev.activePID(t, killed)
		progress("a kill of the active")
	})
	cluster.Must(t, reader.JSONSet(t.Context(), "doc", "$", "{}").Err()) // repld dev enables JSON
}

// TestGlideOnForwardListener runs valkey-glide on a standby's client.forward_listen, with the TLS
// and the user of replctl init. Client certificates are off, because its Node.js API has none.
//
// Faults: P1 (SIGKILL of the active under valkey-glide)
func TestGlideOnForwardListener(t *testing.T) {
	program := npm(t, "glide.cjs")
	if program == nil {
		return
	}
	c := cluster.Initialized(t, harness.Spec{Init: harness.Init{
		ForwardListener: true,
		Settings: func(*harness.Node) harness.Settings {
			return harness.Settings{"client.tls_ca": "", "heartbeat.suspect": cluster.LenientSuspect.String()}
		},
	}})
	active, _ := c.WaitActive(0, limit)
	home := c.Others(active.Name)[0]
	setCredentials(t, c.User("app"))
	checkGlide(t, program, c.Dir, home.ForwardAddr, home.Redis(), func(progress func(after string)) {
		overFailovers(t, c, home, progress)
	})
}

// checkGlide runs the program during faults, and checks that no acknowledged increment is lost.
func checkGlide(
	t *testing.T, program []string, dir, addr string, reader *redis.Client, faults func(progress func(after string)),
) {
	const name = "valkey-glide"
	all := counters{name: new(counter)}
	_, stop := startProgram(t, dir, name, append(program, "-", name, addr), all[name].read)
	faults(func(after string) { all.progress(t, after) })
	stop()
	acked := all.report(t)[name]
	var got int64
	cluster.Until(t, limit, func() (err error) {
		got, err = reader.Get(t.Context(), name).Int64()
		return err
	})
	if got < acked {
		t.Errorf("%d increments were acknowledged, but the counter is %d", acked, got)
	}
}

// devCluster is a running repld dev.
type devCluster struct {
	dir, addr string
	process   *proc.Process
}

// startDevCluster starts repld dev, and waits until it is ready.
func startDevCluster(t *testing.T) devCluster {
	t.Helper()
	port, err := freeport.Range(1 + devcluster.ExtraPorts)
	if err != nil {
		testenv.SetupFailed(t, "find free ports: %v", err)
	}
	dev := devCluster{addr: fmt.Sprint("127.0.0.1:", port)}
	dev.dir, err = os.MkdirTemp("", "dev") // t.TempDir can be too long for a socket's path
	cluster.Must(t, err)
	cmd := exec.Command(cluster.Binary(t, "repld"), "dev", "--port", strconv.Itoa(port), "--data", dev.file("data"))
	dev.process, err = proc.Start(cmd, dev.file("log"))
	cluster.Must(t, err)
	t.Cleanup(func() {
		if err := dev.process.Stop(syscall.SIGTERM, limit); err != nil {
			t.Error(err)
		}
		if t.Failed() {
			testenv.Notef(t, "cluster kept in %s", dev.dir)
			return
		}
		cluster.Must(t, os.RemoveAll(dev.dir))
	})
	dev.activePID(t, 0)
	return dev
}

func (dev devCluster) file(name string) string { return filepath.Join(dev.dir, name) }

// activePID waits until the active is another process than previous, and returns its ID.
func (dev devCluster) activePID(t *testing.T, previous int) (pid int) {
	t.Helper()
	cluster.Until(t, limit, func() error {
		if err := dev.process.Check(); err != nil {
			return err
		}
		text, err := os.ReadFile(dev.file("data/active.pid"))
		if err != nil {
			return err
		}
		if pid, err = strconv.Atoi(strings.TrimSpace(string(text))); err == nil && pid == previous {
			err = fmt.Errorf("process %d is still the active", pid)
		}
		return err
	})
	return pid
}

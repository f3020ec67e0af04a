//go:build e2e

package e2e

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/datadir"
	"repld/test/support/cluster"
	"repld/test/support/proc"
	"repld/test/support/proc/proctest"
)

// sharedWitness is a process of `repld witness`.
type sharedWitness struct {
	t       testing.TB
	dir     string
	process *proc.Process
	stopped bool
}

func newSharedWitness(t testing.TB) *sharedWitness { return &sharedWitness{t: t, dir: t.TempDir()} }

func (w *sharedWitness) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *sharedWitness) file(c *cluster.Cluster) string {
	return filepath.Join(w.dir, filepath.Base(c.Dir)+".yml")
}

// adoptCluster starts a cluster and moves its witness into the shared process.
func (w *sharedWitness) adoptCluster(spec cluster.Spec) *cluster.Cluster {
	c := cluster.Processes(w.t, spec)
	own := c.Node("w")
	own.Stop()
	w.must(os.Symlink(own.Config(), w.file(c)))
	if w.process == nil {
		w.process = proctest.Start(w.t, exec.Command(cluster.Binary(w.t, "repld"), "witness", w.dir))
	} else {
		w.must(w.process.Signal(syscall.SIGHUP))
	}
	w.t.Cleanup(func() { // runs before any cluster directory is removed
		if !w.stopped {
			w.stopped = true
			w.must(w.process.Stop(syscall.SIGTERM, waitLong))
		}
	})
	c.WaitMeshed()
	return c
}

// TestSharedWitness checks that one witness process serves failovers in two clusters that have the
// same names but different CAs. An invalid file affects no other witness, and removing a file stops
// only its witness.
func TestSharedWitness(t *testing.T) {
	t.Parallel()
	w := newSharedWitness(t)
	w.must(os.WriteFile(filepath.Join(w.dir, "broken.yml"), []byte("role: [witness"), 0o600))
	for _, c := range []*cluster.Cluster{w.adoptCluster(pairAndWitness()), w.adoptCluster(pairAndWitness())} {
		waitHealthy(t, c.Node("w"))
		active, status := c.WaitActive(0, time.Minute)
		active.Kill()
		next, _ := c.WaitActive(status.Epoch, time.Minute)
		write(t, next, "afterwards")
		w.must(errors.Join(os.Remove(w.file(c)), w.process.Signal(syscall.SIGHUP)))
		cluster.Until(t, time.Minute, func() error {
			if _, err := c.Node("w").Status(); err == nil {
				return errors.New("the witness still answers")
			}
			return nil
		})
	}
}

// TestSharedWitnessReopens checks that SIGHUP reopens a witness that was removed from its cluster.
func TestSharedWitnessReopens(t *testing.T) {
	t.Parallel()
	w := newSharedWitness(t)
	c := w.adoptCluster(pairAndWitness())
	active, _ := activeAndStandby(c)
	waitHealthy(t, active)
	expectReplctl(t, active, "has left", "node", "remove", "w", "--without-failover")
	wipeAndReopen(t, c.Node("w"), func() error { return w.process.Signal(syscall.SIGHUP) })
	expectReplctl(t, active, "is a member", "node", "add", "w")
}

// wipeAndReopen empties the directory of a removed node whose process is still running, and makes
// the process reopen it.
func wipeAndReopen(t *testing.T, n *cluster.Node, hangUp func() error) {
	t.Helper()
	cluster.Until(t, time.Minute, func() error {
		lock, err := datadir.Lock(vfs.Default, n.Dir)
		if err != nil {
			return err
		}
		return errors.Join(lock.Close(), os.RemoveAll(n.Dir))
	})
	cluster.Until(t, time.Minute, func() error {
		_, err := n.Status()
		return errors.Join(err, hangUp())
	})
}

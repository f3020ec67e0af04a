package test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"repld/test/cluster"
)

// sharedWitness is a process of `repld witness`.
type sharedWitness struct {
	t   testing.TB
	dir string
	cmd *exec.Cmd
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

// takeOver starts a cluster, and has its witness move into this process.
func (w *sharedWitness) takeOver(spec cluster.Spec) *cluster.Cluster {
	c := cluster.Processes(w.t, spec)
	own := c.Node("w")
	own.Stop()
	w.must(os.Symlink(own.Config(), w.file(c)))
	if w.cmd == nil {
		w.cmd = exec.Command(cluster.Binary(w.t, "repld"), "witness", w.dir)
		w.must(w.cmd.Start())
	} else {
		w.must(w.cmd.Process.Signal(syscall.SIGHUP))
	}
	w.t.Cleanup(func() { // before the directories of any cluster go
		if w.cmd.ProcessState == nil {
			w.must(errors.Join(w.cmd.Process.Signal(syscall.SIGTERM), w.cmd.Wait()))
		}
	})
	c.WaitMeshed()
	return c
}

// TestSharedWitness: two clusters with the same names and other authorities fail over by one process. A wrong file is in nobody's way, and one that is taken away stops its witness alone.
func TestSharedWitness(t *testing.T) {
	w := newSharedWitness(t)
	w.must(os.WriteFile(filepath.Join(w.dir, "broken.yml"), []byte("role: [witness"), 0o600))
	for _, c := range []*cluster.Cluster{w.takeOver(pairAndWitness()), w.takeOver(pairAndWitness())} {
		healthy(t, c.Node("w"))
		active, status := c.WaitActive(0, time.Minute)
		active.Kill()
		next, _ := c.WaitActive(status.Epoch, time.Minute)
		write(t, next, "afterwards")
		w.must(errors.Join(os.Remove(w.file(c)), w.cmd.Process.Signal(syscall.SIGHUP)))
		cluster.Until(t, time.Minute, func() error {
			if _, err := c.Node("w").Status(); err == nil {
				return errors.New("the witness still answers")
			}
			return nil
		})
	}
}

//go:build e2e

package e2e

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
	"repld/test/support/testenv"
)

// The messages lead from a first restore that has taken the wrong match to all the data.
func TestSecondRestoreTakesLaterMatch(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	c := newUndoCluster(t, harness.Spec{Nodes: harness.Hot("a")}, nil)
	n := c.active()
	c.do("SET", "scratch", 1)
	c.do("FLUSHALL")
	c.do("SET", "real", 1)
	const restore = "replctl restore --in-place --before CLEAR --force"
	again := restore + " --since " + time.Now().UTC().Format(time.RFC3339Nano)
	c.do("FLUSHALL")
	c.do("SET", "later", 1)
	c.awaitArchived(n.Node)
	c.find(c.shell(n, restore, 0), "skips ALL matches")
	c.find(c.shell(n, "replctl log grep real", 0), "add --generation 1")

	generation := c.find(c.shell(n, again, 2), ` --generation \d+`)
	c.find(c.shell(n, again+generation, 5), "add --plan")
	planned := c.find(c.shell(n, again+generation+" --plan", 0), printedRestore)
	list := c.find(c.shell(n, planned, 0), "replctl salvage list")
	oldest := c.find(c.shell(n, list, 0), `\n(\S+)`)
	c.awaitStatus(n.Node, "backed up the restored history", func(s admin.NodeStatus) bool {
		return admin.ValueOrZero(s.Archive).Backup.LSN > 0 // until then, generation 1 is needed
	})
	c.find(c.shell(n, "replctl backup delete --generation 1 --plan", 0), oldest)
	c.shell(n, "replctl salvage apply "+oldest, 0)
	c.expect("2", "EXISTS", "real", "later")
	c.find(c.shell(n, "replctl backup delete --generation 1", 0), "^WARNING: .* salvage of .*"+oldest)
}

// If the archive's copy of the undone writes is damaged, the restore saves the node's.
func TestRestoreQuarantinesWhatArchiveHasLost(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	c := newUndoCluster(t, harness.Spec{Nodes: harness.Hot("a")}, nil)
	n := c.active()
	for _, key := range []string{"kept", "mistake", "later"} {
		c.do("SET", key, 1)
		c.awaitArchived(n.Node)
	}
	chunks, err := filepath.Glob(strings.TrimPrefix(c.ArchiveURL(), "file://") + "/*/default/log/*")
	cluster.Must(t, errors.Join(err, os.WriteFile(chunks[len(chunks)-1], []byte("damaged"), 0o600)))
	out := c.shell(n, "replctl restore --in-place --before 'SET mistake' --force", 0)
	c.shell(n, c.find(out, printedSalvage), 0)
	c.expect("2", "EXISTS", "kept", "mistake", "later")
}

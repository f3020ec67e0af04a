//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/group/restore/rules"
	"repld/test/support/cluster"
	"repld/test/support/testenv"
)

// startWithUnarchivedWrite returns a cluster whose key b is committed, but not in the archive.
func startWithUnarchivedWrite(t *testing.T) *twoShards {
	s := newTwoShards(t)
	s.startAll()
	s.await("b", 0, "slots status", "")
	s.ctl("b", 0, "backup create --group g1")
	cluster.Must(t, s.client().Set(t.Context(), "b", "b", 0).Err())
	return s
}

// restoreG1 runs a restore in place, checks its exit code and a part of its output, and returns
// that.
func (s *twoShards) restoreG1(node string, code int, flags, text string) string {
	s.t.Helper()
	config := s.file(node, "repld.yml")
	out, err := s.try(node, code, "restore --in-place --group g1 "+flags, "--config", config)
	if err != nil || !strings.Contains(out, text) {
		s.t.Fatalf("want %q: %v\n%s", text, err, out)
	}
	return out
}

// R31: a seal outlasts a restart and a coordinator that has lost its disk. The remedy completes the
// copy from the log of another node.
func TestRestoreAfterLostCoordinator(t *testing.T) {
	t.Parallel()
	s := startWithUnarchivedWrite(t)
	s.kill("a", "b", "c")
	seal := rules.Seal{
		Attempt: "LOST", History: "LOST", Coordinator: "a", Addr: s.loadConfig("a").PeerAddr(),
	}
	for _, node := range []string{"b", "c"} {
		ledger := rules.Ledger{}.Seal(seal)
		cluster.Must(t, rules.WriteLedger(vfs.Default, s.file(node, "data/seals-g1"), ledger))
		s.start(node)
	}
	cluster.Must(t, os.RemoveAll(s.file("a", "data/group-g1")))
	s.start("a")
	s.await("a", 4, "slots status", "")
	s.await("a", 5, "restore --in-place --group g1 --latest --plan --config "+s.file("a", "repld.yml"),
		"--give-up a") // until a has heard of the others
	s.restoreG1("a", 5, "--latest --force", "--give-up a")
	s.restoreG1("a", 0, "--latest --give-up a", "1 key\n")
	s.checkKeys("b")
}

// R31: a copy serves after it was completed with the records of an epoch that the archive lacks.
func TestRestoreCompletesUnarchivedEpoch(t *testing.T) {
	t.Parallel()
	s := startWithUnarchivedWrite(t)
	archive := strings.TrimPrefix(s.loadConfig("a").Archive.URL, "file://") + "/shop/g1"
	earlier := filepath.Join(t.TempDir(), "g1")
	s.kill("a", "b", "c", "d")
	run(t, "cp", "--archive", archive, earlier)
	s.startAll()
	cluster.Until(t, time.Minute, func() error {
		return s.client().Set(t.Context(), "{b}later", "{b}later", 0).Err()
	})
	s.kill("a", "b", "c", "d")
	cluster.Must(t, errors.Join(os.RemoveAll(archive), os.Rename(earlier, archive)))
	for _, node := range []string{"a", "b", "c", "d"} {
		s.ctl(node, 0, "restore --whole-cluster --latest --force --group g1", s.file(node, "data"),
			"--config", s.file(node, "repld.yml"))
	}
	s.startAll()
	s.await("a", 0, "slots status", "")
	s.checkKeys("b", "{b}later")
}

// R31: a coordinator that has crashed before the commit aborts, and the group continues.
func TestCrashedRestoreIsAborted(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	s := startWithUnarchivedWrite(t)
	s.kill("a", "b", "c")
	seal := rules.Seal{
		Attempt: "CRASHED", History: "UNUSED", Coordinator: "a", Addr: s.loadConfig("a").PeerAddr(),
	}
	var empty rules.Ledger
	for node, ledger := range map[string]rules.Ledger{
		"a": empty.Begin(seal), "b": empty.Seal(seal), "c": empty.Seal(seal),
	} {
		cluster.Must(t, rules.WriteLedger(vfs.Default, s.file(node, "data/seals-g1"), ledger))
		s.start(node)
	}
	s.await("b", 0, "slots status", "")
	s.checkKeys("b")
}

// R9, R31: a restore counts the records that it gives up, and offers them to salvage. Members that
// it has given up learn of it from the archive alone.
func TestRestoreKeepsWhatItGivesUp(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	s := startWithUnarchivedWrite(t)
	target := "--to-time " + time.Now().UTC().Format(time.RFC3339Nano)
	cluster.Must(t, s.client().Set(t.Context(), "{b}later", "{b}later", 0).Err())
	s.restoreG1("a", 0, target+" --plan", "nothing was changed")
	s.kill("b", "c", "d")
	s.restoreG1("a", 3, target+" --force --alone", "gave up 1 record after")
	s.await("a", 0, "salvage list --group g1", "given up by a restore")
	s.await("a", 0, "backup check --group g1 --generation 2", "")
	s.kill("a")
	s.start("b")
	s.start("c")
	cluster.Until(t, time.Minute, func() error {
		if kept, err := os.ReadDir(s.file("b", "data/replaced/g1")); len(kept) != 1 {
			return fmt.Errorf("b has not moved its copy aside: %v", err)
		}
		return nil
	})
	s.start("a")
	s.await("b", 0, "slots status", "")
	s.checkKeys("b")
}

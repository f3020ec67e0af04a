//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/cluster"
	"repld/test/support/testenv"
)

// TestRestoreShard restores a running group with one command on a node that init --add has written,
// while a former member is down. It then goes back to the history that it has replaced.
func TestRestoreShard(t *testing.T) {
	t.Parallel()
	s := newTwoShards(t)
	s.startAll()
	s.await("d", 0, "slots status", "")
	set := func(value string) {
		t.Helper()
		if err := s.client().Set(t.Context(), "b", value, 0).Err(); err != nil {
			t.Fatal(err)
		}
	}
	set("b")
	out, err := s.try("b", 0, "status g1 -o json")
	var status admin.ClusterStatus
	if err != nil || json.Unmarshal([]byte(out), &status) != nil {
		t.Fatal(out, err)
	}
	good := max(status.Nodes[0].Committed, status.Nodes[1].Committed, status.Nodes[2].Committed)
	set("mistake")
	s.await("b", 0, "switchover a --group g1", "")
	s.ctl("b", 0, "group move g1 --from a --to d --drain 0s") // also completes the archive
	s.kill("b")
	s.seeds = []string{strings.Replace(s.seeds[0], "127.0.0.3", "127.0.0.5", 1)}

	restore := func(code int, flags string) {
		t.Helper()
		s.ctl("d", code, "restore --in-place --group g1 "+flags, "--config", s.file("d", "repld.yml"))
	}
	target := fmt.Sprint("--members a,d,c --to-lsn ", good)
	restore(5, target)
	restore(0, target+" --force")
	s.checkKeys("b")

	s.start("b")
	s.await("b", 0, "slots status", "a, c, d\n")
	s.await("b", 3, "status g1", "replctl salvage give-up g1/")
	if kept, err := os.ReadDir(s.file("d", "data/replaced/g1")); len(kept) != 1 {
		t.Errorf("the former copy on d: %v, %v", kept, err)
	}

	restore(5, "--latest --force")
	restore(0, "--latest --force --generation 1")
	if got, err := s.client().Get(t.Context(), "b").Result(); got != "mistake" {
		t.Errorf("after the return to the first history, GET b = %q, %v", got, err)
	}
	s.await("a", 0, "backup check --group g1 --generation 3", "")
	s.await("a", 0, "backup check --group g1 --generation 1", "")
	if kept, err := os.ReadDir(s.file("b", "data/replaced/g1")); len(kept) != 1 {
		t.Errorf("the former copy on b: %v, %v", kept, err)
	}

	// --force gives up no write from before the target, although the archive does not have it yet.
	set("not archived")
	restore(0, "--force --to-time "+time.Now().Add(time.Millisecond).UTC().Format(time.RFC3339Nano))
	if got, err := s.client().Get(t.Context(), "b").Result(); got != "not archived" {
		t.Errorf("after a restore to the present, GET b = %q, %v", got, err)
	}
}

// R1: a restored copy acknowledges nothing while it is the only one. A member that returns with its
// former copy sets that aside, and becomes the standby.
func TestRestoredShardWaitsForStandby(t *testing.T) {
	t.Parallel()
	s := newTwoShards(t, pairsAndWitnesses)
	s.startAll()
	s.await("b", 0, "slots status", "")
	if err := s.client().Set(t.Context(), "b", "b", 0).Err(); err != nil {
		t.Fatal(err)
	}
	s.await("b", 0, "switchover a --group g1", "")
	s.ctl("a", 0, "backup create --group g1")
	s.kill("a", "b", "c", "d")
	s.ctl("a", 0, "restore --in-place --latest --force --group g1", "--config", s.file("a", "repld.yml"), s.file("a", "data/group-g1"))
	s.start("a")
	s.start("c")
	s.await("a", 4, "slots status", "waits for its first standby")
	s.start("b")
	s.await("b", 0, "slots status", "a, b, c:witness\n")
	s.checkKeys("b")
}

// A shard that has left its configured nodes is started by none after it has lost its data.
func TestSlotsInitNamesRestoreOfMovedShard(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	s := newTwoShards(t, pairsAndWitnesses)
	s.startAll()
	s.await("b", 0, "slots status", "")
	cluster.Must(t, s.client().Set(t.Context(), "b", "b", 0).Err())
	s.ctl("b", 0, "group move g1 --from a --to d --drain 0s")
	s.ctl("d", 0, "group move g1 --from b --to a --drain 0s")
	s.ctl("d", 0, "backup create --group g1")
	s.kill("a", "c", "d")
	for _, node := range []string{"a", "c", "d"} {
		cluster.Must(t, os.RemoveAll(s.file(node, "data/group-g1")))
		s.start(node)
	}
	const remedy = "restore --in-place --group g1 --latest"
	s.await("d", 4, "slots init g1 --allow-data-loss", "run replctl "+remedy)
	s.restoreG1("d", 2, "--latest", "on another data node") // d has no settings left
	s.ctl("b", 0, remedy, "--config", s.file("b", "repld.yml"))
	s.checkKeys("b")
}

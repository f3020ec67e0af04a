//go:build e2e

package swarm

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/cluster"
	"repld/test/support/proc/proctest"
	"repld/test/support/testenv"
)

// No Redis with the JSON module is packaged, so documents take the routes of TestRoundTrip from
// repld to repld. LARGE stands for a document that is stored in chunks.
const (
	documentsBefore = `CONFIG SET json-enabled yes
		JSON.MSET small $ {"z":1,"a":[]} edited $ LARGE replaced $ LARGE shrunk $ LARGE timed $ LARGE moved $ LARGE
		JSON.MSET draft $ 1 live $ LARGE
		PEXPIREAT edited 4102444800000
		PEXPIREAT small 4102444800000`
	documentsAfter = `SET moment 1
		JSON.ARRAPPEND small $.a 1.5
		JSON.SET edited $.items[1000] LARGE
		JSON.DEL edited $.items[10:900]
		JSON.SET replaced $ [LARGE]
		JSON.CLEAR shrunk $.items
		PEXPIREAT timed 4102444800000
		COPY edited copied
		JSON.DEL live $.items[0]
		RENAME draft live
		RENAME moved renamed`
	documentKeys = "small replaced shrunk timed copied edited moved renamed draft live"
)

func (s *server) runLines(lines string) {
	s.t.Helper()
	items := make([]int, 4000)
	for i := range items {
		items[i] = i * i
	}
	large, _ := json.Marshal(map[string]any{"items": items})
	for line := range strings.Lines(lines) {
		if err, failed := s.do(0, strings.Fields(strings.ReplaceAll(line, "LARGE", string(large)))...).(error); failed {
			s.t.Fatalf("%s: %v", line, err)
		}
	}
}

// awaitDocuments waits until s has the same documents under the keys as other.
func (s *server) awaitDocuments(other *server, keys string) {
	s.t.Helper()
	cluster.Until(s.t, patience, func() error {
		for key := range strings.FieldsSeq(keys) {
			for _, command := range []string{"JSON.GET", "PEXPIRETIME", "TYPE"} {
				if got, want := text(s.do(0, command, key)), text(other.do(0, command, key)); got != want {
					return fmt.Errorf("%s %s: %.200s, want %.200s", command, key, got, want)
				}
			}
		}
		return nil
	})
}

// startEmpty starts a single node, and returns the flag with which replctl reaches it.
func startEmpty(t *testing.T) (s *server, flag string) {
	dir := shortDir(t)
	s = startSingle(t, dir, "")
	s.await("DEL", "nothing")
	return s, "--config=" + filepath.Join(dir, "repld.yml")
}

func requireText(t *testing.T, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) {
		t.Fatalf("%.2000s\nwant %q", got, want)
	}
}

func TestRoundTripOfDocuments(t *testing.T) {
	testenv.Long(t)
	const enable = "CONFIG SET json-enabled yes"
	r := &trip{archive: "file://" + shortDir(t)}
	r.Cluster = cluster.Processes(t, cluster.Spec{
		Nodes: append(cluster.Hot("a", "b"), cluster.NodeSpec{Name: "c", Delay: time.Hour}),
		K:     1, StandbyReads: true, Sentinel: true,
		ExtraConfig: func(*cluster.Node) string { return fmt.Sprintf("archive: {url: %q, interval: 100ms}", r.archive) },
	})
	a := r.Node("a")
	a.MustPromote()
	active := connect(t, a.Socket)
	active.runLines(documentsBefore)
	mustReplctl(t, r.on("a", "backup", "create")...)

	// A live import refuses a repld. The subtest "export and import" follows its advice.
	replica, onReplica := startEmpty(t)
	out, notes, _ := replctl(t, "import", "redis://"+a.TCP, onReplica)
	requireText(t, out+notes, "replctl export FILE")

	// Through the proxy, the import gets what a Redis replica would.
	source := "redis://" + proxyAsRedis(t, a.TCP)
	out, notes, _ = replctl(t, "import", source, onReplica)
	requireText(t, out+notes, enable)
	replica.runLines(enable)
	// The command keeps waiting, because this source does not report its offset.
	proctest.Start(t, exec.Command(cluster.Binary(t, "replctl"), "import", source, onReplica))
	replica.awaitDocuments(active, documentKeys)
	position := text(active.do(0, "REPLD.POSITION"))
	active.runLines(documentsAfter)
	replica.awaitDocuments(active, documentKeys)

	want, _ := startEmpty(t)
	want.runLines(documentsBefore + "\n" + documentsAfter)
	t.Run("feed", func(t *testing.T) {
		changes := fmt.Sprint(active.do(0, "XREAD", "STREAMS", "repld:log", position))
		requireText(t, changes, "key edited type ReJSON-RL")
		requireText(t, changes, "omitted value")
	})
	t.Run("reseed", func(t *testing.T) {
		mustReplctl(t, r.on("b", "reseed", "b")...)
		connect(t, r.Node("b").Socket).awaitDocuments(want, documentKeys)
	})
	t.Run("log shipping and restore", func(t *testing.T) {
		ship := fmt.Sprintf("ship: {url: %q, of: test, every: 100ms}", r.archive)
		startSingle(t, shortDir(t), ship).awaitDocuments(want, documentKeys)
		dir := shortDir(t)
		mustReplctl(t, "restore", dir+"/data", "--from", r.archive, "--of", "test", "--as", "copy", "--node", "z", "--latest")
		startSingle(t, dir, "").awaitDocuments(want, documentKeys)
	})
	t.Run("export and import", func(t *testing.T) {
		file := filepath.Join(shortDir(t), "dump.rdb")
		mustReplctl(t, r.on("a", "export", file)...)
		check(t, exec.Command(testenv.Program(t, "redis-check-rdb"), file).Run())
		target, onTarget := startEmpty(t)
		out, _, _ := replctl(t, "import", file, onTarget)
		requireText(t, out, enable)
		requireText(t, mustReplctl(t, "import", file, "--leave-out", onTarget), "8 keys were left out")
		target.runLines(enable)
		mustReplctl(t, "import", file, "--merge", onTarget)
		target.awaitDocuments(want, documentKeys)
	})
	r.checkDivergedDocuments(t, want)
}

// checkDivergedDocuments undoes the writes from the moment on, and repeats them in both ways.
func (r *trip) checkDivergedDocuments(t *testing.T, want *server) {
	c := r.Node("c")
	cluster.Until(t, patience, func() error {
		_, err := c.Promote(admin.PromoteRequest{Before: "SET moment", AcceptCut: true})
		return err
	})
	var pieces []admin.DivergedSuffix
	check(t, json.Unmarshal([]byte(mustReplctl(t, r.on("c", "salvage", "list", "-o", "json")...)), &pieces))
	piece, active := pieces[len(pieces)-1].Name, connect(t, c.Socket)

	past, _ := startEmpty(t)
	past.runLines(documentsBefore)
	commands, notes, _ := replctl(t, r.on("c", "diverged", "export", piece, "--format", "resp")...)
	requireText(t, notes, `key "edited" is left out`)
	pipe := exec.Command(testenv.Program(t, "redis-cli"), "-s", past.client.Options().Addr, "--pipe")
	pipe.Stdin = strings.NewReader(commands)
	check(t, pipe.Run())
	past.awaitDocuments(want, "small replaced shrunk timed copied")
	past.awaitDocuments(active, "edited moved renamed draft live")

	for range 2 {
		mustReplctl(t, r.on("c", "salvage", "apply", piece, "--force")...)
		active.awaitDocuments(want, documentKeys)
	}
	c.Stop()
	mustReplctl(t, "verify", c.Dir, "--no-replay")
}

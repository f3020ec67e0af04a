//go:build e2e

package swarm

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"repld/internal/operate/admin"
	"repld/test/support/cluster"
	"repld/test/support/testenv"
)

// TestRoundTrip checks that every way in which data travels gives the contents of the active. A
// tool that cannot carry a change must name the key, leave it alone, and not report success.
func TestRoundTrip(t *testing.T) {
	testenv.Long(t)
	eachSeed(t, 2, func(seed uint64) {
		t.Run(fmt.Sprint("REPLD_SEED=", seed), func(t *testing.T) {
			testenv.Notef(t, "replay: %s", testenv.Replay(t.Name(), fmt.Sprint("REPLD_SEED=", seed)))
			r := newTrip(t, seed)
			t.Run("feed", r.checkFeed)
			t.Run("Redis replica", func(t *testing.T) { (&server{t, r.replica.client}).awaitContents(r.want) })
			t.Run("hot standby", r.checkStandby)
			t.Run("reseeded standby", r.checkReseed)
			t.Run("log shipping and restore", r.checkArchive)
			t.Run("export and import", r.checkExport)
			t.Run("lagged standby", r.checkPromotion)
			piece := r.promoteToMoment(t)
			t.Run("diverged export", func(t *testing.T) { r.checkReplay(t, piece) })
			t.Run("salvage", func(t *testing.T) { r.checkSalvage(t, piece) })
		})
	})
}

// trip is a cluster that has run many workloads side by side. Node a is the active, b is a hot
// standby, and c and d are lagged. The write of the key "moment" divides the workloads in two.
type trip struct {
	*cluster.Cluster
	archive string
	feed    *feedCopy
	replica *server
	past    *server // a Redis that has run the steps before the moment
	before  contents
	flushed contents // just before the flush that follows the moment, if there is one
	want    contents
}

// drawTrip draws the steps before and after the moment. The latter are few for each key, so that
// many values are written partly before it and partly after it.
func drawTrip(seed uint64) (early, late []step) {
	r := rand.New(rand.NewPCG(seed, 1))
	for id := range 68 {
		draw := newWorkload
		if id >= 60 {
			draw = newLongMemberWorkload
		}
		w := draw(r, id, nil)
		early = slices.Concat(early, []step{w.begin()}, w.steps(pick(r, 0, 5, 40)))
		w.rarity = pick(r, 2, 4)
		late = append(late, w.steps(pick(r, 1, 4, 20))...)
	}
	addToSomeStep := func(steps []step) {
		s := &steps[r.IntN(len(steps)/2)]
		s.commands = slices.Insert(slices.Clone(s.commands), r.IntN(2), strings.Fields(pick(r, databaseTemplates...)))
	}
	if seed%2 == 0 {
		addToSomeStep(early)
		addToSomeStep(late)
	}
	return early, late
}

func newTrip(t *testing.T, seed uint64) *trip {
	r := &trip{archive: "file://" + shortDir(t), past: startRedis(t)}
	r.Cluster = cluster.Processes(t, cluster.Spec{
		Nodes: append(cluster.Hot("a", "b"), cluster.NodeSpec{Name: "c", Delay: time.Hour}, cluster.NodeSpec{Name: "d", Delay: time.Hour}),
		K:     1, StandbyReads: true, Sentinel: true,
		ExtraConfig: func(*cluster.Node) string { return fmt.Sprintf("archive: {url: %q, interval: 100ms}", r.archive) },
	})
	a := r.Node("a")
	a.MustPromote()
	active := connect(t, a.Socket)
	host, port, err := net.SplitHostPort(a.TCP)
	check(t, err)
	r.feed, r.replica = newFeedCopy(active), startRedis(t, "--replicaof", host, port)
	active.await("HSET", "first", "f", "v")
	r.replica.awaitContents(active.contents()) // from here on it gets changes, not a file
	active.await("DEL", "first")

	early, late := drawTrip(seed)

	r.past.run(early...)
	r.before = r.past.contents()
	isFlush := func(command []string) bool { return strings.HasPrefix(command[0], "FLUSH") }
	if at := slices.IndexFunc(late, func(s step) bool { return slices.ContainsFunc(s.commands, isFlush) }); at >= 0 {
		other := startRedis(t)
		other.run(slices.Concat(early, []step{{commands: [][]string{{"SET", "moment", "1"}}}}, late[:at])...)
		r.flushed = other.contents()
	}
	batches := slices.Collect(slices.Chunk(slices.Concat(early, []step{{commands: [][]string{{"SET", "moment", "1"}}}}, late), 20))
	for n, batch := range batches {
		active.run(batch...)
		r.feed.catchUp()
		if n == len(batches)/2 {
			mustReplctl(t, r.on("a", "backup", "create")...)
		}
	}
	active.await("SET", "last", "1") // a copy with equal contents has all records
	r.feed.catchUp()
	r.want = active.contents()
	return r
}

// on returns the arguments for replctl to ask a node.
func (r *trip) on(node string, args ...string) []string {
	return append(args, "--socket", r.Node(node).AdminSocket())
}

func (r *trip) checkFeed(t *testing.T) {
	keys := maps.Clone(r.want)
	maps.DeleteFunc(keys, func(n name, _ value) bool { return n.db == libraries })
	check(t, diff(r.feed.keys, keys))
}

func (r *trip) checkStandby(t *testing.T) { connect(t, r.Node("b").Socket).awaitContents(r.want) }

func (r *trip) checkReseed(t *testing.T) {
	mustReplctl(t, r.on("b", "reseed", "b")...)
	r.checkStandby(t)
}

func (r *trip) checkArchive(t *testing.T) {
	startSingle(t, shortDir(t), fmt.Sprintf("ship: {url: %q, of: test, every: 100ms}", r.archive)).awaitContents(r.want)
	dir := shortDir(t)
	mustReplctl(t, "restore", filepath.Join(dir, "data"), "--from", r.archive, "--of", "test", "--as", "copy", "--node", "z", "--latest")
	startSingle(t, dir, "").awaitContents(r.want)
}

func (r *trip) checkExport(t *testing.T) {
	dir := shortDir(t)
	file := filepath.Join(dir, "dump.rdb")
	mustReplctl(t, r.on("a", "export", file)...)
	check(t, diff(startRedis(t, "--dir", dir).contents(), r.want))
	target := startSingle(t, dir, "")
	target.await("DEL", "nothing")
	mustReplctl(t, "import", file, "--config", filepath.Join(dir, "repld.yml"))
	check(t, diff(target.contents(), r.want))
}

// promote repeats a promotion while it is refused because a node is still catching up.
func (r *trip) promote(t *testing.T, node string, req admin.PromoteRequest) contents {
	cluster.Until(t, patience, func() error { _, err := r.Node(node).Promote(req); return err })
	return connect(t, r.Node(node).Socket).contents()
}

func (r *trip) checkPromotion(t *testing.T) {
	check(t, diff(r.promote(t, "d", admin.PromoteRequest{}), r.want))
}

// promoteToMoment returns the name of the piece of log that the promotion sets aside.
func (r *trip) promoteToMoment(t *testing.T) string {
	got := r.promote(t, "c", admin.PromoteRequest{Before: "SET moment", AcceptCut: true})
	if err := diff(got, r.before); err != nil {
		t.Error(err)
	}
	var pieces []admin.DivergedSuffix
	check(t, json.Unmarshal([]byte(mustReplctl(t, r.on("c", "salvage", "list", "-o", "json")...)), &pieces))
	return pieces[len(pieces)-1].Name
}

func checkExitCode(t *testing.T, code int, complete bool, output string) {
	t.Helper()
	if want := map[bool]int{true: 0, false: 3}[complete]; code != want {
		t.Fatalf("exit code %d, want %d:\n%s", code, want, output)
	}
}

func (r *trip) checkReplay(t *testing.T, piece string) {
	commands, notes, code := replctl(t, r.on("c", "diverged", "export", piece, "--format", "resp")...)
	checkExitCode(t, code, !strings.Contains(notes, `key "`) && !strings.Contains(notes, "renewed string"), notes)
	pipe := exec.Command(testenv.Program(t, "redis-cli"), "-s", r.past.client.Options().Addr, "--pipe")
	pipe.Stdin = strings.NewReader(commands)
	if out, err := pipe.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
	got, carried := r.past.contents(), 0
	for _, n := range names(got, r.before, r.want) {
		want := r.want[n]
		switch omitted := strings.Contains(notes, fmt.Sprintf("key %q is left out", n.key)); {
		case omitted && strings.Contains(commands, "SWAPDB"):
			want = r.before[name{databases - 1 - n.db, n.key}]
		case omitted:
			want = r.before[n]
		case want == nil && strings.Contains(notes, "(FLUSHALL or FLUSHDB) skipped"):
			continue
		case got[n]["type"] == "stream" && strings.Contains(notes, fmt.Sprintf("key %q: changes of its consumer groups", n.key)):
			got[n]["groups"] = want["groups"]
		case !maps.Equal(want, r.before[n]):
			carried++
		}
		if err := diffValue(n, got[n], want); err != nil {
			t.Error(err)
		}
	}
	if carried < strings.Count(notes, "is left out") {
		t.Errorf("only %d keys were exported:\n%s", carried, notes)
	}
}

func (r *trip) checkSalvage(t *testing.T, piece string) {
	c := r.Node("c")
	active := connect(t, c.Socket)
	for range 2 { // the second run must change nothing
		out, notes, code := replctl(t, r.on("c", "salvage", "apply", piece, "--force", "--limit", "1000", "-o", "json")...)
		var result admin.SalvageResult
		if err := json.Unmarshal([]byte(out), &result); err != nil {
			t.Fatalf("%v: %s", err, notes)
		}
		checkExitCode(t, code, result.Conflicts+result.Swaps == 0, out)
		r.checkSalvaged(t, active.contents(), result)
	}
	c.Stop()
	mustReplctl(t, "verify", c.Dir, "--no-replay")
}

func (r *trip) checkSalvaged(t *testing.T, got contents, result admin.SalvageResult) {
	conflicts := map[name]bool{}
	for _, item := range result.Items {
		if item.Verdict != admin.SalvageConflict {
			continue
		}
		conflicts[name{item.Database, item.Key}] = true
		if result.Swaps+result.Clears == 0 && !strings.Contains(item.Key, "stream") {
			t.Errorf("needless conflict: %+v", item)
		}
	}
	for _, n := range names(got, r.before, r.want) {
		want := r.want[n]
		if result.Clears > 0 && want == nil && got[n] != nil {
			want = r.flushed[n]
		}
		if conflicts[n] || result.Swaps > 0 && n.db != libraries {
			want = r.before[n]
		}
		if err := diffValue(n, got[n], want); err != nil {
			t.Error(err)
		}
	}
}

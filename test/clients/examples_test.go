//go:build e2e

package clients

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"repld/internal/operate/setup"
	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
	"repld/test/support/proc"
	"repld/test/support/testenv"
)

// TestExamplesSurvivePowerOff checks that the programs in examples/ resume within 20 s after any
// machine has fallen silent, whichever Sentinel or listener they were using. They must also start
// while the first of their addresses is silent (R39).
//
// Faults: W8 (power-off of the active and of a standby under the examples)
func TestExamplesSurvivePowerOff(t *testing.T) {
	e := newExamples(t, harness.Init{Settings: cluster.WithSuspect(time.Second)})
	for _, role := range testenv.Size([]string{"active"}, []string{"active", "standby"}) {
		e.survive(role, "power-off", (*cluster.Node).PowerOff).PowerOn()
	}
	// A library that reconnects at once gets the announcement of the new active in mid-search.
	e.survive("active", "kill", (*cluster.Node).Kill)
}

// survive injects a fault into the node with a role, checks the examples, and returns the node.
func (e *examples) survive(role, fault string, inject func(*cluster.Node)) *cluster.Node {
	nodes, event := e.roles(), "the "+fault+" of the "+role
	lost, home := nodes[role], nodes["standby"]
	if lost == home {
		home = nodes["active"]
	}
	all, stop := e.start(e.allWays(nodes, home))
	worker := e.startCommand("worker", e.command(e.viaSentinel("jobqueue", lost), "work", "worker-1"))
	e.finishJob(lost, home)
	e.inTime("resume after "+event, func() {
		inject(lost)
		all.progress(e.t, event)
		e.finishJob(lost, home)
	})
	all.report(e.t)
	stop()
	worker.Kill()
	e.inTime("start after "+event, func() { _, stop = e.start(e.waysBeginningWith(lost)) })
	stop()
	return lost
}

func (e *examples) inTime(what string, f func()) {
	const bound = 20 * time.Second
	began := time.Now()
	f()
	if took := time.Since(began); took > bound {
		e.t.Errorf("the examples took %s to %s, want at most %s", took, what, bound)
	}
}

// examples runs the programs in examples/ on the clients' machine of an initialized cluster.
type examples struct {
	t        *testing.T
	c        *cluster.Cluster
	programs map[string][]string // command lines by library
	folder   string              // of the user app
	env      []string            // with the variables of its connection.env
}

// way is an example with its argument, and a variable that overrides one of connection.env.
type way struct{ program, via, variable string }

// libraries are the examples that use one Sentinel at a time.
var libraries = []string{"go-redis", "ioredis", "redis-py"}

func newExamples(t *testing.T, init harness.Init) *examples {
	e := &examples{t: t, programs: buildExamples(t), env: os.Environ()}
	init.ForwardListener = true
	e.c = cluster.Initialized(t, harness.Spec{Network: harness.Namespaces, Init: init})
	e.folder = e.c.InitPath(setup.UsersDir, "app")
	text, err := os.ReadFile(filepath.Join(e.folder, setup.ConnectionFile))
	cluster.Must(t, err)
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "REDIS_") {
			e.env = append(e.env, strings.TrimSpace(line))
		}
	}
	return e
}

func buildExamples(t *testing.T) map[string][]string {
	source, err := filepath.Abs("../../examples")
	cluster.Must(t, err)
	node := npm(t, "visits.mjs") // beside node_modules, which has the example's ioredis
	if node == nil || !installed(t, interpreter, "-c", "import redis") {
		testenv.Missing(t, "clients", "the examples need ioredis and redis-py")
	}
	cluster.Must(t, runQuietly(exec.Command("cp", filepath.Join(source, "node", "visits.js"), node[1])))
	bin := t.TempDir()
	build := exec.Command("go", "build", "-C", source, "-o", bin, "./go/client", "./go/go-redis", "./go/jobqueue")
	cluster.Must(t, runQuietly(build))
	return map[string][]string{
		"client": {bin + "/client"}, "go-redis": {bin + "/go-redis"}, "jobqueue": {bin + "/jobqueue"},
		"ioredis": node, "redis-py": {interpreter, filepath.Join(source, "python", "visits.py")},
	}
}

// roles waits until the cluster is healthy, and returns its nodes by role.
func (e *examples) roles() map[string]*cluster.Node {
	e.c.WaitHealthy()
	active, _ := e.c.WaitActive(0, limit)
	standbys := e.c.Others(active.Name)
	return map[string]*cluster.Node{"active": active, "standby": standbys[0], "standby: second": standbys[1]}
}

// allWays returns each example on each Sentinel and forwarding listener, and on the socket of home.
// What follows a colon in a name only tells apart ways that are expected to behave alike.
func (e *examples) allWays(nodes map[string]*cluster.Node, home *cluster.Node) map[string]way {
	ways := map[string]way{"Go client": {program: "client", via: "sentinel"}}
	for _, program := range append([]string{"client"}, libraries...) {
		ways["socket: "+program] = way{program, "socket", "REDIS_SOCKET=" + home.Socket}
	}
	for role, n := range nodes {
		ways["forwarding listener of the "+role] = e.viaListener(n)
		where := " on another Sentinel: " + role
		if role == "active" {
			where = " on the active's Sentinel"
		}
		for _, library := range libraries {
			ways[library+where] = e.viaSentinel(library, n)
		}
		// go-redis keeps the fastest Sentinel in its list. From a single one, it learns the others.
		ways["go-redis"+where] = way{"go-redis", "sentinel", "REDIS_SENTINELS=" + n.SentinelAddr}
	}
	return ways
}

// waysBeginningWith returns the ways over TCP, each with the address of n first in its list.
func (e *examples) waysBeginningWith(n *cluster.Node) map[string]way {
	ways := map[string]way{}
	for _, program := range append([]string{"client"}, libraries...) {
		ways["new "+program] = e.viaSentinel(program, n)
	}
	ways["new forwarding listener"] = e.viaListener(n)
	return ways
}

func (e *examples) viaSentinel(program string, first *cluster.Node) way {
	others := e.c.Others(first.Name)
	addrs := []string{first.SentinelAddr, others[0].SentinelAddr, others[1].SentinelAddr}
	return way{program, "sentinel", "REDIS_SENTINELS=" + strings.Join(addrs, ",")}
}

func (e *examples) viaListener(first *cluster.Node) way {
	others := e.c.Others(first.Name)
	return viaAddresses(first.ForwardAddr, others[0].ForwardAddr, others[1].ForwardAddr)
}

func viaAddresses(addrs ...string) way {
	return way{"redis-py", "forward", "REDIS_FORWARDING_NODES=" + strings.Join(addrs, ",")}
}

func (e *examples) command(w way, args ...string) *exec.Cmd {
	argv := slices.Concat(e.programs[w.program], []string{w.via}, args)
	cmd := e.c.ClientMachine().Command(argv[0], argv[1:]...)
	cmd.Dir, cmd.Env = e.folder, slices.Concat(e.env, strings.Fields(w.variable))
	return cmd
}

func (e *examples) startCommand(name string, cmd *exec.Cmd) *proc.Process {
	p, err := proc.Start(cmd, filepath.Join(e.c.Dir, name+".txt"))
	cluster.Must(e.t, err)
	e.t.Cleanup(func() { p.Kill() })
	return p
}

// start runs the ways side by side in their loops, and waits until each has made progress.
func (e *examples) start(ways map[string]way) (all counters, stop func()) {
	all = counters{}
	var running []*proc.Process
	for name, w := range ways {
		all[name] = new(counter)
		out, in, err := os.Pipe()
		cluster.Must(e.t, err)
		cmd := e.command(w, "loop")
		cmd.Stdout = in
		running = append(running, e.startCommand(name, cmd))
		cluster.Must(e.t, in.Close())
		go readVisits(out, all[name])
	}
	all.progress(e.t, "the start")
	return all, func() {
		for _, p := range running {
			p.Kill()
		}
	}
}

// readVisits counts the lines that an example prints.
func readVisits(out io.ReadCloser, c *counter) {
	defer out.Close()
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if n, err := strconv.ParseInt(strings.TrimPrefix(lines.Text(), "visits: "), 10, 64); err == nil {
			c.ok(n)
		} else {
			c.failed(lines.Text())
		}
	}
}

// finishJob submits a job with the Sentinel of first at the head of the list, and takes its result.
func (e *examples) finishJob(first, home *cluster.Node) {
	submit := e.command(e.viaSentinel("jobqueue", first), "submit")
	submit.Stdin = strings.NewReader("job\n")
	cluster.Must(e.t, runQuietly(submit))
	cluster.Until(e.t, limit, func() error { return home.Redis().LPop(e.t.Context(), "jobs:done").Err() })
}

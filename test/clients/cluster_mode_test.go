//go:build e2e

package clients

import (
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"repld/test/support/cluster"
	"repld/test/support/sharded"
	"repld/test/support/testenv"
)

// TestClusterMode runs unmodified cluster clients and job queues, all at once, while their group's
// active is killed and the group moves to a new node. No acknowledged increment or job may be lost.
// The clients have the manual's settings; CLIENT_DEFAULTS=1 measures go-redis and asynq without.
// The short form has only go-redis and the kill.
//
// Faults: P1 (SIGKILL of the active under cluster clients)
func TestClusterMode(t *testing.T) {
	c := sharded.Start(t, sharded.Spec{Shards: 2, Suspect: cluster.LenientSuspect})
	group := c.Groups[0]
	clients := newClusterClients(t, c, group)
	clients.startCounter("go-redis", golang(t, "go-redis-cluster"))
	var added *sharded.Node
	if !testing.Short() {
		clients.startCounter("rueidis", golang(t, "rueidis-cluster"))
		clients.startCounter("ioredis", npm(t, "ioredis-cluster.cjs"))
		if installed(t, interpreter, "-c", "import redis.cluster") {
			clients.startCounter("redis-py", []string{interpreter, "py/redispy_cluster.py"})
		}
		clients.startQueue("asynq", golang(t, "asynq-cluster"))
		clients.startQueue("BullMQ", npm(t, "bullmq.cjs", "both"))
		added = c.AddNode()
	}
	clients.progress("the start")
	checkWithRedisCLI(t, c)

	killed := group.Active()
	killed.Kill()
	afterKill := clients.progress("a kill of the active")
	killed.Start()
	c.WaitHealthy()
	if testing.Short() {
		clients.checkNothingLost()
		return
	}

	clients.takePauses()
	group.Move(group.Active(), added)
	afterMove := clients.progress("a group move")
	checkWithRedisCLI(t, c)

	clients.checkNothingLost()
	for _, name := range slices.Sorted(maps.Keys(afterKill)) {
		t.Logf("longest pause of %-8s  kill %-7s  move %s", name, afterKill[name], afterMove[name])
	}
}

// clusterClients are client programs whose counters and queues are in one group.
type clusterClients struct {
	t        *testing.T
	c        *sharded.Cluster
	group    *sharded.Group
	counters counters
	queues   jobQueues
}

func newClusterClients(t *testing.T, c *sharded.Cluster, group *sharded.Group) *clusterClients {
	setCredentials(t, c.User("app"))
	return &clusterClients{t, c, group, counters{}, jobQueues{}}
}

func (cc *clusterClients) commandLine(name string, program []string) []string {
	return slices.Concat(program, []string{cc.group.Key(name)}, cc.group.Seeds())
}

func (cc *clusterClients) startCounter(name string, program []string) {
	if program != nil {
		cc.counters[name] = new(counter)
		startProgram(cc.t, cc.c.Dir, name, cc.commandLine(name, program), cc.counters[name].read)
	}
}

func (cc *clusterClients) startQueue(name string, program []string) {
	if program != nil {
		q := newJobQueue()
		in, _ := startProgram(cc.t, cc.c.Dir, name, cc.commandLine(name, program), q.read)
		q.begin(in)
		cc.queues[name] = q
	}
}

// progress waits until all clients have made progress, and returns takePauses.
func (cc *clusterClients) progress(after string) map[string]time.Duration {
	cc.t.Helper()
	cc.queues.progress(cc.t, after, maxPendingJobs)
	cc.counters.progress(cc.t, after)
	return cc.takePauses()
}

// takePauses returns each client's longest pause since the previous call.
func (cc *clusterClients) takePauses() map[string]time.Duration {
	pauses := map[string]time.Duration{}
	for name, n := range cc.counters {
		pauses[name] = n.pauses.Take()
	}
	for name, q := range cc.queues {
		pauses[name] = q.pauses.Take()
	}
	return pauses
}

// checkNothingLost reads the counters as the read-only user, who must be able to find the slots.
func (cc *clusterClients) checkNothingLost() {
	cc.queues.drain(cc.t)
	reader := cc.c.Client("report")
	for name, acked := range cc.counters.report(cc.t) {
		got, err := reader.Get(cc.t.Context(), cc.group.Key(name)).Int64()
		if err != nil || got < acked {
			cc.t.Errorf("%s has %d acknowledged increments, but the counter is %d (%v)", name, acked, got, err)
		}
	}
}

// checkWithRedisCLI waits until redis-cli finds all slots covered and two replicas of each group.
func checkWithRedisCLI(t *testing.T, c *sharded.Cluster) {
	t.Helper()
	cli, user, group := testenv.Program(t, "redis-cli"), c.User("app"), c.Groups[0]
	cluster.Until(t, limit, func() error {
		out, err := exec.CommandContext(t.Context(), cli,
			"--tls", "--cacert", user.CA, "--cert", user.Cert, "--key", user.Key,
			"--user", user.Name, "--pass", user.Password,
			"--cluster", "check", group.Addr(group.Active())).CombinedOutput()
		text := string(out)
		if err != nil || !strings.Contains(text, "All 16384 slots covered") ||
			strings.Count(text, "2 additional replica(s)") != len(c.Groups) {
			return fmt.Errorf("redis-cli --cluster check: %v\n%s", err, text)
		}
		return nil
	})
}

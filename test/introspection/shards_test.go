//go:build e2e

package introspection

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/internal/base/slots"
	"repld/test/support/cluster"
	"repld/test/support/cluster/harness"
	"repld/test/support/proc"
	"repld/test/support/proc/proctest"
	"repld/test/support/proc/redisproc"
	"repld/test/support/testenv"
)

const (
	shardCount  = 3
	shardCopies = 3
)

// clusterNode is one member of one shard, in Redis or in repld.
type clusterNode struct {
	*redis.Conn
	t    *testing.T
	addr string
}

func connectNode(t *testing.T, o *redis.Options) clusterNode {
	o.Protocol, o.MaxRetries, o.ReadTimeout = 2, -1, time.Minute
	client := redis.NewClient(o)
	t.Cleanup(func() { _ = client.Close() })
	cluster.Until(t, time.Minute, func() error { return client.Ping(t.Context()).Err() })
	return clusterNode{client.Conn(), t, o.Addr}
}

// ask returns the reply or the error as text.
func (n clusterNode) ask(line string) string {
	var args []any
	for word := range strings.FieldsSeq(line) {
		args = append(args, word)
	}
	reply, err := n.Do(n.t.Context(), args...).Result()
	if err != nil {
		return "-" + err.Error()
	}
	return fmt.Sprint(reply)
}

func (n clusterNode) must(format string, args ...any) string {
	n.t.Helper()
	reply := n.ask(fmt.Sprintf(format, args...))
	if strings.HasPrefix(reply, "-") {
		n.t.Fatalf("%s at %s: %s", format, n.addr, reply)
	}
	return reply
}

func (n clusterNode) await(line, text string) {
	n.t.Helper()
	cluster.Until(n.t, time.Minute, func() error {
		if reply := n.ask(line); !strings.Contains(reply, text) {
			return fmt.Errorf("%s at %s lacks %q: %s", line, n.addr, text, reply)
		}
		return nil
	})
}

// shardedCluster holds the members of each shard. The first is the master.
type shardedCluster [shardCount][]clusterNode

// name replaces an address by the position of its node, so that two clusters can be compared.
func (c *shardedCluster) name(addr string) string {
	for shard, members := range c {
		if i := slices.IndexFunc(members, func(n clusterNode) bool { return n.addr == addr }); i >= 0 {
			return fmt.Sprintf("%d.%d", shard, i)
		}
	}
	return addr
}

// describe returns the sorted facts that n states about the cluster, without ids, epochs, times and
// addresses. repld has no gossip that confirms a suspicion, so "fail?" counts as "fail".
func (c *shardedCluster) describe(n clusterNode) (facts []string) {
	ctx := n.t.Context()
	add := func(command, format string, args ...any) {
		facts = append(facts, command+" "+fmt.Sprintf(format, args...))
	}
	names := map[string]string{"-": "-"} // by id
	nodes := strings.Split(strings.TrimSpace(n.must("CLUSTER NODES")), "\n")
	for _, line := range nodes {
		f := strings.Fields(line)
		addr, _, _ := strings.Cut(f[1], "@")
		names[f[0]] = c.name(addr)
	}
	addNode := func(command, line string) {
		f := strings.Fields(line)
		add(command, "%s %s of %s %s", names[f[0]], strings.NewReplacer("?", "", ",nofailover", "").Replace(f[2]), names[f[3]], f[8:])
	}
	for _, line := range nodes {
		addNode("NODES", line)
	}
	for id, name := range names {
		replicas, err := n.Do(ctx, "CLUSTER", "REPLICAS", id).StringSlice()
		if err != nil {
			add("REPLICAS", "%s: %v", name, err)
		}
		for _, line := range replicas {
			addNode("REPLICAS", line)
		}
	}
	//lint:ignore SA1019 most clients still use this command
	for _, r := range n.ClusterSlots(ctx).Val() {
		for i, node := range r.Nodes {
			add("SLOTS", "%d-%d %s %s master:%t", r.Start, r.End, c.name(node.Addr), names[node.ID], i == 0)
		}
	}
	for _, s := range n.ClusterShards(ctx).Val() {
		for _, node := range s.Nodes {
			add("SHARDS", "%v %s %s %s", s.Slots, names[node.ID], node.Role, node.Health)
		}
	}
	for line := range strings.FieldsSeq(n.must("CLUSTER INFO")) {
		name, _, _ := strings.Cut(strings.TrimPrefix(line, "cluster_"), ":")
		if strings.HasPrefix(name, "slots_") || name == "state" || name == "size" || name == "known_nodes" {
			add("INFO", "%s", line)
		}
	}
	add("MYID", "%s", names[n.must("CLUSTER MYID")])
	slices.Sort(facts)
	return facts
}

// missingFrom returns the facts that list lacks.
func missingFrom(list, facts []string) []string {
	return slices.DeleteFunc(slices.Clone(facts), func(fact string) bool { return slices.Contains(list, fact) })
}

// redisShards is a Redis Cluster that, like repld, serves the shards that are up.
type redisShards struct {
	shardedCluster
	t         *testing.T
	processes map[string]*proc.Process // by address
}

func (c *redisShards) add(shard int) clusterNode {
	t, addr := c.t, cluster.FreeAddr(c.t)
	host, port, _ := net.SplitHostPort(addr)
	_, bus, _ := net.SplitHostPort(cluster.FreeAddr(t))
	program := testenv.Program(t, cmp.Or(os.Getenv("NEWER"), "redis-server"))
	p := proctest.RedisServer(t, program, redisproc.Server{Dir: t.TempDir(), Addr: addr, Options: []string{
		"--repl-diskless-sync-delay", "0", "--repl-ping-replica-period", "1",
		"--cluster-enabled", "yes", "--cluster-port", bus, "--cluster-announce-ip", host, "--cluster-node-timeout", "2000",
		"--cluster-require-full-coverage", "no", "--cluster-allow-replica-migration", "no",
		"--cluster-replica-no-failover", "yes",
	}})
	n := connectNode(t, &redis.Options{Addr: addr})
	for _, other := range slices.Concat(c.shardedCluster[:]...) {
		other.must("CLUSTER MEET %s %s %s", host, port, bus)
	}
	c.processes[addr], c.shardedCluster[shard] = p, append(c.shardedCluster[shard], n)
	return n
}

func (c *redisShards) replicate(n clusterNode, shard int) {
	n.await("CLUSTER REPLICATE "+c.shardedCluster[shard][0].must("CLUSTER MYID"), "OK")
}

func startRedisShards(t *testing.T) *redisShards {
	c := &redisShards{t: t, processes: map[string]*proc.Process{}}
	for shard, r := range slots.Split(shardCount) {
		c.add(shard).must("CLUSTER ADDSLOTSRANGE %d %d", r.First, r.Last)
		for range shardCopies - 1 {
			c.add(shard)
		}
	}
	for shard, members := range c.shardedCluster {
		for _, n := range members[1:] {
			c.replicate(n, shard)
		}
	}
	return c
}

// repldShards has the shards a b c, c d e and e f a.
type repldShards struct {
	shardedCluster
	*cluster.Cluster
	t    *testing.T
	http map[string]string // the monitoring address of each node
}

func (c *repldShards) add(shard int, name string) clusterNode {
	e := c.Node(name).OverTLS(c.User("app"))
	operator, err := c.Operator()
	cluster.Must(c.t, err)
	e.Addr, e.User.Name, e.User.Password = fmt.Sprint(c.Node(name).Host, ":", c.Groups[shard].Port), operator.Name, operator.Password
	n := connectNode(c.t, e.Options())
	c.shardedCluster[shard] = append(c.shardedCluster[shard], n)
	return n
}

func startRepldShards(t *testing.T) *repldShards {
	names := []string{"a", "b", "c", "d", "e", "f"}
	c := &repldShards{t: t, http: map[string]string{}}
	c.Cluster = cluster.Initialized(t, harness.Spec{Nodes: harness.Hot(names...), Init: harness.Init{
		Shards: shardCount,
		Settings: func(n *harness.Node) harness.Settings {
			c.http[n.Name] = cluster.FreeAddr(t)
			return harness.Settings{
				"admin.http": c.http[n.Name], "heartbeat.suspect": cluster.LenientSuspect.String(), "limits.bulk_rate": "60KiB",
			}
		},
	}})
	for shard, g := range c.Groups {
		for i := range shardCopies {
			c.add(shard, names[(2*shard+i)%len(names)])
		}
		first := names[2*shard]
		cluster.Until(t, time.Minute, func() (err error) {
			if !strings.HasPrefix(c.shardedCluster[shard][0].ask("ROLE"), "[master") {
				_, err = c.Node(first).Replctl(t.Context(), "switchover", first, "--group", g.Name)
			}
			return err
		})
	}
	return c
}

// startSeeding begins to move a standby of the second shard to a new node, too slowly to finish.
func (c *repldShards) startSeeding() {
	t, active, filler := c.t, c.Node("c"), make([]byte, 32<<10)
	for i := range 768 { // limits.bulk_rate applies to a standby that is 8 MiB behind
		_, _ = rand.Read(filler) // never fails
		cluster.Must(t, c.shardedCluster[1][0].Set(t.Context(), fmt.Sprint("{c}", i), filler, 0).Err())
		c.shardedCluster[1][0].await("WAIT 2 1000", "2")
	}
	c.Add("g")
	var move sync.WaitGroup
	move.Go(func() { _, _ = active.Replctl(t.Context(), "group", "move", "g2", "--from", "e", "--to", "g") })
	t.Cleanup(move.Wait)
	c.shardedCluster[1][0].await("CLUSTER SHARDS", "loading")
	c.add(1, "g")
}

// expectOutageReported checks that a node which does not run the first shard reports it as down.
func (c *repldShards) expectOutageReported(n *cluster.Node) {
	c.t.Helper()
	get := func(path string) string {
		response, err := http.Get("http://" + c.http[n.Name] + path)
		cluster.Must(c.t, err)
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		cluster.Must(c.t, err)
		return string(body)
	}
	cluster.Until(c.t, time.Minute, func() error {
		placement, err := n.Replctl(c.t.Context(), "slots", "status")
		status, statusErr := n.Replctl(c.t.Context(), "status", "g2")
		for pattern, text := range map[string]string{
			`g1 +0-5460 +down +none`:                         fmt.Sprint(placement, err),
			n.Name + `: shard g1 \(slots 0-5460\) is down`:   fmt.Sprint(status, statusErr),
			`Clients get errors for the hash slots of g1\.`:  get("/"),
			`repld_shard_down.*"g1".* 1\n.*"g2".* 0\n.* 0\n`: get("/metrics"),
		} {
			if !regexp.MustCompile(pattern).MatchString(text) {
				return fmt.Errorf("want %s in %s", pattern, text)
			}
		}
		return nil
	})
}

// R25: the slot map tells the same as that of a Redis Cluster in the same situation.
func TestSlotMapEqualsRedis(t *testing.T) {
	ours, theirs := startRepldShards(t), startRedisShards(t)
	both := []*shardedCluster{&ours.shardedCluster, &theirs.shardedCluster}
	// same waits until a node describes both clusters alike, and has the fact want. It ignores the
	// facts that match differs.
	same := func(state string, shard, member int, want, differs string) {
		t.Helper()
		cluster.Until(t, time.Minute, func() error {
			var facts [][]string
			for _, c := range both {
				ignored := regexp.MustCompile("^(?:" + differs + ")$")
				facts = append(facts, slices.DeleteFunc(c.describe(c[shard][member]), ignored.MatchString))
			}
			if !slices.Equal(facts[0], facts[1]) || !strings.Contains(fmt.Sprint(facts[1]), want) {
				return fmt.Errorf("%s, at %d.%d, waiting for %q:\nonly repld: %q\nonly Redis: %q",
					state, shard, member, want, missingFrom(facts[1], facts[0]), missingFrom(facts[0], facts[1]))
			}
			return nil
		})
	}
	sameReplies := func(shard, member int, lines string) {
		t.Helper()
		for line := range strings.SplitSeq(lines, "; ") {
			var replies []string
			for _, c := range both {
				words := strings.Fields(c[shard][member].ask(line))
				words[len(words)-1] = c.name(words[len(words)-1])
				replies = append(replies, strings.Join(words, " "))
			}
			if replies[0] != replies[1] {
				t.Errorf("%s at %d.%d: %s, Redis has %s", line, shard, member, replies[0], replies[1])
			}
		}
	}

	// Healthy. The keys b, c and a are in the first, second and third shard.
	for _, c := range both {
		for shard, key := range []string{"b", "c", "a"} {
			c[shard][0].await("SET "+key+" 1", "OK")
			c[shard][0].await("WAIT 2 100", "2")
		}
	}
	for shard := range shardCount {
		for member := range shardCopies {
			same("healthy", shard, member, "cluster_state:ok", "")
		}
	}
	sameReplies(0, 0, "GET b; GET a; READONLY; GET a; READWRITE; MULTI; GET a; EXEC")
	sameReplies(0, 1, "GET b; SET b 2; BLPOP {b}q 1; GET a; DBSIZE; MULTI; INCR b; EXEC; READONLY; GET b; GET a; "+
		"SET b 2; KEYS *; MULTI; GET b; EXEC; XREAD BLOCK 1 STREAMS {b}s 0; READWRITE; GET b")
	shardID := func(shard, member int) string { return both[0][shard][member].must("CLUSTER MYSHARDID") }
	if shardID(0, 0) != shardID(0, 1) || shardID(0, 0) == shardID(1, 0) {
		t.Errorf("%s is not the id of the first shard alone", shardID(0, 0))
	}

	// A fourth copy of the second shard is being seeded.
	ours.startSeeding()
	both[1][1][0].must("CONFIG SET repl-diskless-sync-delay 3600")
	theirs.replicate(theirs.add(1), 1)
	for _, at := range [][2]int{{1, 0}, {1, 3}, {0, 1}} {
		same("seeding", at[0], at[1], "1.3 replica loading", "")
	}
	sameReplies(1, 3, "GET c; SET c 2; GET b")

	// The first shard loses its active and its quorum, and the third a standby. A Redis replica
	// without a master still answers reads. Ours does not, and is therefore not listed for them.
	ours.Node("b").Kill()
	ours.Node("a").Kill()
	for _, n := range []clusterNode{both[1][0][0], both[1][0][1], both[1][2][2]} {
		theirs.processes[n.addr].Kill()
	}
	same("a shard is down", 1, 1, "cluster_slots_fail:5461", `(SLOTS|SHARDS) .* 0\.2 .*`)
	ours.expectOutageReported(ours.Node("d"))
	sameReplies(1, 0, "GET c")

	// All other processes are frozen, which to a standby of the second shard is a partition. Redis
	// cannot confirm their failure, so it still lists them as online.
	for _, n := range ours.Others("d") {
		if n.Alive() {
			n.Pause()
			defer n.Resume()
		}
	}
	for addr, p := range theirs.processes {
		if addr != both[1][1][1].addr && p.Alive() {
			cluster.Must(t, p.Freeze())
		}
	}
	same("cut off", 1, 1, "cluster_state:fail", `SHARDS .*|SLOTS .*master:false|.*1\.3.*|INFO .*(fail|nodes):\d+`)
}

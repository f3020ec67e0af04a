//go:build e2e

package migration

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"repld/internal/base/slots"
	"repld/internal/operate/admin"
	"repld/test/support/cluster"
)

// redisCluster is a Redis Cluster of three shards. The first has a replica.
type redisCluster struct {
	*redis.ClusterClient
	t       *testing.T
	masters []*server
	replica *server
}

func newRedisCluster(t *testing.T) *redisCluster {
	var nodes []*server
	for i := range 4 {
		_, bus, _ := net.SplitHostPort(cluster.FreeAddr(t))
		s := newServer(t, "--cluster-enabled", "yes", "--cluster-port", bus, "--repl-backlog-size", "64mb", "--repl-ping-replica-period", "1")
		host, port, _ := net.SplitHostPort(s.addr)
		s.must("CONFIG", "SET", "cluster-announce-ip", host)
		s.must("CLUSTER", "SET-CONFIG-EPOCH", i+1)
		if ranges := slots.Split(3); i < len(ranges) {
			s.must("CLUSTER", "ADDSLOTSRANGE", int(ranges[i].First), int(ranges[i].Last))
			s.must("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('one', function() return 1 end)")
		}
		for _, other := range nodes {
			other.must("CLUSTER", "MEET", host, port, bus)
		}
		nodes = append(nodes, s)
	}
	for _, s := range nodes {
		s.await("cluster_state:ok", "CLUSTER", "INFO")
	}
	c := &redisCluster{redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{nodes[1].addr}}), t, nodes[:3], nodes[3]}
	t.Cleanup(func() { _ = c.Close() })
	c.replica.must("CLUSTER", "REPLICATE", nodes[0].must("CLUSTER", "MYID"))
	for i := range 100 {
		c.write(i)
	}
	return c
}

func (s *server) must(args ...any) any {
	s.t.Helper()
	reply, err := s.Do(s.t.Context(), args...).Result()
	if err != nil {
		s.t.Fatal(args, err)
	}
	return reply
}

// await repeats a command until its reply contains text.
func (s *server) await(text string, args ...any) {
	s.t.Helper()
	cluster.Until(s.t, time.Minute, func() error { return wantText(text, s.must(args...)) })
}

// takeOver makes a replica the master of its shard. Redis abandons each attempt after 5 seconds.
func (s *server) takeOver() {
	s.t.Helper()
	var asked time.Time
	cluster.Until(s.t, time.Minute, func() error {
		err := wantText("role:master", s.must("INFO", "replication"))
		if err != nil && time.Since(asked) > 7*time.Second {
			s.must("CLUSTER", "FAILOVER")
			asked = time.Now()
		}
		return err
	})
}

func wantText(text string, results ...any) error {
	if got := fmt.Sprint(results...); !strings.Contains(got, text) {
		return fmt.Errorf("got %s, want %q", got, text)
	}
	return nil
}

// write runs commands that give another result if they are lost or repeated.
func (c *redisCluster) write(i int) {
	const script = `local k = KEYS[1]
redis.call('incr', k) redis.call('expire', k, 3600) redis.call('rpush', k..'list', ARGV[1])
redis.call('sadd', k..'set', ARGV[1]) return redis.call('sunionstore', k..'copy', k..'set')`
	if err := c.Eval(context.Background(), script, []string{fmt.Sprintf("{%d}", i%200)}, i).Err(); err != nil {
		c.t.Error(err)
	}
}

func (c *redisCluster) startWriter() (stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var writer sync.WaitGroup
	writer.Go(func() {
		for i, pace := 0, time.Tick(5*time.Millisecond); ctx.Err() == nil; i++ {
			c.write(i)
			<-pace
		}
	})
	c.t.Cleanup(writer.Wait)
	return func() { cancel(); writer.Wait() }
}

// content returns the libraries, and the keys in a range of slots.
func (c *redisCluster) content(r slots.Range) map[string]string {
	all := map[string]string{}
	for _, s := range c.masters {
		maps.Copy(all, contentOfDatabases(c.t, s.Client, 1))
	}
	maps.DeleteFunc(all, func(name, _ string) bool {
		key, isKey := strings.CutPrefix(name, "0 ")
		return isKey && !slots.NewSet(r).Contains(slots.Of([]byte(key)))
	})
	return all
}

func tryImport(t *testing.T, n *cluster.Node, text string, args ...string) error {
	out, err := replctl(t, n, append([]string{"import", "--timeout", "1m"}, args...)...)
	return wantText(text, out, err)
}

// runImport runs replctl import, which must print text.
func runImport(t *testing.T, n *cluster.Node, text string, args ...string) {
	t.Helper()
	if err := tryImport(t, n, text, args...); err != nil {
		t.Fatal(err)
	}
}

func awaitImportStatus(t *testing.T, n *cluster.Node, text string) {
	t.Helper()
	cluster.Until(t, time.Minute, func() error { return tryImport(t, n, text, "--status") })
}

const replicatingShards = "replicating from all shards"

// R24: three shards arrive in two groups exactly once, over a killed active and a failover of the
// source.
func TestRedisClusterIntoGroups(t *testing.T) {
	t.Parallel()
	ranges, addrs := slots.Split(2), map[string][]string{}
	for _, name := range []string{"a", "b", "c"} {
		addrs[name] = []string{cluster.FreeAddr(t), cluster.FreeAddr(t)}
	}
	c := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a", "b", "c"), K: 1, Automatic: true, Token: "{store: raft}", Group: "g1",
		ExtraConfig: func(n *cluster.Node) string {
			text := "slot_space: test\ngroups:\n"
			for i, r := range ranges {
				text += fmt.Sprintf("  - {name: g%d, slots: %s, nodes: [a, b, c], client: {tcp: %q, socket: %s}}\n",
					i+1, r, addrs[n.Name][i], n.GroupSocket(fmt.Sprint("g", i+1)))
			}
			return text
		}})
	old, n := newRedisCluster(t), c.Node("a")
	cluster.Until(t, time.Minute, func() error { _, err := replctl(t, n, "slots", "status"); return err })
	active := func(group int) (*cluster.Node, *redis.Client) {
		api := n.Admin()
		defer api.Close()
		status, err := api.ForGroup(fmt.Sprint("g", group+1)).Status(t.Context(), false)
		if err != nil {
			t.Fatal(err)
		}
		client := redis.NewClient(&redis.Options{Addr: addrs[status.Active][group], MaxRetries: -1})
		t.Cleanup(func() { _ = client.Close() })
		return c.Node(status.Active), client
	}

	// The middle shard has keys of both groups.
	old.masters[1].must("SAVE")
	file, source := filepath.Join(old.masters[1].dir, "dump.rdb"), "redis://"+old.masters[0].addr
	runImport(t, n, "belongs to another group", file, "--group", "g2")
	runImport(t, n, "keys were left out", file, "--group", "g2", "--leave-out")
	_, g2 := active(1)
	requireEqual(t, "the file", contentOfDatabases(t, g2, 1), old.content(slots.Range{First: ranges[1].First, Last: slots.Split(3)[1].Last}))
	runImport(t, n, "group g2: the state is not empty", source)
	runImport(t, n, "no live import", "--status")
	g2.FlushAll(t.Context())
	runImport(t, n, "not a Redis Cluster", "redis://"+newServer(t).addr)

	stop := old.startWriter()
	runImport(t, n, replicatingShards, source)
	runImport(t, n, "the source still changes", "--cut-over")
	if err := wantText("TRYAGAIN Redis is loading", g2.Get(t.Context(), "a").Err()); err != nil {
		t.Error(err)
	}
	killed, _ := active(0)
	if killed.Kill(); killed == n {
		n = c.Node("b")
	}
	awaitImportStatus(t, n, replicatingShards)
	old.replica.await("master_link_status:up", "INFO", "replication")
	old.replica.takeOver()
	old.masters[0].await("role:slave", "INFO", "replication")
	old.replica.await("connected_slaves:2", "INFO", "replication")
	stop()
	old.masters[0].kill()
	old.masters[0] = old.replica
	for _, s := range old.masters {
		s.must("CLIENT", "PAUSE", 600000, "WRITE")
	}
	awaitImportStatus(t, n, replicatingShards)
	runImport(t, n, "do not apply", "--cut-over", "--way-back", addrs["a"][0])
	runImport(t, n, "cut-over complete", "--cut-over")
	runImport(t, n, "cut-over complete", "--cut-over")
	runImport(t, n, "no live import", "--abort")
	for i, key := range []string{"b", "a"} {
		_, client := active(i)
		requireEqual(t, "slots "+ranges[i].String(), contentOfDatabases(t, client, 1), old.content(ranges[i]))
		if err := client.Set(t.Context(), key, 1, 0).Err(); err != nil {
			t.Error(err)
		}
	}
}

// A flush or a slot migration stops the import. A lost backlog and a crash in the cut-over do not.
func TestRedisClusterIntoPlainGroup(t *testing.T) {
	t.Parallel()
	a, old := startActive(t), newRedisCluster(t)
	source, last := "redis://"+old.replica.addr, old.masters[2]
	for _, stop := range []struct {
		command []any
		problem string
	}{
		{[]any{"FLUSHALL"}, `command "FLUSHALL"`},
		{[]any{"CLUSTER", "SETSLOT", 16000, "MIGRATING", old.masters[1].must("CLUSTER", "MYID")}, "slots of the source have changed"},
	} {
		runImport(t, a, replicatingShards, source)
		last.must(stop.command...)
		awaitImportStatus(t, a, stop.problem)
		runImport(t, a, "the cut-over was not made", "--cut-over")
		runImport(t, a, "live import aborted", "--abort")
		requireEqual(t, "after the abort", content(t, a.Redis()), nil)
	}
	runImport(t, a, "are migrating", source)
	last.must("CLUSTER", "SETSLOT", 16000, "STABLE")
	last.must("SET", "{a}deleted", 1)
	runImport(t, a, replicatingShards, source)

	a.Kill()
	last.must("CONFIG", "SET", "repl-backlog-size", "16kb")
	last.must("DEL", "{a}deleted")
	for range 20 {
		last.must("APPEND", "a", strings.Repeat("x", 64<<10))
	}
	a.Start()
	awaitImportStatus(t, a, replicatingShards)
	last.await("sync_partial_err:1", "INFO", "stats")

	api := a.Admin()
	defer api.Close()
	var state admin.ShardedImport
	for _, action := range []string{admin.FollowInspect, admin.FollowCatchUp, admin.FollowSeal} {
		r, err := admin.Follow.Call(t.Context(), api, admin.FollowRequest{Do: action, ID: state.ID, Offsets: state.Offsets}, nil)
		if err != nil {
			t.Fatal(action, err)
		}
		state = *r.Sharded
	}
	a.Kill()
	last.must("SET", "{a}late", 1)
	a.Start()
	awaitImportStatus(t, a, "a cut-over has not finished")
	runImport(t, a, "cut-over complete", "--cut-over")
	requireEqual(t, "after the cut-over", content(t, a.Redis()), old.content(slots.Split(1)[0]))
}

// startLoadBalancer returns an address that leads each connection to the next of the servers.
func startLoadBalancer(t *testing.T, servers []*server) string {
	l, err := net.Listen("tcp", cluster.FreeAddr(t))
	cluster.Must(t, err)
	t.Cleanup(func() { _ = l.Close() })
	relay := func(to, from net.Conn) {
		_, _ = io.Copy(to, from) // ends with either connection
		_ = to.Close()
	}
	go func() {
		for i := 0; ; i++ {
			client, err := l.Accept()
			if err != nil {
				return
			}
			if server, err := net.Dial("tcp", servers[i%len(servers)].addr); err == nil {
				go relay(client, server)
				go relay(server, client)
			}
		}
	}()
	return l.Addr().String()
}

// A group with all slots takes a Redis Cluster, here through a load balancer, but no key outside
// database 0.
func TestImportIntoGroupWithAllSlots(t *testing.T) {
	t.Parallel()
	a, _ := cluster.Processes(t, cluster.Spec{Nodes: cluster.Hot("a"), Sentinel: true,
		ExtraConfig: func(*cluster.Node) string { return "slots: 0-16383\n" }}).WaitActive(0, time.Minute)
	old, single := newRedisCluster(t), newServer(t)
	cluster.Until(t, time.Minute, func() error { return a.Redis().Del(t.Context(), "nothing").Err() })
	runImport(t, a, "Clients can read", "redis://"+single.addr)
	single.must("SET", "k", 1)
	single.must("MOVE", "k", 3)
	awaitImportStatus(t, a, "not allowed in cluster mode")
	runImport(t, a, "live import aborted", "--abort")
	runImport(t, a, "only database 0", "redis://"+single.addr)
	runImport(t, a, "live import aborted", "--abort")
	single.must("SAVE")
	runImport(t, a, "only database 0", filepath.Join(single.dir, "dump.rdb"))
	runImport(t, a, replicatingShards, "redis://"+startLoadBalancer(t, old.masters))
	runImport(t, a, "cut-over complete", "--cut-over")
	requireEqual(t, "after the cut-over", contentOfDatabases(t, a.Redis(), 1), old.content(slots.Split(1)[0]))
}

package node

import (
	"bufio"
	"fmt"
	"net"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"repld/internal/base/slots"
	"repld/internal/operate/admin"
	"repld/test/support/bubble"
	"repld/test/support/respclient"
	"repld/test/support/testenv"
)

// These tests run one group in cluster mode, in simulated time. The key k is in slot 7629.

// startClusterMode starts three nodes with automatic failover. It also returns their roles.
func startClusterMode(t *testing.T, tune ...func(string, *Options)) (c *cluster, f *lan, active string, standbys []string) {
	c, f = newAutoCluster(t, func(name string, o *Options) {
		o.Slots, o.AdvertisedAddr, o.StandbyReads = slots.All(), name+":6379", false
		o.Client.ForwardWait = 2 * time.Second
		for _, f := range tune {
			f(name, o)
		}
	})
	c.start()
	active = c.waitElected(0)
	c.waitSettled(active)
	time.Sleep(2 * time.Second) // until all nodes have described the group
	return c, f, active, c.others(active)
}

func movedTo(node string) string { return "-MOVED 7629 " + node + ":6379" }

// tcpClients returns a function that connects to a TCP port of the node.
func (m *testNode) tcpClients(t *testing.T) func() *client {
	s, err := listenTCP()
	requireNoError(t, err)
	go func() { _ = m.server.Serve(s.Listener, false) }() // until the node stops
	return func() *client {
		conn, err := s.dial(t.Context(), lanDelay)
		requireNoError(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		return newClient(t, conn)
	}
}

func newClient(t *testing.T, conn net.Conn) *client { return &client{t, conn, bufio.NewReader(conn)} }

// reply returns the next reply with its elements separated by spaces, or "closed".
func (c *client) reply() string {
	if _, err := c.r.Peek(1); err != nil {
		return closed
	}
	r, err := respclient.Read(c.r)
	requireNoError(c.t, err)
	return r.Text()
}

// match expects a reply that contains the regular expression.
func (c *client) match(request, pattern string) {
	c.t.Helper()
	c.send(request)
	if got := c.reply(); !regexp.MustCompile("(?s)" + pattern).MatchString(got) {
		c.t.Errorf("%s is answered %q, want %s", request, got, pattern)
	}
}

// R25: workers that wait on the active are redirected when it changes, and no connection is refused
// for an earlier redirect when the role returns.
func TestSwitchoverRedirects(t *testing.T) { bubble.Test(t, testSwitchoverRedirects) }
func testSwitchoverRedirects(t *testing.T) {
	c, _, first, standbys := startClusterMode(t)
	second := standbys[0]
	worker := c.nodes[first].tcpClients(t)()
	for range 2 {
		worker.send("BLPOP k 0")
		time.Sleep(3 * time.Second) // longer than any command is held
		requireNoError(t, worker.conn.SetDeadline(time.Now().Add(waitTimeout)))
		_, err := c.nodes[first].switchover(admin.SwitchoverRequest{To: second})
		requireNoError(t, err)
		if got := worker.reply(); got != movedTo(second) {
			t.Fatalf("the worker gets %s", got)
		}
		c.waitSettled(second)
		_, err = c.nodes[second].switchover(admin.SwitchoverRequest{To: first})
		requireNoError(t, err)
		c.waitSettled(first)
		worker.ask("DEL k", ":0")
	}
}

// R25: a job that is popped for a client of a standby reaches it, although that node is removed.
func TestRemovedNodeDeliversPops(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testRemovedNodeDeliversPops)
}
func testRemovedNodeDeliversPops(t *testing.T) {
	c, _, active, standbys := startClusterMode(t)
	leaving, producer := c.detach(standbys[0]), c.nodes[active].client(t)
	dial, workers := leaving.serve(t), make([]*client, 1000)
	for i := range workers {
		workers[i] = newClient(t, dial())
		workers[i].send(fmt.Sprintf("BLPOP q%d 0", i))
		bubble.Settle() // until the node has accepted it
	}
	time.Sleep(time.Second)
	removed, a := make(chan error, 1), c.nodes[active]
	go func() { // the active's periodic check may drop the session this early
		for changed := a.members.Changed(); !a.members.Get().IsOut(standbys[0]); changed = a.members.Changed() {
			<-changed
		}
		a.mesh.Drop(standbys[0], ErrRemoved)
	}()
	go func() {
		_, err := a.remove(standbys[0], true)
		removed <- err
	}()
	for i := range workers { // pipelined, so that pops are in flight at any time
		producer.send(fmt.Sprintf("RPUSH q%d job", i))
		time.Sleep(400 * time.Microsecond)
	}
	for range workers {
		if got := producer.reply(); got != ":1" {
			t.Fatalf("RPUSH is answered %s", got)
		}
	}
	requireNoError(t, mustReceive(t, removed, "the removal"))
	_ = mustReceive(t, leaving.ended, "the end of the removed node")
	delivered := 0
	for i, w := range workers {
		left := ":1"
		if strings.HasSuffix(w.reply(), " job") {
			left, delivered = ":0", delivered+1
		}
		producer.ask(fmt.Sprintf("LLEN q%d", i), left)
	}
	if delivered == 0 || delivered == len(workers) {
		t.Errorf("the node did not leave while jobs arrived: %d were delivered", delivered)
	}
}

// R25: a node without a quorum does not attract clients, and says that it is down.
func TestCutOffNode(t *testing.T) {
	testenv.Long(t)
	for _, role := range []string{"active", "standby"} {
		t.Run(role, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) { testCutOffNode(t, role) })
		})
	}
}

func testCutOffNode(t *testing.T, role string) {
	c, f, name, standbys := startClusterMode(t)
	if role == "standby" {
		name = standbys[0]
	}
	m, others := c.nodes[name], c.others(name)
	either := "(" + strings.Join(others, "|") + ")"
	expectDown := func(want int) {
		t.Helper()
		page := httptest.NewRecorder()
		m.MonitoringHandler().ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
		if !regexp.MustCompile(fmt.Sprintf(`repld_shard_down\{.*\} %d`, want)).MatchString(page.Body.String()) {
			t.Errorf("repld_shard_down is not %d", want)
		}
	}
	expectDown(0)
	f.isolate(name, others...)
	time.Sleep(2 * time.Second)
	p := m.tcpClients(t)()
	p.match("CLUSTER SLOTS", `^:0 :16383 `+either+` :6379 \w{40} $`)
	p.match("CLUSTER INFO", `state:ok.*pfail:16384`)
	time.Sleep(5 * time.Second)
	p.match("CLUSTER NODES", `master,fail .* 0-16383\n.*myself,slave`)
	p.match("CLUSTER SHARDS", `endpoint `+either+` role master replication-offset :\d+ health online`)
	p.match("CLUSTER INFO", `state:fail.*slots_fail:16384`)
	expectDown(1)
	p.match("INCR k", movedTo(either))
	c.nodes[others[0]].tcpClients(t)().match("CLUSTER INFO", `state:ok.*slots_ok:16384`)

	f.heal()
	time.Sleep(5 * time.Second)
	p.match("CLUSTER INFO", `state:ok.*slots_ok:16384`)
	expectDown(0)
}

// A node is not listed for reads while it is seeded, and redirects without delay.
func TestSeededNodeRedirects(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testSeededNodeRedirects)
}
func testSeededNodeRedirects(t *testing.T) {
	c, _, active, standbys := startClusterMode(t, withSmallLog(128<<10))
	a, name := c.nodes[active], standbys[0]
	a.fill(1 << 20)
	a.mustSet("k")
	a.group.Sender.SetBulkRate(32 << 10)
	c.stop(name)
	c.disks[name] = vfs.NewMem()
	c.start(name)
	time.Sleep(3 * time.Second)
	p, began := c.nodes[name].tcpClients(t)(), time.Now()
	p.ask("GET k", movedTo(active))
	p.match("READONLY", "OK")
	p.match("GET k", "^k$")
	if took := time.Since(began); took > 100*time.Millisecond {
		t.Errorf("the replies took %s", took)
	}
	p = a.client(t)
	p.match("CLUSTER SLOTS", `^:0 :16383 `+active+` :6379 \w{40}  `+standbys[1]+` :6379 \w{40} $`)
	p.match("CLUSTER SHARDS", `endpoint `+active+` role master replication-offset :[1-9]\d+ health online.*`+
		`endpoint `+name+` role replica replication-offset :\d+ health loading`)
}

// Cluster clients add up what the nodes say about subscribers.
func TestSubscribersAreCountedOnce(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testSubscribersAreCountedOnce)
}
func testSubscribersAreCountedOnce(t *testing.T) {
	c, _, active, standbys := startClusterMode(t)
	for _, home := range []string{active, standbys[0]} {
		subscriber := c.nodes[home].client(t)
		for _, request := range []string{"SUBSCRIBE news", "PSUBSCRIBE n*", "SSUBSCRIBE news"} {
			subscriber.match(request, "subscribe")
		}
		for name, m := range c.nodes {
			count, channels := "0", ""
			if name == home {
				count, channels = "1", "news"
			}
			p := m.tcpClients(t)()
			p.match("PUBSUB NUMSUB news", "^news :"+count+"$")
			p.match("PUBSUB SHARDNUMSUB news", "^news :"+count+"$")
			p.match("PUBSUB CHANNELS", "^"+channels+"$")
			p.match("INFO stats", "pubsub_channels:"+count)
			p.match("MULTI", "OK")
			p.match("PUBSUB NUMPAT", "QUEUED")
			p.match("EXEC", "^:"+count+"$")
			p.ask("PUBLISH news hello", ":2")
		}
		requireNoError(t, subscriber.conn.Close())
		time.Sleep(time.Second)
	}
}

package node

import (
	"bufio"
	"fmt"
	"strings"
	"testing"

	"repld/internal/group/eviction"
	"repld/internal/operate/admin"
	"repld/internal/operate/settings"
	"repld/test/support/bubble"
	"repld/test/support/respclient"
	"repld/test/support/testenv"
)

// inlineClient sends inline commands and returns their replies as text.
type inlineClient struct {
	rawClient
	in *bufio.Reader
}

func (m *testNode) inlineClient() inlineClient {
	conn := m.serve(m.t)()
	return inlineClient{rawClient{conn, m.t}, bufio.NewReader(conn)}
}

func (c inlineClient) do(format string, args ...any) string {
	c.t.Helper()
	c.send(fmt.Sprintf(format, args...) + "\r\n")
	return c.reply()
}

// reply reads one reply. The elements of an array are joined by spaces.
func (c inlineClient) reply() string {
	c.t.Helper()
	r, err := respclient.Read(c.in)
	requireNoError(c.t, err)
	return r.Text()
}

// require fails the test unless the reply contains want.
func (c inlineClient) require(want, format string, args ...any) {
	c.t.Helper()
	if got := c.do(format, args...); !strings.Contains(got, want) {
		c.t.Fatalf("%.60s: got %.600q, want %q", fmt.Sprintf(format, args...), got, want)
	}
}

// retry repeats a command until its reply contains want.
func (c inlineClient) retry(want, format string, args ...any) {
	c.t.Helper()
	until(c.t, func() error {
		if got := c.do(format, args...); !strings.Contains(got, want) {
			return fmt.Errorf("%.60s: got %.600q, want %q", fmt.Sprintf(format, args...), got, want)
		}
		return nil
	})
}

func (m *testNode) waitForAlarm(name string, raised bool) {
	m.t.Helper()
	until(m.t, func() error {
		if text := m.group.Alarms.Get(name); raised != (text != "") {
			return fmt.Errorf("alarm %s is %q", name, text)
		}
		return nil
	})
}

// requireExactByteCount compares the count of each node with verification and with replctl usage.
func (c *cluster) requireExactByteCount(active string) {
	c.t.Helper()
	v, err := c.nodes[active].compareDigests(c.t.Context())
	if err != nil || !v.OK {
		c.t.Fatalf("verification: %+v, %v", v, err)
	}
	for _, name := range c.names {
		u, err := admin.Usage.Run(c.t.Context(), c.nodes[active].group.API(), admin.UsageRequest{Node: name}, nil)
		if err != nil || u.Node != name || u.Total.Bytes != u.SizeLimit.Used {
			c.t.Fatalf("node %s: the keys have %d bytes, the count is %+v: %v", name, u.Total.Bytes, u.SizeLimit, err)
		}
	}
}

// A queue and a lock share a group with a cache that overflows. Each active is cut off while it
// evicts. No job and no lock is lost (R1), and the count equals a recount.
func TestQueueAndLockBesideCache(t *testing.T) {
	testenv.Long(t)
	bubble.Test(t, testQueueAndLockBesideCache)
}
func testQueueAndLockBesideCache(t *testing.T) {
	const limit = 256 << 10
	c, network := newAutoCluster(t, func(_ string, o *Options) {
		o.Limits.Size, o.Evict = settings.Size(limit), settings.Evict{Keys: []string{"cache:*"}, Databases: []int{0}}
	})
	c.start()
	active := c.waitElected(0)
	c.waitSettled(active)
	client := c.nodes[active].inlineClient()
	client.require("+OK", "SET lock owner NX EX 600") // it expires before every key of the cache
	client.require("+OK", "SET cache:permanent x")
	client.require("+OK", "SET cache:elsewhere x EX 600")
	client.require(":1", "MOVE cache:elsewhere 1")
	client.require("+OK", "CONFIG SET notify-keyspace-events Ee")
	client.retry("size_counting:0", "INFO repld")

	value, members := strings.Repeat("v", 4000), ""
	for i := range 150 {
		members += fmt.Sprintf(" %d m%[1]d", i)
	}
	var jobs []string
	for range 3 {
		m := c.nodes[active]
		listener := m.inlineClient()
		listener.require("subscribe", "SUBSCRIBE __keyevent@0__:evicted")
		for range 100 {
			n := len(jobs)
			jobs = append(jobs, fmt.Sprint("job", n))
			client.retry(fmt.Sprint(":", n+1), "RPUSH queue %s", jobs[n])
			client.retry("+OK", "SET cache:%d %s EX %d", n, value, 3600+n)
			if n%20 == 0 {
				client.retry(":150", "ZADD cache:z%d%s", n, members)
				client.require(":1", "EXPIRE cache:z%d %d", n, 3600+n)
				client.retry(":1", "COPY cache:z%d cache:copy%[1]d", n)
			}
		}
		if got := listener.reply(); !strings.Contains(got, "evicted cache:") || m.nodeStatus().SizeLimit.Evicted == 0 {
			t.Fatalf("event %q, status %+v", got, m.nodeStatus().SizeLimit)
		}
		epoch := m.epoch()
		network.isolate(active, c.others(active)...)
		// This write starts an eviction. Neither is committed.
		client.send("SET cache:lost " + strings.Repeat(value, 10) + " EX 9000\r\n")
		active = c.waitElected(epoch, active)
		network.heal()
		c.waitSettled(active)
		client = c.nodes[active].inlineClient()
		c.requireExactByteCount(active)
	}

	if got := client.do("LRANGE queue 0 -1"); got != strings.Join(jobs, " ") {
		t.Errorf("the queue is %s", got)
	}
	client.require("owner", "GET lock")
	client.require(":2", "EXISTS cache:permanent cache:299")
	client.require(":0", "EXISTS cache:0 cache:200 cache:z0 cache:copy0")
	client.require("maxmemory_policy:noeviction", "INFO memory")
	client.require("+OK", "SELECT 1")
	client.require(":1", "EXISTS cache:elsewhere")
	if used := c.nodes[active].nodeStatus().SizeLimit.Used; used < limit*85/100 || used > limit {
		t.Errorf("%d of %d bytes are used", used, limit)
	}
}

// At the limit, consumers can still empty their queues. The stored limit outlasts a failover to a
// node with other settings, until all nodes agree.
func TestSizeLimitWithoutEviction(t *testing.T) { bubble.Test(t, testSizeLimitWithoutEviction) }
func testSizeLimitWithoutEviction(t *testing.T) {
	c := startThreeNodes(t, nil)
	a, b := c.nodes["a"], c.nodes["b"]
	client, listener := a.inlineClient(), a.inlineClient()
	client.require(":300", "RPUSH queue%s", strings.Repeat(" job", 300))
	client.require("1-1", "XADD stream 1-1 f v")
	client.require("+OK", "XGROUP CREATE stream workers 0")
	client.require("+OK", "SET lock one EX 600")
	client.require(":50001", "SETRANGE bitmap 50000 x")
	a.group.ReloadSizeLimit(eviction.Limit{Bytes: 1000})
	a.waitForAlarm(eviction.AlarmFull, true)

	listener.require("subscribe", "SUBSCRIBE news")
	for _, step := range [][2]string{
		{"SET new x", "-OOM"}, {"RPUSH queue x", "-OOM"}, {"XADD stream * f v", "-OOM"}, {"APPEND bitmap x", "-OOM"},
		{"MULTI", "+OK"}, {"PUBLISH news refused", "+QUEUED"}, {"SET new x", "+QUEUED"}, {"EXEC", "-OOM"},
		{"EXISTS new", ":0"}, {"PUBLISH news accepted", ":1"},
		{"LPOP queue", "job"}, {"EXPIRE queue 600", ":1"}, {"SET lock two EX 900", "+OK"},
		{"XREADGROUP GROUP workers w STREAMS stream >", "1-1"}, {"XACK stream workers 1-1", ":1"},
		// Redis admits these although they add data.
		{"RENAME lock lock2", "+OK"}, {"REPLD.ONCE id 1000 RENAME lock2 lock34", "+OK"}, {"REPLD.ONCE id2 1000 SET new x", "-OOM"},
		{`EVAL "redis.call('DEL', 'none') return redis.call('INCR', 'first')" 0`, ":1"},
		{`EVAL "redis.call('INCR', 'second') return redis.call('DEL', 'none')" 0`, "-OOM"},
		{"MULTI", "+OK"}, {"RENAME lock34 lock567", "+QUEUED"}, {`EVAL "#!lua flags=allow-oom\nreturn redis.call('INCR', 'third')" 0`, "+QUEUED"}, {"EXEC", "+OK :1"},
		{"MULTI", "+OK"}, {"DEL none", "+QUEUED"}, {`EVAL "return redis.call('INCR', 'fourth')" 0`, "+QUEUED"}, {"EXEC", "-OOM"},
	} {
		client.require(step[1], "%s", step[0])
	}
	if got := listener.reply(); got != "message news accepted" {
		t.Errorf("the subscriber got %q", got)
	}
	c.requireExactByteCount("a")

	c.promote("b")
	c.waitSettled("b")
	b.waitForAlarm(eviction.AlarmPending, true)
	client = b.inlineClient()
	client.require("-OOM", "SET new x")
	client.require(":2", "DEL queue bitmap")
	client.require("+OK", "SET new %s", strings.Repeat("x", 2000))
	client.require("-OOM", "SET more x")
	a.group.ReloadSizeLimit(eviction.Limit{})
	b.waitForAlarm(eviction.AlarmPending, false)
	b.waitForAlarm(eviction.AlarmFull, false)
	client.require("+OK", "SET more x")
}
